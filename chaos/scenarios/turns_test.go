package scenarios

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// scarceWorld is a cluster with a limit of only a few requests per period. Its gossip tick is 1/300
// of the time between two allowed requests, which gives the default 200 ms at a limit of 1/min.
type scarceWorld struct {
	*world
	each   time.Duration
	passed []time.Duration // admission times, relative to the first request
	at     []int           // number of admissions, by node
	began  int64
}

func newScarceWorld(t *testing.T, limit int64, period time.Duration, weights ...int64) *scarceWorld {
	w := newWorld(t, 5, func() *epoch.Document {
		d := testDocument(limit, weights...)
		d.Budgets[0].Spec.Budget /= allocator.Rate(period / time.Second)
		return oneClass(d)
	})
	w.alter = func(c *core.Config) { c.File.Sizes = epoch.Sizes{"origin": {Period: period}}.Raised(c.File.Sizes) }
	each := period / time.Duration(limit)
	w.Setup.Tick = max(testTick, each/300)
	w.Setup.Term = 15 * w.Setup.Tick
	for _, h := range w.hosts {
		h.Start(true)
	}
	w.servedIn(w.Setup.Term+2*w.Setup.Tick, nil)
	return &scarceWorld{world: w, each: each, at: make([]int, len(weights)), began: w.Now}
}

// sendInTurn sends one request every gap, to the given nodes in rotation. It runs for the time in
// which the limit allows the given number of requests.
func (w *scarceWorld) sendInTurn(requests float64, gap time.Duration, nodes ...int) {
	for i := range int(requests * float64(w.each) / float64(gap)) {
		n := nodes[i%len(nodes)]
		if h := w.hosts[n]; h.Up && h.Core.Budgets()[0].Limiter.Decide(h.Reading(), 0, 1).OK {
			w.passed, w.at[n] = append(w.passed, time.Duration(w.Now-w.began)), w.at[n]+1
		}
		w.servedIn(gap, nil)
	}
}

func TestAScarceLimitPassesOneRequestAtOnceAndThenOneAtATime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit  int64
		period time.Duration
		nodes  int
		asked  []int
	}{
		{1, time.Minute, 3, []int{0, 1, 2}},
		{1, time.Minute, 3, []int{2}},
		{1, time.Minute, 3, []int{1, 2, 0}},
		{1, time.Minute, 1, []int{0}},
		{5, time.Minute, 3, []int{2, 1}},
		{5, time.Minute, 10, []int{3, 4, 5, 6, 7, 8, 9, 0, 1, 2}},
		{10, time.Hour, 10, []int{7}},
		{10, time.Hour, 3, []int{0, 1, 2}},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			w := newScarceWorld(t, c.limit, c.period, slices.Repeat([]int64{1}, c.nodes)...)
			w.sendInTurn(4.5, w.each/60, c.asked...)
			// Allow some slack in the admission times. Nodes take turns to admit, and passing the
			// turn may need a gossip round. Each bucket has also refilled slightly since the start.
			slack := w.each*time.Duration(len(c.asked)+3)/60 + w.Setup.Term/3
			ok := len(w.passed) == 5
			for i, at := range w.passed {
				ok = ok && (at-time.Duration(i)*w.each).Abs() <= slack
			}
			if !ok {
				t.Errorf("requests passed at %v, want one at once and one each %v", w.passed, w.each)
			}
		})
	}
}

func TestTurnsFollowTheWeightsAndPassOverADeadNode(t *testing.T) {
	t.Parallel()
	w := newScarceWorld(t, 10, time.Minute, 1, 1, 2)
	w.sendInTurn(24, 100*time.Millisecond, 0, 1, 2)
	if len(w.passed) < 24 || w.at[0] < 5 || w.at[1] < 5 || w.at[2] < 11 {
		t.Errorf("the nodes passed %v, want about 6, 6 and 12", w.at)
	}
	w.hosts[0].Kill()
	w.passed = nil
	w.sendInTurn(12, 100*time.Millisecond, 0, 1, 2)
	if len(w.passed) < 8 {
		t.Errorf("%d passed, want three quarters of 12", len(w.passed))
	}
}

func TestRuleOneFirstRequest_RestartsAndLossAddNoOther(t *testing.T) {
	t.Parallel()
	for _, loss := range []float64{0, 0.3} {
		w := newScarceWorld(t, 1, time.Minute, 1, 1, 1)
		w.loss, w.jitter = loss, 300*time.Millisecond
		w.sendInTurn(0.02, 20*time.Millisecond, 1, 2)
		// Start with the node that holds the cluster's one initial token, while gossip still shows
		// it as the holder.
		for i := range 6 {
			h := w.hosts[(i+1)%3]
			h.Kill()
			h.Start(false)
			w.sendInTurn(0.12, 20*time.Millisecond, 1, 2, 0)
		}
		if n := len(w.passed); n > 1 {
			t.Errorf(`checker "first request" objects at a peak of %d ppm: within a minute, requests passed at %v`, n*1e6, w.passed)
		} else if n == 0 && loss == 0 {
			t.Error("no request passed")
		}
	}
}

func TestANodeThatWaitsForItsTurnKeepsItsRequestAndNamesAFairWait(t *testing.T) {
	t.Parallel()
	w := newScarceWorld(t, 1, time.Minute, 1, 1, 1)
	w.servedIn(3*time.Minute, nil)
	w.sendInTurn(0.2, time.Second, 0)
	w.sendInTurn(0.1, time.Second, 1)
	if !slices.Equal(w.at, []int{1, 1, 0}) {
		t.Errorf("the nodes passed %v, want what each had saved", w.at)
	}
	h := w.hosts[1]
	if wait := h.Core.Budgets()[0].Limiter.RetryAfter(h.Reading(), 0, 1); wait < time.Minute || wait > 2*time.Minute {
		t.Errorf("the second in the queue names a wait of %v", wait)
	}
}

// Token buckets start empty, except for one initial request in the cluster. The total admitted is
// therefore at most one plus the limit times the elapsed time.
func TestNoFaultMakesAScarceLimitPassMoreThanItHasEarned(t *testing.T) {
	t.Parallel()
	for seed := range seeds(12) {
		rng := rand.New(rand.NewPCG(seed, 2))
		w := newScarceWorld(t, 6, time.Minute, []int64{1, 2, 1, 3, 1}[:3+seed%3]...)
		w.jitter = 300 * time.Millisecond
		for range 25 {
			h := w.hosts[rng.IntN(len(w.hosts))]
			switch rng.IntN(5) {
			case 0:
				h.cut = !h.cut
			case 1:
				h.Kill()
				h.Start(false)
			case 2:
				w.loss = rng.Float64() / 2
			default:
				h.cut = false
			}
			w.sendInTurn(rng.Float64(), 100*time.Millisecond, rng.Perm(len(w.hosts))[:1+rng.IntN(3)]...)
			if most := 1 + int(w.Now/int64(w.each)); len(w.passed) > most {
				t.Fatalf("seed %d: requests passed at %v, want at most %d", seed, w.passed, most)
			}
		}
		for _, h := range w.hosts {
			h.cut, w.loss = false, 0
		}
		// Each node that waited for its turn accumulates a token for one request, and keeps it.
		w.sendInTurn(float64(len(w.hosts)+1), 100*time.Millisecond, 1, 2)
		w.passed = nil
		w.sendInTurn(6, 100*time.Millisecond, 1, 2)
		if len(w.passed) < 5 {
			t.Errorf("seed %d: after the faults, requests passed at %v, want one each %v", seed, w.passed, w.each)
		}
	}
}

func TestShortTurnsWasteLittleOfTheRate(t *testing.T) {
	t.Parallel()
	// At 12 the nodes' turns to admit are the shortest usable; at 30 they would be too short.
	for _, limit := range []int64{12, 30} {
		w := newScarceWorld(t, limit, time.Minute, 1, 1, 1, 1, 1)
		w.jitter = 150 * time.Millisecond
		w.sendInTurn(10, 250*time.Millisecond, 0, 1, 2, 3, 4) // warm up until the buckets reach their steady state
		w.passed = nil
		w.sendInTurn(60, 250*time.Millisecond, 0, 1, 2, 3, 4)
		if len(w.passed) < 57 {
			t.Errorf("%d/min: %d passed, want 95 %% of 60", limit, len(w.passed))
		}
	}
}

// A node has space for only 16 tickets in its gossip row.
func TestEveryScarceBudgetGetsTurnsWhenANodeQueuesForMany(t *testing.T) {
	t.Parallel()
	const budgets = 20
	sizes := epoch.Sizes{}
	w := newWorld(t, 5, func() *epoch.Document {
		d := testDocument(10, 1, 1, 1)
		d.Budgets[0].Spec.Budget /= 60
		d.Budgets = slices.Repeat(oneClass(d).Budgets, budgets)
		for i := range d.Budgets {
			d.Budgets[i].Name = fmt.Sprintf("b%02d", i)
			sizes[d.Budgets[i].Name] = epoch.Size{Period: time.Minute}
		}
		return d
	})
	w.alter = func(c *core.Config) { c.File.Sizes = sizes.Raised(c.File.Sizes) }
	w.Setup.Tick = 100 * time.Millisecond
	w.Setup.Term = 15 * w.Setup.Tick
	for _, h := range w.hosts {
		h.Start(true)
	}
	w.servedIn(w.Setup.Term+2*w.Setup.Tick, nil)
	var passed [budgets][2]int
	for range 1200 { // two minutes, in which each limit allows 20 requests
		for n, h := range w.hosts[:2] {
			for i, b := range h.Core.Budgets() {
				if (n == 0 || i >= 16) && b.Limiter.Decide(h.Reading(), 0, 1).OK {
					passed[i][n]++
				}
			}
		}
		w.servedIn(w.Setup.Tick, nil)
	}
	for i, at := range passed {
		if at[0] < 5 || at[0]+at[1] < 14 || at[0]+at[1] > 21 {
			t.Errorf("budget %d passed %v at its two nodes, want most of 20, and at least 5 at the first", i, at)
		}
	}
	if w.hosts[0].drops[share.TurnsFull] == 0 || w.hosts[1].drops[share.TurnsFull] != 0 {
		t.Errorf("only the first node should report the bound: %v and %v", w.hosts[0].drops, w.hosts[1].drops)
	}
}
