package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// withDisks returns running nodes that have saved that they have their parts.
func withDisks(nodes int) *World {
	w := conserving(slices.Repeat([]int64{1}, nodes)...)
	for _, n := range w.Nodes {
		n.SaveDelay = time.Millisecond
	}
	w.Run(second)
	return w
}

// hangDisk lets no later save of a node end.
func hangDisk(n *Node) { n.SaveDelay = time.Hour }

func (w *World) wantAtMostTheCap(t *testing.T, least int) {
	t.Helper()
	all := w.floodedAt(w.Nodes, 25*second)
	w.Run(settleFor)
	w.wantPercent(t, all, 20*second, least, 101)
}

func TestRuleStopsAreSaved_ANodeWithAHangingDiskKeepsItsPart(t *testing.T) {
	w := withDisks(3)
	hangDisk(w.Nodes[2])
	w.stop(w.Nodes[2])
	w.isolate(2)
	w.Nodes[2].Start()
	w.wantAtMostTheCap(t, 95)
}

func TestRuleStopsAreSaved_AWitnessWithAHangingDiskConfirmsNoReturn(t *testing.T) {
	w := withDisks(3)
	w.stop(w.Nodes[2])
	hangDisk(w.Nodes[1])
	w.cut(func(a, b int) bool { return a+b == 2 && a != b }) // only node 1 sees the return
	w.Nodes[2].Start()
	w.Run(3 * second)
	w.isolate(2)
	w.Nodes[1].Kill()
	w.Nodes[1].Start()
	w.wantAtMostTheCap(t, 98)
}

func TestRuleStopsAreSaved_ARestartedWitnessKnowsOfTheReturn(t *testing.T) {
	w := withDisks(3)
	w.stop(w.Nodes[2])
	w.cut(func(a, b int) bool { return a+b == 2 && a != b })
	w.Nodes[2].Start()
	w.Run(3 * second)
	w.isolate(2)
	w.Nodes[1].Kill()
	w.Nodes[1].Start()
	w.wantAtMostTheCap(t, 95)
}

func TestRuleStoppedPartNeedsMajority_HalfOfTheMembersStopAndReturnCutOff(t *testing.T) {
	for _, nodes := range []int{2, 4} {
		w := withDisks(nodes)
		for _, n := range w.Nodes[nodes/2:] {
			w.stop(n)
		}
		w.cut(func(a, b int) bool { return a < nodes/2 != (b < nodes/2) })
		for _, n := range w.Nodes[nodes/2:] {
			n.Start()
		}
		w.wantAtMostTheCap(t, 98)
	}
}

func TestARollingDeployOfTwoNodesCostsAConservedKeyNothing(t *testing.T) {
	w := withDisks(2)
	all := w.floodedAt(w.Nodes, 25*second)
	w.Run(settleFor)
	for i, n := range w.Nodes {
		w.After(time.Duration(i)*10*second, func() { n.Stop(false) })
		w.After(time.Duration(i)*10*second+7*second, n.Start)
	}
	w.wantPercent(t, all, 20*second, 97, 103)
}

func TestADeployBesideADeadHalfKeepsTheOtherHalfsParts(t *testing.T) {
	w := withDisks(4)
	w.Nodes[2].Kill()
	w.Nodes[3].Kill()
	w.Run(settleFor)
	for _, n := range w.Nodes[:2] {
		w.stop(n)
		n.Start()
		w.Run(settleFor)
	}
	w.wantAtMostTheCap(t, 48)
}

func TestNodesThatStopTogetherMeetAgainOnHangingDisks(t *testing.T) {
	w := withDisks(2)
	for _, n := range w.Nodes {
		n.Stop(false)
	}
	w.Run(6 * second)
	for _, n := range w.Nodes {
		hangDisk(n)
		n.Start()
	}
	w.Run(settleFor)
	keys := []*client{w.client(perHour(10))}
	callEach(w, keys, 0, 15)
	callEach(w, keys, 1, 15)
	exactly(t, keys, 10)
}

func TestASuccessorWaitsForTheCountsOfANodeThatHidesItsStop(t *testing.T) {
	const keys = 5000 // more than one round trip carries
	w := withDisks(2)
	w.Nodes[1].Kill()
	w.Run(3 * second)
	for range keys {
		w.client(perHour(1)).call(w.Nodes[0])
	}
	hangDisk(w.Nodes[0])
	w.Nodes[0].Core.Leave()
	w.Run(second)
	w.Delay = func(_, _ *Node) time.Duration { return 5 * time.Millisecond }
	w.Nodes[1].Start()
	for range 5000 {
		if s := w.Nodes[1].Core.Stats(); s.State == wire.Serving {
			if s.Shards < keys {
				t.Errorf("the successor serves with %d of %d counts", s.Shards, keys)
			}
			return
		}
		w.Run(time.Millisecond)
	}
	t.Error("the successor does not serve")
}
