package keylimits

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// demotedFor covers the time in which the peers report a failure, and the minute after it.
const demotedFor = 72 * second

func (w *World) demoted() (indexes []int) {
	for _, n := range w.Nodes {
		if n.Core != nil && n.Core.Stats().State == wire.Demoted {
			indexes = append(indexes, n.Index)
		}
	}
	return indexes
}

func (w *World) wantDemoted(t *testing.T, want ...int) {
	t.Helper()
	if got := w.demoted(); !slices.Equal(got, want) {
		failChecker(t, len(got), max(1, len(want)), "at %v, the demoted nodes are %v, want %v", w.Now, got, want)
	}
}

// repeat calls begin and end in turn, for as long as the world runs.
func (w *World) repeat(badFor, wellFor time.Duration, begin, end func()) {
	begin()
	w.After(badFor, end)
	w.After(badFor+wellFor, func() { w.repeat(badFor, wellFor, begin, end) })
}

func (w *World) flap(node int, badFor, wellFor time.Duration) {
	w.repeat(badFor, wellFor, func() { w.isolate(node) }, w.connect)
}

// interrupt cuts a node off for long enough to be declared dead, and then lets the nodes settle.
func (w *World) interrupt(node int) {
	w.isolate(node)
	w.Run(3 * second)
	w.connect()
	w.Run(second)
}

// sendCalm sends 1/s to each of some domains of 10/s. It returns how many were not admitted within half a second.
func (w *World) sendCalm(nodes []*Node, length time.Duration) (harmed int) {
	var all []*domain
	for range conservedDomains {
		all = append(all, w.capped(10))
	}
	const every = second / conservedDomains
	for i := range int(length / every) {
		began := w.Now
		harmed++
		all[i%len(all)].send(nodes[w.Rand.IntN(len(nodes))], uncleared, replication.Intent{}, func(v replication.Verdict) {
			if v.OK && w.Now-began < second/2 {
				harmed--
			}
		})
		w.Run(every)
	}
	w.Run(second / 2)
	return harmed
}

func TestRuleUnreliableOwnsNothing_DomainsStayOpen(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	pauses := func(length, between time.Duration) func(*World) {
		return func(w *World) { w.repeat(length, between, func() { w.Nodes[3].Pause(length) }, func() {}) }
	}
	withLinks := func(delay func(w *World) time.Duration) func(*World) {
		return func(w *World) {
			w.Delay = func(from, to *Node) time.Duration {
				if from.Index == 3 || to.Index == 3 {
					return delay(w)
				}
				return 250 * time.Microsecond
			}
		}
	}
	for name, sicken := range map[string]func(*World){
		"long cuts":      func(w *World) { w.flap(3, 4*second, 4*second) },
		"short cuts":     func(w *World) { w.flap(3, second, second) },
		"brief returns":  func(w *World) { w.flap(3, 6*second, 300*ms) },
		"pauses":         pauses(2*second, 3*second),
		"starvation":     pauses(700*ms, 50*ms),
		"a slow link":    withLinks(func(*World) time.Duration { return 400 * ms }),
		"a lossy link":   withLinks(func(w *World) time.Duration { return time.Duration(w.Rand.IntN(100) - 85) }),
		"a loop of kill": func(w *World) { w.repeat(second, 2*second, w.Nodes[3].Kill, w.Nodes[3].Start) },
	} {
		t.Run(name, func(t *testing.T) {
			w := conserving(1, 1, 1, 1)
			sicken(w)
			w.sendCalm(w.Nodes[:3], 10*second)
			if harmed := w.sendCalm(w.Nodes[:3], 10*second); harmed > 0 {
				failChecker(t, harmed, 1, "%d calm requests at the healthy nodes were refused or slow", harmed)
			}
			w.wantDemoted(t, 3)
		})
	}
}

func TestADemotedNodeKeepsItsPartAndReturnsAfterAMinute(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1, 1, 1)
	w.interrupt(3)
	w.wantDemoted(t, 3)
	if !w.Nodes[3].Core.Ready() {
		t.Error("a demoted node is not ready")
	}
	w.wantPercent(t, w.floodedAt(w.Nodes[3:], 12*second), 12*second, 99, 110)
	w.Run(45 * second)
	w.wantDemoted(t, 3)
	w.Run(demotedFor - 57*second)
	if state := w.Nodes[3].Core.Stats().State; state != wire.Serving {
		t.Errorf("the node has the state %v", state)
	}
}

func TestADemotionLosesNoCount(t *testing.T) {
	t.Parallel()
	for _, strict := range []bool{false, true} {
		w := NewWorld(1, 3)
		w.Slots = 32
		w.startAll()
		var keys []*client
		for range 20 {
			rule := perHour(30)
			rule.Strict = strict
			keys = append(keys, w.client(rule))
		}
		callEach(w, keys, 2, 10)
		for range 2 { // never long enough to be declared dead, so its peers do not take its slots by themselves
			w.Nodes[2].Pause(700 * time.Millisecond)
			w.Run(2 * second)
		}
		w.wantDemoted(t, 2)
		callEach(w, keys, 2, 10)
		w.Run(demotedFor)
		w.wantDemoted(t)
		callEach(w, keys, 2, 20)
		exactly(t, keys, 30)
	}
}

// Node 2 is demoted, and node 0 stops. So the counts of node 1 have no copy but that of the demoted node.
func TestRuleDemotedStillStores_ItHasTheCountsWhenTheLastOwnerFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		callAt int
		fail   func(*World)
	}{
		"a crash": {callAt: 2, fail: func(w *World) { w.Nodes[1].Kill(); w.Run(3 * second) }},
		"a cut":   {callAt: 2, fail: func(w *World) { w.isolate(2); w.Run(3 * second) }},
		"a stop":  {callAt: 2, fail: func(w *World) { w.stop(w.Nodes[1]) }},
		"a restart without a disk": {callAt: 1, fail: func(w *World) {
			w.Nodes[1].Kill()
			w.Nodes[1].Start()
			for w.Nodes[1].Core.Stats().State != wire.Serving {
				w.Run(time.Millisecond / 4)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := conserving(1, 1, 1)
			w.Delay = func(_, _ *Node) time.Duration { return 4 * time.Millisecond }
			many := w.clients(20_000, unconserved(perHour(10))) // their handover takes many round trips
			keys := many[:100]
			for batch := range slices.Chunk(many, 1000) {
				for _, c := range batch {
					c.call(w.Nodes[0])
				}
				w.Run(second / 10)
			}
			callEach(w, keys, 0, 3) // from half on, every node would have a copy
			w.Nodes[2].Pause(3 * second)
			w.Run(20 * second) // long enough for it to drop the slots that it does not store
			w.wantDemoted(t, 2)
			w.stop(w.Nodes[0])
			c.fail(w)
			for range 10 {
				for _, key := range keys {
					key.call(w.Nodes[c.callAt])
				}
			}
			callEach(w, keys, c.callAt, 2)
			exactly(t, keys, 10)
		})
	}
}

func TestADemotedNodeStillVotes(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1, 1)
	w.interrupt(2)
	w.stop(w.Nodes[1])
	w.wantDemoted(t, 2)
	rule := perHour(5)
	rule.Strict = true
	keys := []*client{w.client(rule)}
	callEach(w, keys, 0, 10)
	exactly(t, keys, 5)
}

func TestADemotedNodeTakesTheCountsOfTheLastOwner(t *testing.T) {
	t.Parallel()
	for _, dead := range []int{0, 1} {
		w := conserving(1, 1, 1, 1, 1)
		w.interrupt(4)
		keys := w.clients(3, unconserved(perHour(10)))
		callEach(w, keys, 0, 6)
		for _, n := range w.Nodes[:dead] {
			n.Kill()
			w.Run(3 * second)
		}
		for _, n := range w.Nodes[dead:4] {
			w.stop(n)
		}
		callEach(w, keys, 4, 10)
		exactly(t, keys, 10)
	}
}

// The replicas of subak ratelimit list only the peers that they reach.
func TestANodeThatHasRemovedAllOthersDemotesNone(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1, 1, 1, 1)
	w.isolate(4)
	w.Run(3 * second)
	w.Nodes[4].SetMembers([]string{w.Nodes[4].Name})
	w.Run(3 * second)
	w.connect()
	for range 2000 {
		w.Run(time.Millisecond / 2)
		if demoted := w.demoted(); len(demoted) > 0 && demoted[0] != 4 {
			t.Fatalf("at %v, the nodes %v are demoted", w.Now, demoted)
		}
	}
}

func TestDemotedNodesThatAreCutOffTogetherShareTheirFraction(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1, 1, 1, 1)
	w.interrupt(3)
	w.interrupt(4)
	w.wantDemoted(t, 3, 4)
	w.cut(func(a, b int) bool { return a < 3 != (b < 3) })
	w.Run(3 * second)
	keys := []*client{w.client(perHour(100))}
	callEach(w, keys, 3, 50)
	callEach(w, keys, 4, 50)
	exactly(t, keys, 40)
}

func TestRuleUnreliableOwnsNothing_NoHealthyNodeIsDemoted(t *testing.T) {
	t.Parallel()
	flapping := func(apart func(a, b int) bool) func(*World) {
		return func(w *World) { w.repeat(2*second, 2*second, func() { w.cut(apart) }, w.connect) }
	}
	for name, c := range map[string]struct {
		nodes int
		fault func(*World)
	}{
		"one bad link":      {3, flapping(func(a, b int) bool { return a+b == 1 })},
		"halves":            {4, flapping(inHalves)},
		"all links":         {3, flapping(func(int, int) bool { return true })},
		"one of two":        {2, flapping(func(int, int) bool { return true })},
		"one short pause":   {3, func(w *World) { w.Nodes[0].Pause(800 * time.Millisecond) }},
		"one crash":         {5, func(w *World) { w.repeat(3*second, time.Hour, w.Nodes[0].Kill, w.Nodes[0].Start) }},
		"graceful restarts": {3, func(w *World) { w.repeat(3*second, 3*second, func() { w.Nodes[0].Stop(false) }, w.Nodes[0].Start) }},
		"a loss of 1 %": {3, func(w *World) {
			w.Delay = func(_, _ *Node) time.Duration { return time.Duration(w.Rand.IntN(100) - 1) }
		}},
		"a distance of 0.4s": {3, func(w *World) { w.Delay = distantFirst }},
	} {
		t.Run(name, func(t *testing.T) {
			w := conserving(slices.Repeat([]int64{1}, c.nodes)...)
			c.fault(w)
			for range 300 {
				w.Run(second / 10)
				w.wantDemoted(t)
				if t.Failed() {
					return
				}
			}
		})
	}
}

func distantFirst(from, to *Node) time.Duration {
	if from.Index == 0 || to.Index == 0 {
		return 200 * time.Millisecond
	}
	return time.Millisecond
}

func TestRuleUnreliableOwnsNothing_AnEarlierDemotionGivesWay(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1, 1, 1)
	w.interrupt(0)
	w.Run(15 * second)
	w.interrupt(1)
	w.wantDemoted(t, 1)
}

func TestRuleUnreliableOwnsNothing_FewerThanHalfAreDemoted(t *testing.T) {
	t.Parallel()
	sawDemotion := false
	for seed := range tier.Pick[uint64](10, 50, 200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := conserving(slices.Repeat([]int64{1}, 3+rng.IntN(5))...)
		var cuts []string
		for range 12 {
			sick := rng.Uint32() & rng.Uint32()
			w.cut(func(a, b int) bool { return (sick>>a|sick>>b)&1 != 0 })
			cuts = append(cuts, fmt.Sprintf("%v: %07b", w.Now, sick%128))
			for range 1 + rng.IntN(80) {
				w.Run(second / 10)
				demoted := w.demoted()
				sawDemotion = sawDemotion || len(demoted) > 0
				if 2*len(demoted) >= len(w.Nodes) {
					failChecker(t, 2*len(demoted), len(w.Nodes), "seed %d: at %v, %v of %d are demoted, after %v", seed, w.Now, demoted, len(w.Nodes), cuts)
					return
				}
			}
		}
	}
	if !sawDemotion {
		t.Error("no node was ever demoted")
	}
}

func TestAFloodAtAFlappingNodeAndItsPeersGetsAtMostTheCap(t *testing.T) {
	t.Parallel()
	for _, length := range []time.Duration{second, 2 * second, 4 * second} {
		w := conserving(1, 1, 1)
		all := w.floodedAt(w.Nodes, 45*second)
		w.flap(2, length, length)
		w.Run(settleFor)
		w.wantPercent(t, all, 40*second, 66, 101)
	}
}

// A node whose membership lease has expired has no parts.
func TestRulePartlessOwnsNothing_ItsPeersRefuseNoRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ nodes, fenced int }{{4, 1}, {2, 1}, {3, 2}} {
		w := conserving(slices.Repeat([]int64{1}, c.nodes)...)
		for _, n := range w.Nodes[:c.fenced] {
			n.SetParts(replication.Parts{LongestFill: second})
		}
		if harmed := w.sendCalm(w.Nodes[c.fenced:], demotedFor+5*second); harmed > 0 {
			failChecker(t, harmed, 1, "%+v: %d calm requests at the other nodes were refused or slow", c, harmed)
		}
	}
}

func TestNodesThatAllLackTheirPartsGoOnOwningKeys(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1, 1)
	for _, n := range w.Nodes {
		n.SetParts(replication.Parts{LongestFill: second})
		w.Run(second)
	}
	for range 20 {
		w.Run(second / 10)
		w.wantDemoted(t)
	}
}

func TestRulePartFollowsRoute_ANodeThatKeepsStallingLosesItsPartsInTime(t *testing.T) {
	t.Parallel()
	w := conserving(1, 1) // two nodes demote nobody
	all := w.floodedAt(w.Nodes, 20*second)
	w.repeat(400*time.Millisecond, 20*time.Millisecond, func() { w.Nodes[1].Pause(400 * time.Millisecond) }, func() {})
	w.Run(3 * second)
	w.isolate(1)
	w.Run(settleFor)
	w.wantPercent(t, all, 5*second, 50, 110)
}
