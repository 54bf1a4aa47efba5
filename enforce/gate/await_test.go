package gate_test

import (
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/queue"
)

// cold is a proxy on a node that has just started: its wait queue is open, and it has no share yet.
// It runs in virtual time.
type cold struct {
	*gate.Gate
	waitQueue         queue.Queue
	limiter           *enforce.Limiter
	began             time.Time
	clients           sync.WaitGroup
	admitted, refused atomic.Int64
}

func newCold(t *testing.T) *cold {
	c := &cold{limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, 0), began: time.Now()}
	c.waitQueue.SetCold(true)
	g, err := gate.New(gate.Config{
		Name: "edge", Backends: to(&url.URL{Scheme: "http", Host: "backend"}), Check: gate.Check{Enabled: true},
		Default: gate.Target{Budget: "origin", Class: "all"}, RetryBy: gate.RetryOff,
	}, gate.Deps{Limits: gate.Budgets{{Name: "origin", Classes: []string{"all"}, Limiter: c.limiter}}, Now: c.now, Room: &c.waitQueue, Transport: c})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	c.Gate = g
	return c
}

func (c *cold) now() int64 { return int64(time.Since(c.began)) }

func (c *cold) awaited() int64 {
	return c.limiter.Awaited(c.now(), 0).Units
}

func (*cold) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, nil
}

func (c *cold) send(requests int, path string) {
	for range requests {
		c.clients.Go(func() {
			w := httptest.NewRecorder()
			c.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			switch w.Code {
			case http.StatusOK:
				c.admitted.Add(1)
			case http.StatusTooManyRequests:
				c.refused.Add(1)
			}
		})
	}
	synctest.Wait()
}

func (c *cold) want(t *testing.T, when string, admitted, refused, demand int64) {
	t.Helper()
	var counts [1]enforce.Counts
	c.limiter.Counts(counts[:])
	if got, want := [3]int64{c.admitted.Load(), c.refused.Load(), counts[0].Offered}, [3]int64{admitted, refused, demand}; got != want {
		t.Errorf("%s: admitted, refused and demand are %v, want %v", when, got, want)
	}
}

func TestRequestsWaitForTheFirstShareAndAreDemandOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCold(t)
		c.send(20, "/")
		time.Sleep(time.Second)
		c.want(t, "without a share", 0, 0, 0)
		if got := c.awaited(); got != 20 {
			t.Errorf("the limiter says that %d requests wait", got)
		}
		const rate = 100 * allocator.Unit
		c.limiter.Schedule().Set(c.now(), []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
		c.clients.Wait()
		c.want(t, "with a share", 20, 0, 20)
		if took := time.Since(c.began) - time.Second; took < 200*time.Millisecond || took > 350*time.Millisecond {
			t.Errorf("20 requests took %v at 100 a second", took)
		}
		time.Sleep(time.Second)
		if c.awaited() != 0 || c.limiter.Repeats(0) != 0 {
			t.Error("the requests still count as waiting, or as repeats")
		}
	})
}

func TestNoRequestWaitsAtACheckOrInAFullOrClosedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCold(t)
		c.send(1, "/v1/check")
		c.want(t, "a check", 0, 1, 1)
		c.send(queue.MaxWaiters+1, "/")
		c.want(t, "a full queue", 0, 2, 2)
		c.waitQueue.SetCold(false)
		c.clients.Wait()
		c.send(1, "/")
		c.want(t, "a closed queue", 0, queue.MaxWaiters+3, queue.MaxWaiters+3)
	})
}
