//go:build linux && hundred

package hundred

import (
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	loginPath, floodPath = "/login", "/flood"
	// sentHeader has the time at which the client sent the request.
	sentHeader = "X-Sent"
	originBody = "from the origin"
)

// origin is the backend of all nodes. It records the requests for the flooded domain.
type origin struct {
	t *testing.T

	mu       sync.Mutex
	arrivals []arrival // in the order of Received
}

type arrival struct {
	bound.Exchange
	flood bool
}

func newOrigin(t *testing.T, c *cluster) *origin {
	o := &origin{t: t}
	fleet.NewMachine(t, c.outside.Name, c.outside).Serve(t, c.originAddress(), o)
	return o
}

func (o *origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == loginPath {
		w.Header().Set("Subak-Clear", "true")
	}
	if r.Host == floodedDomain {
		o.record(r)
	}
	_, _ = io.WriteString(w, originBody) // the client notices a failure
}

func (o *origin) record(r *http.Request) {
	sent, err := time.Parse(time.RFC3339Nano, r.Header.Get(sentHeader))
	if err != nil {
		o.t.Errorf("a request for %s lacks its time: %v", r.URL, err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.arrivals = append(o.arrivals, arrival{bound.Exchange{Sent: sent, Received: time.Now()}, r.URL.Path == floodPath})
}

// count returns how many requests of floods and of visitors arrived in an interval.
func (o *origin) count(from, to time.Time) (flood, visitors int) {
	for _, a := range o.received(from, to) {
		if a.flood {
			flood++
		} else {
			visitors++
		}
	}
	return flood, visitors
}

// excess returns the most requests above the rate in any window within an interval, and that window's length.
func (o *origin) excess(from, to time.Time, rate int) (float64, time.Duration) {
	var within []bound.Exchange
	for _, a := range o.received(from, to) {
		if !a.Sent.Before(from) {
			within = append(within, a.Exchange)
		}
	}
	return bound.Excess(within, float64(rate))
}

func (o *origin) received(from, to time.Time) (arrivals []arrival) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range o.arrivals {
		if !a.Received.Before(from) && a.Received.Before(to) {
			arrivals = append(arrivals, a)
		}
	}
	return arrivals
}
