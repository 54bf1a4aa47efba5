//go:build linux && (machines || sick)

package machines

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	offered = 50 // requests/s
	// whole is the percentage of the limit that counts as all of it. A measurement of 10 s is not more exact.
	whole = 97
)

// origin is a backend that records its requests.
type origin struct {
	site  *site
	url   string
	began time.Time

	mu     sync.Mutex
	served []bound.Exchange
}

func (s *site) newOrigin(port int) *origin {
	address := fmt.Sprintf("%v:%d", s.outside.V4, port)
	o := &origin{site: s, url: "http://" + address, began: time.Now()}
	fleet.NewMachine(s.t, s.outside.Name, s.outside).Serve(s.t, address, o)
	return o
}

func (o *origin) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	sent, _ := time.ParseDuration(r.Header.Get("X-Sent"))
	o.mu.Lock()
	defer o.mu.Unlock()
	o.served = append(o.served, bound.Exchange{Sent: o.began.Add(sent), Received: time.Now()})
}

func (o *origin) requests() []bound.Exchange {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.served)
}

// offer spreads requests evenly over those of the machines that run a node, whether it is ready or not.
func (s *site) offer(machines ...*machine) (stop func()) {
	web := &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DialContext: s.outside.DialContext, MaxIdleConnsPerHost: 16}}
	s.t.Cleanup(web.CloseIdleConnections)
	return fleet.Pace(s.t, offered, 128, func(turn int) {
		if to := s.running(machines); to != nil {
			fleet.Get(web, fmt.Sprintf("http://%v:8080/", to[turn%len(to)]), http.Header{
				"X-Sent": {time.Since(s.origin.began).String()}, "X-Api-Key": {fmt.Sprint("customer", turn%97)},
			})
		}
	})
}

// percent waits for the window to pass, and returns the percentage of the limit that arrived in it.
func (o *origin) percent(window time.Duration) int {
	start, before := time.Now(), len(o.requests())
	time.Sleep(window)
	return int(100*float64(len(o.requests())-before)/time.Since(start).Seconds()/limit + 0.5)
}

// expect checks the percentage of the limit that arrives in the next 10 s.
func (o *origin) expect(least int, when string) {
	t := o.site.t
	t.Helper()
	got := o.percent(10 * time.Second)
	t.Logf("%s, the origin gets %d %% of the limit", when, got)
	if got < least {
		t.Errorf("want at least %d %%", least)
	}
}

// checkSum checks, when the test ends, that no interval had more than the limit and the burst. Each of
// the nodes' buckets may hold one more request.
func (o *origin) checkSum(nodes int) {
	t := o.site.t
	t.Cleanup(func() {
		if excess, window := bound.Excess(o.requests(), limit); excess > float64(limit+nodes) {
			t.Errorf("within %v, the origin got %.0f requests more than the limit allows", window, excess)
		}
	})
}
