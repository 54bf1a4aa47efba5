//go:build adapting

package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// The timeline of every scenario, measured from the first request.
const (
	degradedAt = 15 * time.Second
	checkedAt  = degradedAt + 20*time.Second
	healedAt   = 80 * time.Second
	endAt      = 105 * time.Second
)

const (
	// maxOpenRequests is the number of requests in flight at which the run aborts, so that the
	// process does not run out of file descriptors.
	maxOpenRequests = 5000
)

// scenario is one budget with its listeners, origin and clients.
type scenario struct {
	name     string
	limit    float64 // units per second
	budget   string  // the budget's YAML fields, except name and adapt
	listener string  // additional YAML fields of the listener
	origin   origin
	streams  []stream
	check    func(*testing.T, *scenario)

	listeners []string // listener address of each node
	mu        sync.Mutex
	calls     []call    // guarded by mu
	parts     []float64 // fraction of the limit that the first node enforced, per sample
}

// stream is a sequence of requests that arrive at random times, each at a random node.
type stream struct {
	name string // used as both request path and tenant
	rate float64
	cost int // mean cost of a request; 0 means always 1
}

type call struct {
	stream   string
	at, took time.Duration
	cost     float64
	admitted bool // the request reached the origin
	status   int  // 0 if no response arrived before the run ended
}

// runScenarios runs the scenarios concurrently, in one cluster.
func runScenarios(t *testing.T, scenarios []*scenario) {
	f := start(t, scenarios)
	ctx, stop := context.WithTimeout(t.Context(), endAt)
	defer stop()
	began, client := time.Now(), &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}
	defer client.CloseIdleConnections()
	var wg sync.WaitGroup
	var open atomic.Int64
	for _, s := range scenarios {
		time.AfterFunc(degradedAt, func() { s.origin.setDegraded(true) })
		time.AfterFunc(healedAt, func() { s.origin.setDegraded(false) })
		for _, x := range s.streams {
			wg.Go(func() {
				for at := time.Duration(0); rig.Sleep(ctx, at-time.Since(began)) == nil; at += time.Duration(rand.ExpFloat64() / x.rate * float64(time.Second)) {
					if open.Add(1) > maxOpenRequests {
						stop()
					}
					wg.Go(func() { s.send(ctx, client, x, began); open.Add(-1) })
				}
			})
		}
	}
	wg.Go(func() {
		_ = rig.Every(ctx, time.Second, func() error { sampleLimits(ctx, f.Nodes()[0], scenarios); return nil })
	})
	wg.Wait()
	if errors.Is(ctx.Err(), context.Canceled) {
		t.Fatalf("after %v, %d requests had no response: the machine is too busy, or a queue keeps growing; try fewer scenarios", time.Since(began), maxOpenRequests)
	}
	f.CheckNoCrash()
}

func start(t *testing.T, scenarios []*scenario) *fleet.Fleet {
	budgets, listeners := "budgets:\n", "listeners:\n"
	for _, s := range scenarios {
		origin := fleet.Origin(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Origin", "reached")
			_, _ = io.Copy(io.Discard, r.Body) // otherwise the server would not notice a client disconnect
			s.origin.ServeHTTP(w, r)
		})
		budgets += fmt.Sprintf("  - {name: %s, adapt: true, %s}\n", s.name, s.budget)
		listeners += fmt.Sprintf("  - {name: %s, listen: '$LISTENER(%[1]s)', backends: [{url: 'http://%s'}], response_timeout: 2m, %s}\n", s.name, origin, s.listener)
	}
	f := fleet.NewCluster(t, budgets+listeners, fleet.Names(nodes)...)
	f.Bootstrap()
	for _, s := range scenarios {
		s.listeners = addresses(f, s.name)
	}
	return f
}

// sampleLimits records the fraction of each limit that the first node enforces.
func sampleLimits(ctx context.Context, first *fleet.Node, scenarios []*scenario) {
	status, _ := first.Admin.Status(ctx) // a busy node may miss a sample
	for _, b := range status.Budgets {
		part := 1.0
		if b.ShedTo > 0 {
			part = b.ShedTo / b.Limit
		}
		s := scenarios[slices.IndexFunc(scenarios, func(s *scenario) bool { return s.name == b.Name })]
		s.parts = append(s.parts, part)
	}
}

func (s *scenario) send(ctx context.Context, client *http.Client, x stream, began time.Time) {
	c, method, body := call{stream: x.name, at: time.Since(began), cost: 1}, http.MethodGet, ""
	if x.cost > 0 {
		c.cost = float64(x.cost/2 + rand.N(x.cost+1))
		method = http.MethodPost
		body = `{"model":"m","messages":[]}`
	}
	url := fmt.Sprintf("http://%s/%s?cost=%.0f&no-repeat=%d", s.listeners[rand.N(nodes)], x.name, c.cost, c.at)
	req, _ := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	req.Header.Set("X-Team", x.name)
	if res, err := client.Do(req); err == nil {
		_, _ = io.Copy(io.Discard, res.Body)
		res.Body.Close()
		c.status, c.admitted = res.StatusCode, res.Header.Get("X-Origin") != ""
	} else {
		c.admitted = ctx.Err() != nil // still pending, so admitted: refusals return immediately
	}
	c.took = time.Since(began) - c.at
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, c)
}

// tally summarizes the calls that began in a time interval.
type tally struct {
	offered, admitted, throttled float64 // calls
	admits, serves               float64 // units per second
	median                       time.Duration
}

// over summarizes the calls of one stream between two times, or of all streams if stream is "".
func (s *scenario) over(from, to time.Duration, stream string) (sum tally) {
	var times []time.Duration
	for _, c := range s.calls {
		if c.at < from || c.at >= to || stream != "" && c.stream != stream {
			continue
		}
		sum.offered++
		if !c.admitted {
			continue
		}
		sum.admitted, sum.admits = sum.admitted+1, sum.admits+c.cost/(to-from).Seconds()
		if c.status == http.StatusTooManyRequests {
			sum.throttled++
			continue
		}
		times = append(times, c.took)
		if c.status == http.StatusOK {
			sum.serves += c.cost / (to - from).Seconds()
		}
	}
	slices.Sort(times)
	if len(times) > 0 {
		sum.median = times[len(times)/2]
	}
	return sum
}

// timeline returns the admitted rate in each 5 s interval, in percent of the limit.
func (s *scenario) timeline() (words string) {
	const step = 5 * time.Second
	for at := time.Duration(0); at < endAt; at += step {
		if at == degradedAt || at == healedAt {
			words += " |"
		}
		words += fmt.Sprintf(" %.0f", 100*s.over(at, at+step, "").admits/s.limit)
	}
	return words
}
