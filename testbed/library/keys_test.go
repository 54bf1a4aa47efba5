package library

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
)

func TestMiddlewareLimitsEachUserWithoutABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := openForTest(t, subak.Config{KeyLimits: []subak.KeyLimit{
			{Name: "user", Limit: "2/min", Per: []string{"tenant"}},
			{Name: "login", Limit: "1/h", Per: []string{"client", "header:X-App"}, Path: "/login"},
		}}).Keys()
		var refused []string
		wrap, err := httplimit.New(httplimit.Config{
			Keys:     keys,
			Classify: func(r *http.Request) (*limit.Class, limit.Call) { return nil, limit.Call{Tenant: r.URL.RawQuery} },
			Refused: func(_ *http.Request, d limit.Decision) {
				refused = append(refused, fmt.Sprintf("%s %v %v %d %d", d.KeyLimit(), d.Cause(), d.RetryAfter().Round(time.Minute), d.Binding().Quota, d.Quota().Cap))
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		var got []int
		for _, target := range []string{"/?ann", "/?ann", "/?ann", "/login?bob", "/login?eve"} {
			w := httptest.NewRecorder()
			wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", target, nil))
			got = append(got, w.Code)
		}
		if !slices.Equal(got, []int{200, 200, 429, 200, 429}) || !slices.Equal(refused, []string{"user key-limit 1m0s 2 0", "login key-limit 1h0m0s 1 0"}) {
			t.Errorf("statuses %v, refusals %q", got, refused)
		}
		bob := grpclimit.Config{Keys: keys, Classify: func(context.Context, string) (*limit.Class, limit.Call) { return nil, limit.Call{Tenant: "bob"} }}
		for _, want := range []codes.Code{codes.OK, codes.ResourceExhausted} {
			_, err := bob.UnaryServer()(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/shop.Cart/Add"}, func(context.Context, any) (any, error) { return nil, nil })
			if status.Code(err) != want {
				t.Errorf("gRPC: %v, want %v", err, want)
			}
		}
	})
}

func TestCallersWaitForAKeyInOrderOrFailEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := openForTest(t, subak.Config{KeyLimits: []subak.KeyLimit{{Name: "mail", Limit: "2/10s", Sliding: true}}}).Keys()
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		var callers sync.WaitGroup
		began := time.Now()
		for i := range 9 {
			callers.Go(func() {
				key, want, wantErr := "ann", time.Duration(i/2)*10*time.Second, error(nil)
				switch {
				case i == 8:
					key, want = "bob", 0
				case i >= 6:
					want, wantErr = 0, limit.ErrDeadline
				}
				d, err := keys.Wait(ctx, keylimit.Call{Limit: "mail"}, key)
				if took := time.Since(began); !errors.Is(err, wantErr) || d.OK != (err == nil) || took < want || took > want+3*time.Second {
					t.Errorf("caller %d: %v after %v, want %v after %v", i, err, took, wantErr, want)
				}
			})
			synctest.Wait()
		}
		callers.Wait()
	})
}

func TestAWaitForAKeyEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := openForTest(t, subak.YAML(`
cluster: {name: shop, single: true}
nodes: [{name: a}]
key_limits: [{name: job, limit: 2/h, concurrent: 1, keys: {eve: blocked}}]`))
		job := keylimit.Call{Limit: "job"}
		expect := func(ctx context.Context, call keylimit.Call, key string, want error) keylimit.Decision {
			t.Helper()
			d, err := n.Keys().Wait(ctx, call, key)
			if !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
			return d
		}
		expect(t.Context(), keylimit.Call{Limit: "other"}, "ann", keylimit.ErrUnknown)
		expect(t.Context(), keylimit.Call{Limit: "job", Cost: 3}, "ann", limit.ErrCost)
		expect(t.Context(), job, "eve", limit.ErrBlocked)
		running := expect(t.Context(), job, "ann", nil)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		expect(ctx, job, "ann", context.Canceled)
		time.AfterFunc(time.Second, running.Done)
		expect(t.Context(), job, "ann", nil).Done()
		time.AfterFunc(time.Second, func() { _ = n.Close(t.Context()) })
		expect(t.Context(), job, "ann", limit.ErrClosed)
	})
}

// Programs deny requests by returning no class.
func TestARequestWithoutAClassPassesOnlyIfTheProgramMeansThat(t *testing.T) {
	for _, optional := range []bool{false, true} {
		node, err := subak.OpenForTest(subak.Config{
			Budgets: []subak.Budget{{Name: "api", Limit: "10/s"}}, KeyLimits: []subak.KeyLimit{{Name: "user", Limit: "2/min", Per: []string{"tenant"}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Close(context.Background()) })
		wrap, err := httplimit.New(httplimit.Config{
			Keys: node.Keys(), ClassOptional: optional,
			Classify: func(*http.Request) (*limit.Class, limit.Call) { return nil, limit.Call{Tenant: "ann"} },
		})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		rpc := grpclimit.Config{
			Keys: node.Keys(), ClassOptional: optional,
			Classify: func(context.Context, string) (*limit.Class, limit.Call) { return nil, limit.Call{Tenant: "ann"} },
		}
		_, err = rpc.UnaryServer()(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/shop.Cart/Add"}, func(context.Context, any) (any, error) { return nil, nil })
		if (w.Code == http.StatusOK) != optional || (err == nil) != optional {
			t.Errorf("ClassOptional %v: status %d, and %v over gRPC", optional, w.Code, err)
		}
	}
}
