package keylimits

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

// farVoters returns up to five running nodes, with round trips of 8 to 270 ms.
func farVoters(n int) *World {
	roundTrips := [5][5]time.Duration{
		{0, 270, 230, 165, 160},
		{270, 0, 120, 190, 200},
		{230, 120, 0, 80, 85},
		{165, 190, 80, 0, 8},
		{160, 200, 85, 8, 0},
	}
	w := NewWorld(1, n)
	w.Slots, w.Delay = 64, func(from, to *Node) time.Duration {
		jitter := time.Duration(w.Rand.Int64N(int64(2 * time.Millisecond)))
		return roundTrips[from.Index][to.Index]*time.Millisecond/2 + jitter
	}
	w.startAll()
	w.Run(5 * second) // until the round-trip times have been measured
	return w
}

func TestRuleAwaitNextWindow_AnEvenStreamBelowAStrictLimitIsServed(t *testing.T) {
	t.Parallel()
	const windows = 3
	for _, test := range []struct {
		nodes     int
		rule      count.Rule
		perWindow int
	}{
		{5, count.Rule{Limit: 100, Period: 10 * second}, 80},
		{5, count.Rule{Limit: 100, Period: 10 * second}, 95},
		{3, count.Rule{Limit: 100, Period: 10 * second}, 80},
		{5, count.Rule{Limit: 20, Period: 2 * second}, 16},
		{5, count.Rule{Limit: 10, Period: second}, 8},
		{5, count.Rule{Kind: count.Sliding, Limit: 100, Period: 10 * second}, 80},
	} {
		t.Run(fmt.Sprintf("%d of %d at %d nodes", test.perWindow, test.rule.Limit, test.nodes), func(t *testing.T) {
			w := farVoters(test.nodes)
			owner, requests := w.Nodes[0], windows*test.perWindow
			var keys []*client
			for _, n := range w.Nodes {
				c := w.clientOf(owner, strictly(test.rule))
				keys = append(keys, c)
				for i := range requests {
					w.After(test.rule.Period*time.Duration(i)/time.Duration(test.perWindow), func() { c.call(n) })
				}
			}
			w.Run(windows*test.rule.Period + 3*second)
			for _, c := range keys {
				c.want(t, requests, 0)
				if proxyGivesUp := 1500 * time.Millisecond; c.slowest >= proxyGivesUp {
					t.Errorf("a request waited for %v", c.slowest)
				}
			}
		})
	}
}

// No later request brings the node the next day's rule.
func TestALoneStrictRequestAtTheEndOfADayCountsInTheNext(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := farVoters(3)
	for _, n := range w.Nodes {
		c := w.clientOf(w.Nodes[0], count.Rule{Strict: true, Limit: 1, Period: day, WindowLeft: 100 * time.Millisecond})
		c.call(n)
		w.Run(5 * second)
		c.want(t, 1, 0)
		c.req.Rule.WindowLeft += day - 5*second
		c.call(n)
		w.Run(5 * second)
		c.want(t, 1, 1)
	}
}
