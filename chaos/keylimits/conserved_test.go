package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// conservedDomains is how many keys a scenario floods, so that every node owns some.
const conservedDomains = 12

// conserving returns running nodes that divide conserved limits by the given weights.
func conserving(weights ...int64) *World {
	w := NewWorld(1, len(weights))
	w.Slots = 64
	for _, n := range w.Nodes {
		n.SetParts(replication.Parts{Of: replication.Apportion(keynet.Names(w.Nodes), weights), LongestFill: second})
	}
	w.startAll()
	return w
}

// floodedAt floods domains of 10/s with twice their cap at each of the nodes.
func (w *World) floodedAt(nodes []*Node, length time.Duration) (all []*domain) {
	for range conservedDomains {
		all = append(all, w.capped(10))
		all[len(all)-1].flood(nodes, uncleared, 20, length)
	}
	return all
}

// wantPercent runs the world, and checks what each domain's origin gets meanwhile, in percent of its cap.
func (w *World) wantPercent(t *testing.T, all []*domain, span time.Duration, least, most int) {
	t.Helper()
	began := w.Now
	w.Run(span)
	for i, d := range all {
		first, _ := slices.BinarySearch(d.times, began)
		switch got := 100 * (len(d.times) - first) / int(d.req.Rule.Limit*int64(span/second)); {
		case got > most:
			failChecker(t, got, 100, "domain %d got %d %% of its cap, want at most %d %%", i, got, most)
		case got < least:
			t.Errorf("domain %d got %d %% of its cap, want at least %d %%", i, got, least)
		}
	}
}

func inHalves(a, b int) bool { return a/2 != b/2 }

func TestRulePartFollowsRoute_ACapHoldsInEveryNetwork(t *testing.T) {
	for _, c := range []struct {
		name  string
		apart func(from, to int) bool
		least int
	}{
		{"halves", inHalves, 98},
		{"halves in one direction", func(from, to int) bool { return from < 2 && to >= 2 }, 98},
		// A side of 2.5/s stores one token for the flood, and earns no other while that waits for a request.
		{"one node alone", func(from, to int) bool { return from == 0 || to == 0 }, 95},
		{"all alone", func(int, int) bool { return true }, 89},
		{"one link", func(from, to int) bool { return from+to == 1 }, 70},
		{"a chain", inAChain, 45},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := conserving(1, 1, 1, 1)
			all := w.floodedAt(w.Nodes, 30*second)
			w.Run(3 * second)
			w.cut(c.apart)
			w.Run(settleFor)
			w.wantPercent(t, all, 20*second, c.least, 101)
		})
	}
}

func TestRulePartFollowsRoute_ASideGetsItsWeight(t *testing.T) {
	w := conserving(6, 2, 1, 1)
	w.isolate(0)
	alone := w.floodedAt(w.Nodes[:1], 30*second)
	w.Run(settleFor)
	w.wantPercent(t, alone, 20*second, 59, 61)
}

func TestClearedVisitorsKeepTheirReserveOnEachSide(t *testing.T) {
	w := conserving(1, 1, 1, 1)
	w.cut(inHalves)
	all := w.floodedAt(w.Nodes, 30*second)
	w.Run(settleFor)
	const interval = 400 * time.Millisecond // each side's reserve is 3/s
	for range 50 {
		for _, d := range all {
			d.call(w.Nodes[0], cleared, nil)
			d.call(w.Nodes[3], cleared, nil)
		}
		w.Run(interval)
	}
	for i, d := range all {
		if d.passed[cleared] != 100 {
			t.Errorf("domain %d served %d of 100 cleared requests", i, d.passed[cleared])
		}
	}
}

func TestRuleRepeatedLossWaits_ShortCutsDoNotAddUp(t *testing.T) {
	for _, length := range []time.Duration{300 * time.Millisecond, second, 2 * second} {
		t.Run(length.String(), func(t *testing.T) {
			w := conserving(1, 1, 1, 1)
			all := w.floodedAt(w.Nodes, 70*second)
			for at := time.Duration(0); at < 70*second; at += 2 * length {
				w.After(at, func() { w.cut(inHalves) })
				w.After(at+length, w.connect)
			}
			w.Run(settleFor)
			w.wantPercent(t, all, 60*second, 0, 101)
		})
	}
}

// stop stops a node gracefully, and waits until its process has ended.
func (w *World) stop(n *Node) {
	n.Stop(false)
	for n.Core != nil {
		w.Run(100 * time.Millisecond)
	}
}

func TestARollingDeployCostsAConservedKeyNothing(t *testing.T) {
	w := conserving(1, 1, 1, 1)
	all := w.floodedAt(w.Nodes, 40*second)
	w.Run(settleFor)
	for i, n := range w.Nodes {
		w.After(time.Duration(i)*7*second, func() { n.Stop(false) })
		w.After(time.Duration(i)*7*second+5*second, n.Start)
	}
	w.wantPercent(t, all, 30*second, 97, 103)
}

func TestADeadNodesPartIsUnusedUntilItIsRemoved(t *testing.T) {
	w := conserving(1, 1, 1, 1)
	left := w.Nodes[:3]
	all := w.floodedAt(left, 60*second)
	w.Nodes[3].Kill()
	w.Run(settleFor)
	w.wantPercent(t, all, 20*second, 74, 76)
	if part, idle := left[0].Core.IdleParts(); part != 750_000 || !slices.Equal(idle, []string{w.Nodes[3].Name}) {
		t.Errorf("the side has %d millionths, and lacks %v", part, idle)
	}
	w.SetMembers(left)
	for _, n := range left {
		n.SetParts(replication.Parts{Of: replication.Apportion(keynet.Names(left), []int64{1, 1, 1}), LongestFill: second})
	}
	w.Run(settleFor)
	w.wantPercent(t, all, 20*second, 99, 101)
}

func TestRuleStoppedPartNeedsMajority_OnlyOneSideUsesIt(t *testing.T) {
	w := conserving(1, 1, 1, 1, 1)
	all := w.floodedAt(w.Nodes[:4], 40*second)
	w.stop(w.Nodes[4])
	w.isolate(0)
	w.Run(settleFor)
	w.wantPercent(t, all, 20*second, 98, 101)
}

func TestRuleStoppedPartNeedsMajority_ItsNodeReturnsOnTheOtherSide(t *testing.T) {
	w := conserving(1, 1, 1, 1, 1)
	all := w.floodedAt(w.Nodes, 40*second)
	w.stop(w.Nodes[4])
	w.cut(func(a, b int) bool { return a < 3 != (b < 3) })
	w.Nodes[4].Start()
	w.Run(2 * settleFor)
	w.wantPercent(t, all, 20*second, 98, 101)
}

func inAChain(from, to int) bool { return from-to > 1 || to-from > 1 }

// The last node's part can be two links away from the node that counts a key.
func TestTheEndOfAChainGetsItsPartOfEveryKey(t *testing.T) {
	w := conserving(1, 1, 1, 1)
	w.cut(inAChain)
	var all []*domain
	for range 4 { // so that the nodes rank in most orders
		all = append(all, w.floodedAt(w.Nodes[3:], 15*second)...)
	}
	w.Run(settleFor)
	w.wantPercent(t, all, 10*second, 20, 110)
}

// A side of 0.1/s needs 20 s to earn the two tokens that it has stored.
func TestASmallSideLeavesNoDebtToTheHealedCluster(t *testing.T) {
	w := conserving(97, 1, 1, 1)
	w.isolate(3)
	all := w.floodedAt(w.Nodes[3:], 30*second)
	w.Run(2 * settleFor)
	w.connect()
	w.Run(settleFor)
	w.wantPercent(t, all, 10*second, 95, 110)
}

// A distant node admits a calm key's first requests on debt, which a cut can keep from ever being repaid.
func TestAfterRepeatedCutsASideWithoutTheOwnerFirstRefuses(t *testing.T) {
	w := conserving(1, 1, 1, 1)
	cut := false
	w.Delay = func(from, to *Node) time.Duration {
		if cut && inHalves(from.Index, to.Index) {
			return -1
		}
		return 50 * time.Millisecond
	}
	for _, cut = range []bool{false, true, false, true, false} {
		w.Run(settleFor)
	}
	cut = true
	var all []*domain
	for range conservedDomains {
		d := w.capped(10)
		d.flood([]*Node{w.Nodes[3-d.owner().Index]}, cleared, 20, second)
		all = append(all, d)
	}
	w.wantPercent(t, all, second, 0, 0)
}
