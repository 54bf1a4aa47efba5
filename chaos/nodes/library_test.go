package nodes

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
)

// withLibrary runs three idle nodes with full buckets, and returns the handle of the first node.
// Together they store 90 tokens, and 30 for the tenant "named".
func withLibrary(t *testing.T, test func(*testing.T, *limit.Class)) {
	t.Parallel()
	withAPICluster(t, listedRoster, func(c apiCluster) {
		c.startReady(c.file("budgets: [{name: calls, limit: 90/s, classes: [{name: all, reserve: 100%}], tenants: {fair: true, named: [{name: named, limit: 30/s}]}}]\n"))
		time.Sleep(10 * time.Second)
		class, err := c.processes[0].node.Class("calls", "all")
		c.check(err)
		test(c.t, class)
	})
}

func TestWaitGetsTheTokensThatPeersHaveStored(t *testing.T) {
	for name, tc := range map[string]struct {
		callers int
		wait    func(context.Context, *limit.Class) error
	}{
		"a burst":                     {60, func(ctx context.Context, c *limit.Class) error { return c.Wait(ctx) }},
		"more than the bucket":        {1, func(ctx context.Context, c *limit.Class) error { return c.WaitN(ctx, 50) }},
		"a tenant's burst":            {26, func(ctx context.Context, c *limit.Class) error { return c.For("named").Wait(ctx) }},
		"more than a tenant's bucket": {1, func(ctx context.Context, c *limit.Class) error { return c.For("named").WaitN(ctx, 18) }},
		"Await": {1, func(ctx context.Context, c *limit.Class) error {
			_, err := limit.Await(ctx, limit.Call{}, limit.Use{Class: c, Estimate: 50})
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLibrary(t, func(t *testing.T, class *limit.Class) {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				began, errs := time.Now(), make([]error, tc.callers)
				var callers sync.WaitGroup
				for i := range errs {
					callers.Go(func() { errs[i] = tc.wait(ctx, class) })
				}
				callers.Wait()
				t.Log("took", time.Since(began))
				if errors.Join(errs...) != nil {
					t.Error(errors.Join(errs...))
				}
			})
		})
	}
}

func TestWaitFailsIfPeersLackTheTokensToo(t *testing.T) {
	withLibrary(t, func(t *testing.T, class *limit.Class) {
		for cost, within := range map[int64]time.Duration{1000: 0, 91: 0} {
			began := time.Now()
			if err := class.WaitN(t.Context(), cost); !errors.Is(err, limit.ErrCost) || time.Since(began) > within {
				t.Errorf("a cost of %d: %v after %v, want ErrCost within %v", cost, err, time.Since(began), within)
			}
		}
	})
}

func TestLargeCostsInTwoBudgetsAreServedInTurn(t *testing.T) {
	t.Parallel()
	withAPICluster(t, listedRoster, func(c apiCluster) {
		c.startReady(c.file("budgets: [{name: a, limit: 100/s}, {name: b, limit: 200/s}]\n"))
		ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
		defer cancel()
		var workers sync.WaitGroup
		for _, p := range c.processes[:3] {
			a, err := p.node.Class("a", "default")
			c.check(err)
			b, err := p.node.Class("b", "default")
			c.check(err)
			workers.Go(func() {
				for range 6 {
					_, err := limit.Await(ctx, limit.Call{}, limit.Use{Class: a, Estimate: 60}, limit.Use{Class: b, Estimate: 120})
					if err != nil {
						c.t.Error(err)
					}
				}
			})
		}
		workers.Wait()
	})
}

// middleware has a function for each kind of server, which reports whether one request is served.
var middleware = map[string]func(context.Context, *limit.Class) bool{
	"httplimit": func(ctx context.Context, class *limit.Class) (served bool) {
		wrap, _ := httplimit.New(httplimit.Config{Class: class})
		handler := wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true }))
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		return served
	},
	"grpclimit": func(ctx context.Context, class *limit.Class) bool {
		handler := func(_ context.Context, request any) (any, error) { return request, nil }
		_, err := grpclimit.Config{Class: class}.UnaryServer()(ctx, nil, &grpc.UnaryServerInfo{}, handler)
		return err == nil
	},
}

func TestMiddlewareGetsTheTokensThatPeersHaveStored(t *testing.T) {
	for name, serves := range middleware {
		t.Run(name, func(t *testing.T) {
			withLibrary(t, func(t *testing.T, class *limit.Class) {
				if served, took := burst(60, func() bool { return serves(t.Context(), class) }); served != 60 || took > 100*time.Millisecond {
					t.Errorf("%d of 60 were served in %s", served, took)
				}
			})
		})
	}
}
