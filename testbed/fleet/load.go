package fleet

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// clients is how many requests may be under way, so that a slow node delays no others.
const clients = 64

// Traffic describes a load.
type Traffic struct {
	// Rate is in requests per second, over all nodes.
	Rate int
	// Tenants take turns in the header X-Tenant. Each of them meets every node.
	Tenants []string
	// ToAll ignores readiness. Otherwise the ready nodes get the rate, as from a load balancer,
	// and the others a tenth on top, so that the bound covers them too.
	ToAll bool
}

// Counts are the requests of a load. Offered and Refused leave out the tenth on top.
type Counts struct{ Offered, Admitted, Refused int }

type request struct {
	tenant         string
	sent, answered time.Time
}

// Load sends requests to the [Door] of the running nodes, until it or the test ends.
type Load struct {
	fleet *Fleet
	end   func()

	mu               sync.Mutex // guards what follows
	offered, refused int
	admitted         []request // in the order of their answers
}

// Offer starts a load.
func (f *Fleet) Offer(traffic Traffic) *Load {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	l := &Load{fleet: f, end: func() { cancel(); running.Wait() }}
	f.t.Cleanup(l.end)
	turns := make(chan int)
	running.Go(func() {
		defer close(turns)
		for turn, due := 0, time.Now(); ctx.Err() == nil; turn++ {
			due = due.Add(time.Second / time.Duration(traffic.Rate))
			time.Sleep(time.Until(due))
			turns <- turn
		}
	})
	for range clients {
		running.Go(func() {
			for turn := range turns {
				l.take(turn, traffic)
			}
		})
	}
	return l
}

func (l *Load) take(turn int, traffic Traffic) {
	var balanced, others []*Node
	for _, n := range l.fleet.Running() {
		switch now := n.life.Load(); {
		case now.gone.Load():
		case traffic.ToAll || now.ready.Load():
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
	sent := time.Now()
	code := n.Check(header)
	l.mu.Lock()
	defer l.mu.Unlock()
	if balanced {
		l.offered++
	}
	if code/100 == 2 {
		l.admitted = append(l.admitted, request{tenant, sent, time.Now()})
	} else if balanced && code != 0 {
		l.refused++
	}
}

// End stops the load, and waits for the last answers.
func (l *Load) End() { l.end() }

// Counts returns the totals so far.
func (l *Load) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Counts{l.offered, len(l.admitted), l.refused}
}

// ByTenant returns how many requests of each tenant were admitted so far.
func (l *Load) ByTenant() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[string]int{}
	for _, r := range l.admitted {
		counts[r.tenant]++
	}
	return counts
}

// Rate waits for the window to pass, and returns the requests admitted per second in it.
func (l *Load) Rate(window time.Duration) float64 {
	start, before := time.Now(), l.Counts()
	time.Sleep(window)
	return float64(l.Counts().Admitted-before.Admitted) / time.Since(start).Seconds()
}

// AwaitRate waits for 3 s in which at least this rate is admitted. It returns how long it
// took until they began.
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

// CheckBound fails the test if any window so far has more admitted requests than the rate
// allows, plus burst. Each node's bucket has room for at least one request, so add the number
// of nodes to the budget's burst.
func (l *Load) CheckBound(rate, burst float64) {
	t := l.fleet.t
	t.Helper()
	l.mu.Lock()
	admitted := slices.Clone(l.admitted)
	l.mu.Unlock()
	if len(admitted) == 0 {
		t.Fatal("nothing was admitted")
	}
	for i, first := range admitted {
		from := first.sent
		for j, last := range admitted[i:] {
			if last.sent.Before(from) {
				from = last.sent
			}
			if window := last.answered.Sub(from); float64(j+1) > rate*window.Seconds()+burst {
				t.Fatalf("%d requests were admitted in %v, with a limit of %g/s", j+1, window, rate)
			}
		}
	}
	t.Logf("the limit of %g/s held in every window", rate)
}
