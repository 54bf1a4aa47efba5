package keylimit_test

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func handle(t *testing.T, limits ...policy.Limit) *keylimit.Limits {
	return keylimit.New(&keylimittest.New(t, true, limits...).Service, nil)
}

type oneLimiter struct{ l *enforce.Limiter }

func (o oneLimiter) Limiter(string, string) (*enforce.Limiter, int, bool) { return o.l, 0, true }

// classOf returns a class that has the given number of tokens, and earns no more.
func classOf(t *testing.T, tokens allocator.Rate) *limit.Class {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: tokens * allocator.Unit, Classes: []allocator.Rate{tokens * allocator.Unit}}})
	class, err := limit.NewSet(limit.Config{Limits: oneLimiter{l}, Now: func() int64 { return int64(time.Minute) }}).Class("origin", "all")
	if err != nil {
		t.Fatal(err)
	}
	return class
}

func get(t *testing.T, cfg httplimit.Config, header http.Header) *httptest.ResponseRecorder {
	wrap, err := httplimit.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
	r.Header = header
	wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
	return w
}

func invoke(cfg grpclimit.Config, pairs ...string) *status.Status {
	ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs(pairs...))
	_, err := cfg.UnaryServer()(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/shop.Cart/Add"}, func(context.Context, any) (any, error) { return nil, nil })
	return status.Convert(err)
}

func TestAKeyHasOneCountInMiddlewareInterceptorsAndCalls(t *testing.T) {
	keys, a := handle(t, keylimittest.Limit(3)), http.Header{"X-Api-Key": {"a"}, "Connection": {"X-Api-Key"}}
	if w := get(t, httplimit.Config{Keys: keys}, a); w.Code != 200 || w.Header().Get("RateLimit") != `"per-key";r=2;t=60` {
		t.Errorf("%d %v", w.Code, w.Header())
	}
	if s := invoke(grpclimit.Config{Keys: keys}, "x-api-key", "a"); s.Code() != codes.OK {
		t.Error(s)
	}
	for _, want := range []bool{true, false} {
		if d, err := keys.Decide(t.Context(), keylimit.Call{Limit: "per-key"}, "a"); err != nil || d.OK != want || d.Remaining != 0 || d.Reset != time.Minute {
			t.Errorf("%+v, %v; want OK %v", d, err, want)
		}
	}
	if w := get(t, httplimit.Config{Keys: keys}, a); w.Code != 429 || w.Header().Get("Retry-After") != "60" {
		t.Errorf("%d %v", w.Code, w.Header())
	}
	s := invoke(grpclimit.Config{Keys: keys}, "x-api-key", "a")
	if s.Code() != codes.ResourceExhausted || s.Details()[0].(*errdetails.RetryInfo).GetRetryDelay().AsDuration() != time.Minute {
		t.Error(s)
	}
	if w := get(t, httplimit.Config{Keys: keys}, http.Header{"X-Api-Key": {"b", "a"}}); w.Code != 400 {
		t.Errorf("a key given twice: %d", w.Code)
	}
	if s := invoke(grpclimit.Config{Keys: keys}, "x-api-key", "b", "x-api-key", "a"); s.Code() != codes.InvalidArgument {
		t.Errorf("a key given twice: %v", s)
	}
}

func TestMiddlewareChargesKeyAndClassAllOrNothing(t *testing.T) {
	for name, passes := range map[string]func(*keylimit.Limits, *limit.Class) bool{
		"http": func(k *keylimit.Limits, c *limit.Class) bool {
			return get(t, httplimit.Config{Keys: k, Class: c}, nil).Code == 200
		},
		"grpc": func(k *keylimit.Limits, c *limit.Class) bool {
			return invoke(grpclimit.Config{Keys: k, Class: c}).Code() == codes.OK
		},
	} {
		keys, small, large, passed := handle(t, keylimittest.Limit(5)), classOf(t, 2), classOf(t, 100), 0
		for _, class := range []*limit.Class{small, large} {
			for range 10 {
				if passes(keys, class) {
					passed++
				}
			}
		}
		if left := large.Quota().Tokens; passed != 5 || left != 97 {
			t.Errorf("%s: %d passed and the large class has %d left, want 5 and 97", name, passed, left)
		}
	}
}

func TestAnEstimateIsCorrected(t *testing.T) {
	keys := handle(t, keylimittest.Limit(100))
	d, _ := keys.Decide(t.Context(), keylimit.Call{Limit: "per-key", Cost: 500, Estimate: true}, "a")
	d.SetCost(30)
	if d, _ = keys.Decide(t.Context(), keylimit.Call{Limit: "per-key"}, "a"); !d.OK || d.Remaining != 69 {
		t.Errorf("%+v", d)
	}
}

func TestAMistakenCallIsAnErrorAndNotAdmitted(t *testing.T) {
	done := make(chan struct{})
	keys := keylimit.New(&keylimittest.New(t, true, keylimittest.Limit(9, policy.Source{From: policy.Client})).Service, done)
	for _, key := range [][]string{nil, {"192.0.2.1", "more"}, {"192.0.2.1:80"}} {
		if d, err := keys.Decide(t.Context(), keylimit.Call{Limit: "per-key"}, key...); d.OK || err == nil {
			t.Errorf("the key %q: %+v, %v", key, d, err)
		}
	}
	for _, keys := range []*keylimit.Limits{keys, keylimit.New(nil, nil)} {
		if d, err := keys.Decide(t.Context(), keylimit.Call{Limit: "per-kye"}, "192.0.2.1"); d.OK || !errors.Is(err, keylimit.ErrUnknown) {
			t.Errorf("%+v, %v", d, err)
		}
	}
	close(done)
	if d, err := keys.Decide(t.Context(), keylimit.Call{Limit: "per-key"}, "192.0.2.1"); d.OK || !errors.Is(err, limit.ErrClosed) {
		t.Errorf("%+v, %v", d, err)
	}
}
