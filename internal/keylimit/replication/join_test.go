package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// threeMachines returns a cluster of which only the given nodes have been running for a while.
func threeMachines(running ...int) *keynet.World {
	w := keynet.NewWorld(1, 3)
	w.Slots = testSlots
	w.Tuning.Wait = time.Second // so that nothing is admitted optimistically
	w.Delay = func(_, _ *keynet.Node) time.Duration { return 5 * time.Millisecond }
	for _, i := range running {
		w.Nodes[i].Start()
	}
	w.Run(5 * time.Second)
	return w
}

// checkClients starts a client with a key of its own at every millisecond. Each sends one request at a
// time, to the given nodes in order, and must get exactly its limit.
func checkClients(t *testing.T, w *keynet.World, clients, limit int, route ...*keynet.Node) {
	t.Helper()
	passed := make([]int, clients)
	for client := range passed {
		request := replication.Request{ID: w.NewID(), Cost: 1, Rule: count.Rule{Limit: int64(limit), Period: time.Hour}}
		var send func(step int)
		send = func(step int) {
			route[step].Request(request, func(v replication.Verdict, _ bool) {
				if v.OK {
					passed[client]++
				}
				if step+1 < len(route) {
					w.After(0, func() { send(step + 1) })
				}
			})
		}
		w.After(time.Duration(client)*time.Millisecond, func() { send(0) })
	}
	w.Run(5 * time.Second)
	for client, got := range passed {
		if got != limit {
			t.Errorf("the client that began after %d ms had %d requests admitted, want %d", client, got, limit)
		}
	}
}

func TestAJoiningNodeDoesNotAdmitTheFormerOwnersUnitsAgain(t *testing.T) {
	w := threeMachines(1, 2)
	joining := w.Nodes[0]
	joining.Start()
	checkClients(t, w, 500, 2, joining, joining, joining, joining, joining, joining)
}

// The first requests go to the leaving node, whose fast path counts the second without copying it at once.
func TestTheSuccessorOfALeavingNodeDoesNotAdmitItsUnitsAgain(t *testing.T) {
	for phase := time.Duration(0); phase < 100*time.Millisecond; phase += 30 * time.Millisecond { // of the interval of copies
		w := threeMachines(0, 1, 2)
		leaving, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
		w.Run(phase)
		w.After(100*time.Millisecond, func() { leaving.Stop(false) })
		checkClients(t, w, 200, 3, leaving, leaving, b, c, b, c)
	}
}

// fill has a node count many of its own keys, so that their handover takes several round trips.
func fill(w *keynet.World, n *keynet.Node) (requests []replication.Request) {
	for len(requests) < 4000 {
		r := replication.Request{ID: w.NewID(), Cost: 1, Rule: sliding(hourly(1000))}
		if n.Core.OwnerOf(r.ID) == n.Name {
			n.Request(r, func(replication.Verdict, bool) {})
			requests = append(requests, r)
		}
	}
	w.Run(time.Second)
	return requests
}

func TestBusyKeysDoNotHoldUpAJoinOrALeave(t *testing.T) {
	for name, running := range map[string][]int{"join": {1, 2}, "leave": {0, 1, 2}} {
		w := threeMachines(running...)
		w.Delay = func(_, _ *keynet.Node) time.Duration { return 50 * time.Millisecond }
		busy, moving, want := w.Nodes[1], w.Nodes[0], wire.Serving
		requests := fill(w, busy)
		if name == "leave" {
			moving, want = busy, wire.Guest
			busy.Core.Leave()
		} else {
			moving.Start()
		}
		for i := range 1500 {
			busy.Request(requests[i], func(replication.Verdict, bool) {})
			w.Run(time.Millisecond)
		}
		equal(t, "the state 1.5 s after the beginning of a "+name, moving.Core.Stats().State, want)
	}
}
