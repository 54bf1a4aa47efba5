package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/sim/keynet"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// continents returns five running nodes whose round trips are 65 to 270 ms.
func continents() *World {
	roundTrips := [][]time.Duration{{0, 80, 145, 190, 160}, {80, 0, 65, 120, 220}, {145, 65, 0, 180, 170}, {190, 120, 180, 0, 270}, {160, 220, 170, 270, 0}}
	w := NewWorld(1, len(roundTrips))
	w.Slots = 64
	w.Delay = func(from, to *Node) time.Duration { return roundTrips[from.Index][to.Index] * time.Millisecond / 2 }
	w.startAll()
	return w
}

// capped returns an idle domain with the classes of subak init --job edge.
func (w *World) capped(rate int64) *domain {
	d := w.domain(60, 40)
	d.req.Rule.Limit, d.req.Rule.Burst = rate, rate
	return d
}

func (d *domain) owner() *Node {
	name := d.w.Nodes[0].Core.OwnerOf(d.req.ID)
	return d.w.Nodes[slices.IndexFunc(d.w.Nodes, func(n *Node) bool { return n.Name == name })]
}

// navigate sends requests that can be challenged to the nodes in turn, and returns how many passed.
func (d *domain) navigate(nodes []*Node, rate int, length time.Duration) (passed int) {
	for i := range rate * int(length/second) {
		d.send(nodes[i%len(nodes)], uncleared, replication.Intent{Yields: true}, func(v replication.Verdict) {
			if v.OK {
				passed++
			}
		})
		d.w.Run(second / time.Duration(rate))
	}
	d.w.Run(second)
	return passed
}

// loadWaves loads a page of 51 requests in four waves, each of which begins when the origin has
// answered the one before. It returns the time that the limit has added, or an hour for a broken page.
func (d *domain) loadWaves(n *Node) time.Duration {
	const origin = 30 * time.Millisecond
	waves, began, added, whole := []int{1, 10, 20, 20}, d.w.Now, time.Hour, true
	var load func(wave int)
	load = func(wave int) {
		if wave == len(waves) {
			added = d.w.Now - began - time.Duration(wave)*origin
			return
		}
		open := waves[wave]
		for range waves[wave] {
			d.call(n, uncleared, func(served bool, _ time.Duration) {
				whole = whole && served
				if open--; open == 0 && whole {
					d.w.After(origin, func() { load(wave + 1) })
				}
			})
		}
	}
	load(0)
	d.w.Run(4 * second)
	return added
}

// The figures in docs/internals/benchmarks.md are the output of this test.
func TestRuleClassCalmIsLocal_FewRequestsOfCalmDomainsWait(t *testing.T) {
	t.Parallel()
	const length = 10 * second
	w := worldwide(*pops)
	var single, pages visitors.Tally
	for i := range 16 {
		d := w.domain(60, 40)
		d.visit(&pages, uint64(i+1), 5, length)
		lone := w.domain(60, 40)
		for range 100 {
			load, n := single.Begin(visitors.Page{0}), w.Nodes[w.Rand.IntN(len(w.Nodes))]
			w.After(time.Duration(w.Rand.Int64N(int64(length))), func() { lone.call(n, uncleared, load.End) })
		}
	}
	w.Run(length + 4*second)
	t.Logf("%d PoPs, single requests: %v; pages: %v", *pops, &single, &pages)
	t.Attr("row", fmt.Sprintf("In calm, a single request waits: median, p99 | %d ms, %d ms",
		single.Wait(50).Milliseconds(), single.Wait(99).Milliseconds()))
	t.Attr("row", fmt.Sprintf("In calm, a page's request waits: median, p90, p99 | %d ms, %d ms, %d ms",
		pages.Wait(50).Milliseconds(), pages.Wait(90).Milliseconds(), pages.Wait(99).Milliseconds()))
	if wait := max(single.Wait(90), pages.Wait(50)); wait > 0 || single.Whole != single.Pages {
		failChecker(t, int(wait), 1, "requests far below the cap wait %v, and %d of %d passed", wait, single.Whole, single.Pages)
	}
}

func TestRuleClassCredit_APageAtAnIdleDomainWaitsAtMostOneRoundTrip(t *testing.T) {
	t.Parallel()
	w := continents()
	for i := range 25 {
		d, n := w.capped(100), w.Nodes[i%5]
		roundTrip := 2 * w.Delay(n, d.owner())
		if added := d.loadWaves(n); added > roundTrip {
			failChecker(t, int(added/time.Millisecond), int(roundTrip/time.Millisecond), "the page took %v longer, and a round trip is %v", added, roundTrip)
		}
	}
}

func TestRuleClassCredit_AFullLinkOfTheOwnerAddsUnderASecond(t *testing.T) {
	t.Parallel()
	w := continents()
	// With three more members that are down, the others are too few to demote the node with the full link.
	for _, n := range w.Nodes {
		n.SetMembers(append(keynet.Names(w.Nodes), "x", "y", "z"))
	}
	healthy, full := w.Delay, w.Nodes[4]
	w.Delay = func(from, to *Node) time.Duration {
		switch {
		case from != full && to != full:
			return healthy(from, to)
		case w.Rand.IntN(100) < 30:
			return -1
		}
		return healthy(from, to) + 300*time.Millisecond
	}
	var slowest time.Duration
	for pages := 0; pages < 40; {
		if d := w.capped(100); d.owner() == full {
			d.req.Rule = unconserved(d.req.Rule)
			slowest = max(slowest, d.loadWaves(w.Nodes[pages%4]))
			pages++
		} else {
			w.Run(10 * time.Millisecond)
		}
	}
	t.Logf("the slowest page took %v longer", slowest)
	if slowest > 700*time.Millisecond {
		failChecker(t, int(slowest/time.Millisecond), 700, "a page took %v longer", slowest)
	}
}

// The worst case: every node first gets credit, and then all are flooded at once.
func TestRuleClassCredit_AFloodThatStartsEverywhereStaysWithinTheBound(t *testing.T) {
	t.Parallel()
	w := worldwide(*pops)
	for _, rate := range []int64{5, 100, 1000} {
		d := w.capped(rate)
		for _, n := range w.Nodes[:min(len(w.Nodes), int(rate)/5)] {
			d.call(n, uncleared, nil)
		}
		w.Run(2 * second)
		d.times = nil
		for _, n := range w.Nodes {
			for range rate {
				d.call(n, uncleared, nil)
			}
		}
		d.flood(w.Nodes, uncleared, 20*float64(rate)/float64(len(w.Nodes)), 2*second)
		w.Run(3 * second)
		got, bound := d.busiest(second), 4*int(rate)+len(w.Nodes)
		t.Attr("row", fmt.Sprintf("The busiest second at %d/s, if nodes first get credit and are then all flooded | %d; the bound is %d", rate, got, bound))
		if got > bound {
			failChecker(t, got, bound, "%d requests passed in one second at %d/s", got, rate)
		}
	}
}

func TestAHighKeyWaitKeepsTheBoundOfOneBurst(t *testing.T) {
	t.Parallel()
	w := continents()
	for _, n := range w.Nodes {
		n.Core.Tune(replication.Tuning{MaxShards: w.Tuning.MaxShards, Wait: second})
	}
	d := w.capped(100)
	for _, n := range w.Nodes {
		for range 100 {
			d.call(n, uncleared, nil)
		}
	}
	w.Run(second)
	if d.busiest(30*time.Millisecond) > 70 || len(d.times) > 100 {
		t.Errorf("%d requests passed, %d of them at once", len(d.times), d.busiest(30*time.Millisecond))
	}
}

func TestRuleClassAnnounced_AnIdleNodeChallengesItsFirstNavigation(t *testing.T) {
	t.Parallel()
	w := continents()
	for i := range 10 {
		d, flooded := w.capped(100), w.Nodes[i%5]
		d.flood([]*Node{flooded}, uncleared, 300, 8*second)
		w.Run(time.Duration(1+i/2) * second)
		if passed := d.navigate(w.Nodes, 5, second); passed > 0 {
			failChecker(t, passed, 1, "%d of 5 first navigations skipped the challenge", passed)
		}
	}
}

// Each pulse reaches nodes that have not seen the domain yet, and so know of its debt only from the owner.
func TestRuleClassRepays_NoNodeAdmitsOnDebtUntilTheDebtIsRepaid(t *testing.T) {
	t.Parallel()
	w := apart(24)
	d := w.capped(2)
	d.req.Rule.Limit = 1
	pulse := func(nodes []*Node, pause time.Duration) int {
		d.times = nil
		for _, n := range nodes {
			d.call(n, uncleared, nil)
		}
		w.Run(pause)
		return len(d.times)
	}
	if passed := pulse(w.Nodes[:12], 5*second); passed < 11 {
		t.Fatalf("only %d requests passed, so there is no debt", passed)
	}
	if passed := pulse(w.Nodes[12:], 12*second); passed > 0 {
		failChecker(t, passed, 1, "%d requests passed before the debt was repaid", passed)
	}
	if passed := pulse(w.Nodes[:1], second); passed != 1 {
		t.Error("the class is still refused after it has repaid its debt")
	}
}

func TestRuleClassRepays_AFloodsDebtLeavesTheOtherReserve(t *testing.T) {
	t.Parallel()
	const length = 10
	w := apart(30)
	d := w.capped(10)
	d.flood(w.Nodes, uncleared, 20, length*second)
	w.Run(second / 2)
	for range 4 * length {
		d.call(d.owner(), cleared, nil)
		w.Run(second / 4)
	}
	if d.passed[cleared] != 4*length {
		failChecker(t, d.passed[cleared], 4*length, "%d of %d cleared requests passed", d.passed[cleared], 4*length)
	}
	if total := len(d.times); total < 10*length*95/100 || total > 10*length+10 {
		t.Errorf("%d requests passed in %d s at 10/s", total, length)
	}
}

func TestRuleClassChallengeIsFree_ACrawlerAboveTheCapGetsTheCap(t *testing.T) {
	t.Parallel()
	const length = 20
	w := continents()
	for _, c := range []struct{ limit, offered int }{{5, 6}, {10, 12}, {10, 100}, {100, 120}} {
		for _, nodes := range [][]*Node{w.Nodes, w.Nodes[:1], w.Nodes[3:4]} {
			passed, want := w.capped(int64(c.limit)).navigate(nodes, c.offered, length*second), c.limit*length
			if passed < want*95/100 || passed > want+c.limit {
				failChecker(t, passed, want, "%d/s at %d nodes under %d/s: %d passed in %d s", c.offered, len(nodes), c.limit, passed, length)
			}
		}
	}
}

func TestRuleClassQueuesAPage_OnlyAPageMayQueueAtAllNodes(t *testing.T) {
	t.Parallel()
	w := continents()
	queued := 0
	offer := func(d *domain, nodes []*Node, requests int) {
		queued = 0
		var leaves []func()
		for i := range requests {
			n := nodes[i%len(nodes)]
			join := func(core *replication.Core, now int64) {
				leaves = append(leaves, core.JoinQueue(now, d.classes[uncleared].Toggle(d.req.ID)))
			}
			d.send(n, uncleared, replication.Intent{MayQueue: true}, func(v replication.Verdict) {
				if v.Queues {
					queued++
					w.After(0, func() { n.With(join) })
				}
			})
			w.Run(10 * time.Millisecond)
		}
		w.Run(second)
		for _, leave := range leaves {
			leave()
		}
	}
	d := w.capped(5)
	for _, n := range w.Nodes {
		d.times = nil
		offer(d, []*Node{n}, 120)
		if queued+len(d.times) != 120 {
			t.Errorf("of a page of 120 requests, %d passed and %d may queue", len(d.times), queued)
		}
		w.Run(second)
	}
	offer(d, w.Nodes, 2000)
	if queued > 2*128 {
		failChecker(t, queued, 2*128, "%d requests of a flood may queue", queued)
	}
}
