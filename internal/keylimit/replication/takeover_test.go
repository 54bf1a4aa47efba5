package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// spend has a node admit the only unit of each of 200 new keys that it owns.
func spend(t *testing.T, w *keynet.World, n *keynet.Node) (requests []replication.Request) {
	t.Helper()
	for len(requests) < 200 {
		r := replication.Request{ID: w.NewID(), Cost: 1, Rule: unconserved(sliding(count.Rule{Limit: 1, Period: time.Minute}))}
		if n.Core.OwnerOf(r.ID) == n.Name {
			requests = append(requests, r)
		}
	}
	equal(t, "admitted by the first owner", admittedAsOwner(t, n, requests), len(requests))
	return requests
}

// admittedAsOwner sends a node the requests for the keys that it owns, and returns how many it admits.
func admittedAsOwner(t *testing.T, n *keynet.Node, requests []replication.Request) (passed int) {
	t.Helper()
	decided := 0
	n.With(func(core *replication.Core, now int64) {
		for _, r := range requests {
			if core.OwnerOf(r.ID) != n.Name {
				continue
			}
			v, ok := core.Take(now, &r)
			if ok {
				decided++
			}
			if v.OK {
				passed++
			}
		}
	})
	between(t, "requests that "+n.Name+" decided as the owner", decided, 1, len(requests))
	return passed
}

// overload keeps so many packets waiting on one link that the sender postpones its regular copies to all nodes.
func overload(w *keynet.World, from, to *keynet.Node) {
	repeat(w, 5*time.Millisecond, func() { from.Core.FillLink(to.Name, 250) })
}

// phases are offsets within the interval of copies.
var phases = []time.Duration{0, 30 * time.Millisecond, 60 * time.Millisecond}

// Both joiners have the first owner's handover, and wait for that of a distant node.
func TestTheFirstOfTwoJoiningNodesDoesNotAdmitTheFormerOwnersUnitsAgain(t *testing.T) {
	for _, phase := range phases {
		w := keynet.NewWorld(1, 4)
		w.Slots = testSlots
		owner, distant, first, second := w.Nodes[0], w.Nodes[1], w.Nodes[2], w.Nodes[3]
		owner.Start()
		distant.Start()
		w.Run(5*time.Second + phase)
		cutOff := map[*keynet.Node]bool{first: true, second: true}
		w.Delay = func(from, to *keynet.Node) time.Duration {
			if from == distant && cutOff[to] {
				return -1
			}
			return time.Millisecond
		}
		first.Start()
		second.Start()
		w.Run(500 * time.Millisecond)
		cutOff[first] = false
		var spent []replication.Request
		for range 100 {
			if first.Core.Stats().State == wire.Serving {
				break
			}
			spent = append(spent, spend(t, w, owner)...)
			w.Run(10 * time.Millisecond)
		}
		equal(t, "the other node's state", second.Core.Stats().State, wire.Joining)
		equal(t, "admitted again", admittedAsOwner(t, first, spent), 0)
	}
}

// The node that will own the keys in the end is still joining, so the replica owns them first.
func TestTheReplicaDoesNotAdmitALeavingNodesUnitsAgainWhileAnotherNodeJoins(t *testing.T) {
	for _, phase := range phases {
		w := threeMachines(1, 2)
		joining, leaving, replica := w.Nodes[0], w.Nodes[1], w.Nodes[2]
		fill(w, leaving)
		w.Delay = func(from, to *keynet.Node) time.Duration {
			if from == replica && to == joining {
				return -1
			}
			return 5 * time.Millisecond
		}
		joining.Start()
		w.Run(500*time.Millisecond + phase)
		overload(w, leaving, joining)
		leaving.Core.Leave()
		var spent []replication.Request
		for range 100 {
			if leaving.Core.Stats().State == wire.Guest {
				break
			}
			spent = append(spent, spend(t, w, leaving)...)
			w.Run(5 * time.Millisecond)
		}
		w.Run(6 * time.Millisecond)
		equal(t, "the other node's state", joining.Core.Stats().State, wire.Joining)
		equal(t, "admitted again", admittedAsOwner(t, replica, spent), 0)
	}
}

func TestASuccessorDoesNotAdmitTheUnitsFromJustBeforeALeaveAgain(t *testing.T) {
	for _, phase := range phases {
		w := threeMachines(0, 1, 2)
		leaving, successor := w.Nodes[1], w.Nodes[2]
		fill(w, leaving)
		w.Run(phase)
		overload(w, leaving, w.Nodes[0])
		spent := spend(t, w, leaving)
		leaving.Core.Leave()
		equal(t, "has left", reaches(w, leaving, wire.Guest, time.Second), true)
		w.Run(6 * time.Millisecond)
		equal(t, "admitted again", admittedAsOwner(t, successor, spent), 0)
	}
}

func TestAnOverloadedLinkToAThirdNodeNeitherHoldsUpAJoinNorLosesItsCharges(t *testing.T) {
	w := threeMachines(1, 2)
	setRoundTrip(w, 100*time.Millisecond)
	joining, owner, third := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	fill(w, owner)
	overload(w, owner, third)
	joining.Start()
	var spent []replication.Request
	for range 3 {
		w.Run(100 * time.Millisecond)
		spent = append(spent, spend(t, w, owner)...)
	}
	equal(t, "has joined", reaches(w, joining, wire.Serving, 2*time.Second), true)
	equal(t, "admitted again", admittedAsOwner(t, joining, spent), 0)
}

func TestACongestedLinkToTheReplicaOfOtherSlotsDoesNotHoldUpAJoin(t *testing.T) {
	w := threeMachines(1, 2)
	setRoundTrip(w, 100*time.Millisecond)
	joining, owner, third := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	fill(w, owner)
	spent := spend(t, w, owner)
	repeat(w, time.Millisecond, func() { owner.Core.FillLink(third.Name, 500) })
	joining.Start()
	equal(t, "has joined", reaches(w, joining, wire.Serving, 2*time.Second), true)
	equal(t, "admitted again", admittedAsOwner(t, joining, spent), 0)
}

// A copy of each charge would be several times what the link can carry.
func TestVeryBusyKeysDoNotHoldUpAJoinOrALeave(t *testing.T) {
	for name, running := range map[string][]int{"join": {1, 2}, "leave": {0, 1, 2}} {
		w := threeMachines(running...)
		setRoundTrip(w, 280*time.Millisecond)
		owner, moving, want := w.Nodes[1], w.Nodes[0], wire.Serving
		requests := fill(w, owner)[:20]
		repeat(w, 10*time.Millisecond, func() {
			owner.With(func(core *replication.Core, now int64) {
				for i := range 2000 {
					r := requests[i%len(requests)]
					r.Rule.Limit = 1e9
					core.Take(now, &r)
				}
			})
		})
		if name == "leave" {
			moving, want = owner, wire.Guest
			owner.Core.Leave()
		} else {
			moving.Start()
		}
		equal(t, "the "+name+" has ended", reaches(w, moving, want, 5*time.Second), true)
	}
}

// The last charges before a takeover need several round trips, and the link has no room for them for a while.
func TestAJoinWaitsForTheLastChargesWheneverItsLinkBecomesCongested(t *testing.T) {
	const roundTrip = 40 * time.Millisecond
	for trips := range time.Duration(10) {
		w := threeMachines(1, 2)
		setRoundTrip(w, roundTrip)
		joining, owner, third := w.Nodes[0], w.Nodes[1], w.Nodes[2]
		fill(w, owner)
		overload(w, owner, third)
		joining.Start()
		w.Run(3 * roundTrip)
		var spent []replication.Request
		for range 40 {
			spent = append(spent, spend(t, w, owner)...)
		}
		w.Run(trips * roundTrip)
		for end := w.Now + 15*roundTrip; w.Now < end && !reaches(w, joining, wire.Serving, 5*time.Millisecond); {
			owner.Core.FillLink(joining.Name, 500)
		}
		equal(t, "has joined", reaches(w, joining, wire.Serving, 2*time.Second), true)
		equal(t, "admitted again", admittedAsOwner(t, joining, spent), 0)
	}
}
