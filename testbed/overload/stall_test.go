//go:build overload

package overload

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// queueingOrigin serves 90 requests a second in order, also those whose clients have left.
type queueingOrigin struct {
	mu   sync.Mutex
	free time.Time // when the queue will be empty
}

// enqueue adds work to the queue, and returns when it will be done.
func (o *queueingOrigin) enqueue(work time.Duration) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now := time.Now(); o.free.Before(now) {
		o.free = now
	}
	o.free = o.free.Add(work)
	return o.free
}

func (o *queueingOrigin) ServeHTTP(http.ResponseWriter, *http.Request) {
	time.Sleep(time.Until(o.enqueue(time.Second / 90)))
}

func TestAdaptRelievesAnOriginWhoseClientsLeaveBeforeItsQueueDrains(t *testing.T) {
	const rate, patience, stall, afterwards = 80, 2 * time.Second, 6 * time.Second, 26 * time.Second
	origin := &queueingOrigin{}
	server := httptest.NewServer(origin)
	defer server.Close()
	s := newSite(t, "limit", floodDisk, []string{"--backend", server.URL}, "limit: 100/s", "limit: 100/s, adapt: true")
	send := s.sender()
	var served atomic.Int64
	defer offer(t, rate, 500, func(ctx context.Context, n int) int {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		status := send(ctx, n, true)
		if status == http.StatusOK {
			served.Add(1)
		}
		return status
	})()
	check(t, s.nodes[0].Await(t.Context(), "five seconds of traffic", func() bool { return served.Load() > 5*rate }))

	time.Sleep(time.Until(origin.enqueue(stall)))
	served.Store(0)
	time.Sleep(afterwards)
	sent := int64(rate * afterwards.Seconds())
	t.Logf("%d of %d requests were served after the stall", served.Load(), sent)
	if log := s.read("subak.log"); served.Load() < sent/4 || !strings.Contains(log, "adapt lowers") {
		t.Errorf("too few requests were served, or the node has not lowered the rate:\n%s", log)
	}
}
