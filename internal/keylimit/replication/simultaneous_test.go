package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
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
		n.Start()
	}
	w.Run(500 * time.Millisecond)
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

func TestANodeKeepsTheCountsThatItMayOwnDuringALongJoinOfSeveralNodes(t *testing.T) {
	n := newNode(t, "a", "b", "c", "d", "e")
	owner := n.connect("b", func(p *peer) { p.hello.HandedOver = false })
	for _, name := range n.members[2:] {
		n.connect(name, func(p *peer) { p.hello.State = wire.Joining })
	}
	n.run(time.Second)
	var keys []key
	for slot := range testSlots {
		k := key{table.First(slot) | 1, hourly(10)}
		owner.send(plainCopy(k.shard(ownersTag, 3)))
		keys = append(keys, k)
	}
	n.run(80 * time.Second) // every slot is swept
	equal(t, "the state during the handover", n.Stats().State, wire.Joining)
	owner.hello.HandedOver = true
	owner.announce()
	equal(t, "the state after it", n.Stats().State, wire.Serving)
	for _, k := range keys {
		if n.OwnerOf(k.costing(0).ID) == "a" {
			equal(t, "used", n.used(k), 3)
		}
	}
}
