package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// All joiners have the first owner's handover, and wait for that of a distant node.
func TestTheFirstOfFourJoiningNodesDoesNotAdmitSpentKeysAgain(t *testing.T) {
	w := keynet.NewWorld(1, 6)
	w.Slots = testSlots
	owner, distant, first, joiners := w.Nodes[0], w.Nodes[1], w.Nodes[2], w.Nodes[2:]
	owner.Start()
	distant.Start()
	w.Run(5 * time.Second)
	before := spend(t, w, owner)
	cutOff := map[*keynet.Node]bool{}
	w.Delay = func(from, to *keynet.Node) time.Duration {
		if from == distant && cutOff[to] {
			return -1
		}
		return 5 * time.Millisecond
	}
	for _, n := range joiners {
		cutOff[n] = true
	}
	// The owner hears of the first node last, so that it never ranks that node without the others.
	for _, n := range joiners[1:] {
		n.Start()
	}
	w.Run(50 * time.Millisecond)
	first.Start()
	w.Run(450 * time.Millisecond)
	cutOff[first] = false
	var during []replication.Request
	for range 100 {
		during = append(during, spend(t, w, owner)...)
		if reaches(w, first, wire.Serving, 10*time.Millisecond) {
			break
		}
	}
	equal(t, "another node's state", joiners[1].Core.Stats().State, wire.Joining)
	equal(t, "admitted again of the keys from before the joins", admittedAsOwner(t, first, before), 0)
	equal(t, "admitted again of the later keys", admittedAsOwner(t, first, during), 0)
}

// The last node is far from the one that stays, so it owns keys of the others until it has left too.
func TestTheLastOfFourLeavingNodesDoesNotAdmitSpentKeysAgain(t *testing.T) {
	w := keynet.NewWorld(1, 5)
	w.Slots = testSlots
	staying, last, leavers := w.Nodes[0], w.Nodes[1], w.Nodes[1:]
	w.Delay = func(from, to *keynet.Node) time.Duration {
		if from == last && to == staying {
			return 100 * time.Millisecond
		}
		return 5 * time.Millisecond
	}
	for _, n := range w.Nodes {
		n.Start()
	}
	w.Run(5 * time.Second)
	var spent []replication.Request
	for _, n := range leavers {
		fill(w, n)
		spent = append(spent, spend(t, w, n)...)
	}
	w.Run(time.Second)
	for _, n := range leavers {
		n.Core.Leave()
	}
	again, outlasted := 0, false
	for end := w.Now + 2*time.Second; w.Now < end && last.Core.Stats().State != wire.Guest; w.Run(2 * time.Millisecond) {
		again += admittedAsOwner(t, last, spent)
		outlasted = leavers[1].Core.Stats().State == wire.Guest
	}
	equal(t, "another node has left earlier", outlasted, true)
	equal(t, "the last node's state", last.Core.Stats().State, wire.Guest)
	equal(t, "admitted again", again, 0)
}
