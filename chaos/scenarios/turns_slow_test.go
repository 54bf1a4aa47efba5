//go:build slow

package scenarios

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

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
