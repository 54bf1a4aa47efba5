package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestALeaveDoesNotWaitForASilentPeerToAcknowledgeTheLatestCharges(t *testing.T) {
	n := settled(t, []string{"a", "b"})
	n.peer("b").silence()
	for range 600 { // more than are copied in one turn
		n.Take(n.now, n.key("a", "b", sliding(hourly(10))).costing(1))
	}
	n.Leave()
	n.run(500 * time.Millisecond)
	equal(t, "live nodes", n.Stats().Live, 2)
	equal(t, "the state", n.Stats().State, wire.Guest)
}

// The joining node is silent while the node reassigns its slots, because a third node begins to leave.
func TestAJoiningNodeThatWasSilentMustAcknowledgeTheCopiesInFlight(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "a", sliding(hourly(10)))
	b.become(wire.Joining)
	n.run(heartbeat)
	equal(t, "handed over at first", b.heard.HandedOver, true)
	b.withholdsAcks, b.mute = true, true
	n.request(k, 1)
	n.run(untilSilent + 100*time.Millisecond)
	c.become(wire.Leaving)
	n.run(heartbeat)
	equal(t, "handed over without an acknowledgement", b.heard.HandedOver, false)
	b.mute = false
	b.drain()
	n.run(heartbeat)
	equal(t, "handed over", b.heard.HandedOver, true)
}
