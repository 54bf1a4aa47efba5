package limit_test

import (
	"context"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/fstest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/tenant"
)

type fairLimits struct{ l *enforce.Limiter }

func (f fairLimits) Limiter(_, _ string) (*enforce.Limiter, int, bool) { return f.l, 0, true }

func fairClass(t *testing.T, now *int64) (*limit.Class, *enforce.Limiter) {
	rate := 100 * allocator.Unit
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Fair: []*tenant.FairConfig{{Weights: map[string]tenant.Weight{"a": 2000, "b": 3000, "c": 4000}}}}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
	class, err := limit.NewSet(limit.Config{Limits: fairLimits{l}, Now: func() int64 { return *now }}).Class("", "")
	if err != nil {
		t.Fatal(err)
	}
	return class, l
}

func TestMiddlewareTellsAddressesApart(t *testing.T) {
	for name, passes := range map[string]func(*limit.Class, netip.AddrPort) bool{
		"http": func(class *limit.Class, from netip.AddrPort) (ok bool) {
			wrap, _ := httplimit.New(httplimit.Config{Class: class})
			wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { ok = true })).ServeHTTP(httptest.NewRecorder(), &http.Request{RemoteAddr: from.String()})
			return ok
		},
		"grpc": func(class *limit.Class, from netip.AddrPort) bool {
			ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: net.TCPAddrFromAddrPort(from)})
			_, err := grpclimit.Config{Class: class}.UnaryServer()(ctx, 0, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { return 0, nil })
			return err == nil
		},
	} {
		var now int64
		class, _ := fairClass(t, &now)
		for ; now < 6e9; now += 5e6 {
			passes(class, netip.MustParseAddrPort("192.0.2.1:9"))
			if now%1e8 == 0 && !passes(class, netip.MustParseAddrPort("192.0.2.2:9")) && now > 3e9 {
				t.Fatalf("%s: a small client was refused beside a flood", name)
			}
		}
	}
}

func TestHandlesAndCallsShareAFairClass(t *testing.T) {
	var now int64
	class, _ := fairClass(t, &now)
	var got [6]float64
	for a, b := class.For("a"), class.For("b"); now < 40e9; now += 5e6 {
		for i, ok := range []bool{
			class.Allow(), a.Allow(), b.Reserve(1).OK(),
			class.Decide(limit.Call{Tenant: "c", Priority: enforce.Low}).OK,
			class.Decide(limit.Call{Tenant: "c", Key: "k"}).OK, class.Decide(limit.Call{Tenant: "c", Key: "l"}).OK,
		} {
			if ok && now >= 10e9 {
				got[i] += 1.0 / 30
			}
		}
	}
	for i, want := range []float64{10, 20, 30, 0, 20, 20} {
		if math.Abs(got[i]-want) > 0.5 {
			t.Errorf("caller %d: %.1f/s, want %.0f/s", i, got[i], want)
		}
	}
}

func TestAClientsRequestIsChargedToItsTenant(t *testing.T) {
	now := int64(60e9)
	class, l := fairClass(t, &now)
	transport := &httplimit.Transport{
		Classify: func(*http.Request) (*limit.Class, limit.Call) { return class, limit.Call{Tenant: "a", Cost: 3} },
		Base:     http.NewFileTransportFS(fstest.MapFS{}),
	}
	res, err := transport.RoundTrip(httptest.NewRequest(http.MethodGet, "/", nil))
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	used := map[string]int64{}
	for _, u := range l.Tenants(0).Fair().Collect() {
		used[u.Name] += u.Used
	}
	if used["a"] != 3 {
		t.Errorf("got %v", used)
	}
}
