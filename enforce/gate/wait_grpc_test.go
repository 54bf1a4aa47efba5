package gate_test

import (
	"context"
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
)

// timedBackend takes 300 ms for each request, and counts those that it has received and completed.
type timedBackend struct{ received, completed atomic.Int64 }

func (b *timedBackend) RoundTrip(r *http.Request) (*http.Response, error) {
	b.received.Add(1)
	select {
	case <-time.After(300 * time.Millisecond):
		b.completed.Add(1)
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func TestAQueuedCallLeavesHalfOfItsGRPCTimeoutToTheBackend(t *testing.T) {
	for _, timeout := range []string{"3S", "3000m", "3000000u"} {
		synctest.Test(t, func(t *testing.T) {
			began, rate := time.Now(), 10*allocator.Unit
			limiter := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, 0)
			limiter.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
			var backend timedBackend
			g, err := gate.New(gate.Config{
				Name: "edge", Backends: to(&url.URL{Scheme: "http", Host: "backend"}), Default: gate.Target{Budget: "origin", Class: "all"}, Wait: time.Minute,
			}, gate.Deps{
				Limits: gate.Budgets{{Name: "origin", Classes: []string{"all"}, Limiter: limiter}}, Transport: &backend,
				Now: func() int64 { return int64(time.Since(began)) },
			})
			if err != nil {
				t.Fatal(err)
			}
			defer g.Close()
			var calls sync.WaitGroup
			for range 15 * 20 {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
					defer cancel()
					r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/a.B/C", nil)
					r.Header.Set("Grpc-Timeout", timeout)
					g.ServeHTTP(httptest.NewRecorder(), r)
				})
				time.Sleep(time.Second / 15)
			}
			calls.Wait()
			if sent, completed := backend.received.Load(), backend.completed.Load(); completed != sent || sent < 200 {
				t.Errorf("timeout %s: %d of %d sent calls succeeded, want all of at least 200", timeout, completed, sent)
			}
		})
	}
}
