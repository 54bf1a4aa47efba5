package fleet

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
)

// clients is the maximum number of concurrent requests. It is large so that a slow node does not
// delay requests to other nodes.
const clients = 64

// Traffic describes the requests that a [Load] sends.
type Traffic struct {
	// Rate is in requests per second, over all nodes.
	Rate int
	// Tenants are sent in rotation in the header X-Tenant. Each tenant reaches every node.
	Tenants []string
	// ToAll spreads the rate over all nodes, ready or not. Otherwise the rate goes to the ready
	// nodes, as from a load balancer. Unready nodes then get an extra 10 %, so that the test
	// notices if they admit requests above the limit.
	ToAll bool
}

// Counts are the request totals of a load. Offered and Refused exclude the extra 10 % sent to
// unready nodes.
type Counts struct{ Offered, Admitted, Refused int }

var web = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: clients}}

// Get sends a GET request and returns the status code, or 0 if there is no response. The header may
// be nil.
func Get(c *http.Client, url string, header http.Header) int {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return 0
	}
	maps.Copy(req.Header, header)
	resp, err := c.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // only the status code matters
	return resp.StatusCode
}

// Origin serves HTTP on loopback until the test ends, and returns the address. A nil handler responds to
// every request with 200.
func Origin(t testing.TB, h http.HandlerFunc) (address string) {
	if h == nil {
		h = func(http.ResponseWriter, *http.Request) {}
	}
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// Admissions records which requests were admitted, and when. The zero value is ready, and is
// safe for concurrent use.
type Admissions struct {
	mu       sync.Mutex // guards the fields below
	admitted []bound.Exchange
	refused  int
}

// Get calls the function [Get], and records the response.
func (a *Admissions) Get(c *http.Client, url string, header http.Header) int {
	sent := time.Now()
	code := Get(c, url, header)
	a.mu.Lock()
	defer a.mu.Unlock()
	if code/100 == 2 {
		a.admitted = append(a.admitted, bound.Exchange{Sent: sent, Received: time.Now()})
	} else if code != 0 {
		a.refused++
	}
	return code
}

// Admitted returns the number of 2xx responses so far.
func (a *Admissions) Admitted() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.admitted)
}

// Refused returns the number of responses with a status other than 2xx.
func (a *Admissions) Refused() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused
}

// Rate waits for the window to pass, and returns the requests admitted per second in it.
func (a *Admissions) Rate(window time.Duration) float64 {
	start, before := time.Now(), a.Admitted()
	time.Sleep(window)
	return float64(a.Admitted()-before) / time.Since(start).Seconds()
}

// CheckBound fails the test if no request was admitted, or if any time window so far contains more
// admissions than rate times its length, plus burst. Each token bucket holds at least one request,
// so callers should add the number of buckets to the budget's burst.
func (a *Admissions) CheckBound(t testing.TB, rate, burst float64) {
	t.Helper()
	a.mu.Lock()
	admitted := slices.Clone(a.admitted)
	a.mu.Unlock()
	excess, window := bound.Excess(admitted, rate)
	t.Logf("%d requests were admitted; the worst window, of %v, has %.1f above %g/s, and %g are allowed", len(admitted), window, excess, rate, burst)
	if len(admitted) == 0 || excess > burst {
		t.Fatal("some requests must be admitted, and no more than the bound")
	}
}

// Load sends requests to the listeners of the running nodes, until [Load.End] is called or the test
// ends.
type Load struct {
	fleet *Fleet
	end   func()
	seen  Admissions

	mu       sync.Mutex // guards the fields below
	counts   Counts
	byTenant map[string]int
}

// Offer starts a load.
func (f *Fleet) Offer(traffic Traffic) *Load {
	l := &Load{fleet: f, byTenant: map[string]int{}}
	l.end = Pace(f.t, float64(traffic.Rate), clients, func(turn int) { l.take(turn, traffic) })
	return l
}

// Pace calls send rate times per second, with consecutive numbers from 0, until stop is called or
// the test ends. At most workers calls run at once. Calls that are delayed are made as soon as
// possible, so the mean rate holds on a busy machine. stop waits for the running calls.
func Pace(t testing.TB, rate float64, workers int, send func(turn int)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	turns := make(chan int)
	running.Go(func() {
		defer close(turns)
		for turn, due := 0, time.Now(); ctx.Err() == nil; turn++ {
			due = due.Add(time.Duration(float64(time.Second) / rate))
			time.Sleep(time.Until(due))
			turns <- turn
		}
	})
	for range workers {
		running.Go(func() {
			for turn := range turns {
				send(turn)
			}
		})
	}
	return stop
}

// Send is like [Pace] for a fixed time from began on. It calls send in a new goroutine each time, whether or
// not earlier calls have ended, and returns when all have.
func Send(began time.Time, rate int, length time.Duration, send func(turn int)) {
	var sending sync.WaitGroup
	for turn := range int(time.Duration(rate) * length / time.Second) {
		time.Sleep(time.Until(began.Add(time.Duration(turn) * time.Second / time.Duration(rate))))
		sending.Go(func() { send(turn) })
	}
	sending.Wait()
}

func (l *Load) take(turn int, traffic Traffic) {
	var balanced, others []*Node
	for _, n := range l.fleet.Running() {
		switch {
		case !n.Alive():
		case traffic.ToAll || n.ready.Load():
			balanced = append(balanced, n)
		default:
			others = append(others, n)
		}
	}
	tenant, place := "", turn
	if count := len(traffic.Tenants); count > 0 {
		tenant, place = traffic.Tenants[turn%count], turn/count+turn%count
	}
	if len(balanced) > 0 {
		l.send(balanced[place%len(balanced)], tenant, true)
	}
	if len(others) > 0 && turn%10 == 0 {
		l.send(others[turn/10%len(others)], tenant, false)
	}
}

func (l *Load) send(n *Node, tenant string, balanced bool) {
	header := http.Header{}
	if tenant != "" {
		header.Set("X-Tenant", tenant)
	}
	code := l.seen.Get(web, "http://"+n.Listener+"/check", header)
	l.mu.Lock()
	defer l.mu.Unlock()
	if balanced {
		l.counts.Offered++
	}
	if code/100 == 2 {
		l.counts.Admitted++
		l.byTenant[tenant]++
	} else if balanced && code != 0 {
		l.counts.Refused++
	}
}

// End stops the load, and waits for the outstanding responses.
func (l *Load) End() { l.end() }

// Counts returns the totals so far.
func (l *Load) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// ByTenant returns how many requests of each tenant were admitted so far.
func (l *Load) ByTenant() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.byTenant)
}

// Rate waits for the window to pass, and returns the requests admitted per second in it.
func (l *Load) Rate(window time.Duration) float64 { return l.seen.Rate(window) }

// AwaitRate waits for a 3 s window in which at least the given rate is admitted. It returns the
// time until that window began.
func (l *Load) AwaitRate(least float64) time.Duration {
	const window = 3 * time.Second
	l.fleet.t.Helper()
	return l.fleet.Await(fmt.Sprintf("%g/s are admitted", least), func() bool {
		rate := l.Rate(window)
		if rate < least {
			l.fleet.t.Logf("%.1f/s are admitted", rate)
		}
		return rate >= least
	}) - window
}

// CheckBound calls [Admissions.CheckBound] on the requests of this load.
func (l *Load) CheckBound(rate, burst float64) {
	l.fleet.t.Helper()
	l.seen.CheckBound(l.fleet.t, rate, burst)
}
