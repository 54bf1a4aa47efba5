//go:build slow

package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

// The results are in docs/internals/benchmarks.md.
func TestVisitorsOfAFloodedDomainAreServedAtAllPoPs(t *testing.T) {
	t.Parallel()
	domains := 16
	if !tier.Full() {
		domains = 4
	}
	one, got := floodDomains(lan(1), domains, 10*second), floodDomains(worldwide(*pops), domains, 10*second)
	t.Logf("one node: %v", &one)
	t.Attr("row", "Cleared visitors in the flood | "+got.String())
	// Responses take up to 150 ms longer to one PoP than to another, and the tokens of that time can fall
	// into the same second.
	if got.busiestSecond > 2*domainCap+15 || got.least < 95 || got.pages.WholePercent() < one.pages.WholePercent()-2 {
		t.Error("the PoPs must keep the cap, use it, and serve the pages that one node serves")
	}
}

func TestClassesGetTheirReservesAndBorrowByPriority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ reserves, offered, want []int64 }{
		{[]int64{60, 40}, []int64{1000, 1000}, []int64{60, 40}},
		{[]int64{60, 40}, []int64{20, 1000}, []int64{20, 80}},
		{[]int64{60, 40}, []int64{1000, 10}, []int64{90, 10}},
		{[]int64{60, 40}, []int64{0, 90}, []int64{0, 90}},
		{[]int64{100, 0}, []int64{30, 1000}, []int64{30, 70}},
		{[]int64{100, 0}, []int64{1000, 1000}, []int64{100, 0}},
		{[]int64{10, 80, 10}, []int64{1000, 0, 1000}, []int64{90, 0, 10}},
		{[]int64{50, 10, 40}, []int64{0, 1000, 1000}, []int64{0, 60, 40}},
		{[]int64{100}, []int64{1000}, []int64{100}},
	} {
		const length = 20
		w := lan(3)
		d := w.domain(slices.Clone(c.reserves)...)
		for class, rate := range c.offered {
			if rate > 0 {
				d.flood(w.Nodes, class, float64(rate)/3, (length+3)*second)
			}
		}
		w.Run(3 * second)
		clear(d.passed)
		w.Run(length * second)
		for class, want := range c.want {
			if got := int64(d.passed[class] / length); got < want-4 || got > want+4 {
				t.Errorf("reserves %v, offered %v: class %d got %d/s, want %d/s", c.reserves, c.offered, class, got, want)
			}
		}
	}
}

func TestUnconservedClassesOutlastTheOwnersCrashAndAPartitionAtMostDoublesTheCap(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault func(w *World, owner *Node)
		most  int // per second
	}{
		"crash":  {func(_ *World, owner *Node) { owner.Kill() }, 105},
		"deploy": {func(_ *World, owner *Node) { owner.Stop(false) }, 100},
		"pause":  {func(_ *World, owner *Node) { owner.Pause(3 * second) }, 110},
		"4 to 2": {func(w *World, _ *Node) { w.cut(func(a, b int) bool { return a < 4 != (b < 4) }) }, 210},
		"3 to 3": {func(w *World, _ *Node) { w.cut(func(a, b int) bool { return a < 3 != (b < 3) }) }, 210},
	} {
		const length = 20
		w := lan(6)
		d := w.domain(60, 40)
		d.req.Rule.Unconserved = true
		owner := w.Nodes[slices.IndexFunc(w.Nodes, func(n *Node) bool { return n.Core.OwnerOf(d.req.ID) == n.Name })]
		others := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool { return n == owner })
		d.flood(others, uncleared, 300, (length+2)*second)
		w.Run(2 * second)
		c.fault(w, owner)
		d.times = nil
		var asked, served int
		for range length {
			for _, n := range others {
				for range 4 {
					asked++
					d.call(n, cleared, func(ok bool, _ time.Duration) {
						if ok {
							served++
						}
					})
				}
			}
			w.Run(second)
		}
		t.Logf("%s: %d/s, %d of %d cleared requests", name, len(d.times)/length, served, asked)
		if rate := len(d.times) / length; rate > c.most || rate < 95 || served < asked*98/100 {
			t.Errorf("%s: the origin got %d/s, and %d of %d cleared requests passed", name, rate, served, asked)
		}
	}
}
