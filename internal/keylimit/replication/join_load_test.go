package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/sim/keynet"
)

func setRoundTrip(w *keynet.World, roundTrip time.Duration) {
	w.Delay = func(_, _ *keynet.Node) time.Duration { return roundTrip / 2 }
}

// repeat calls f now, and then at every interval.
func repeat(w *keynet.World, interval time.Duration, f func()) {
	f()
	w.After(interval, func() { repeat(w, interval, f) })
}

// reaches runs the cluster until a node is in a state, and reports whether that took less than the limit.
func reaches(w *keynet.World, n *keynet.Node, state wire.State, limit time.Duration) bool {
	for end := w.Now + limit; w.Now < end; w.Run(time.Millisecond) {
		if n.Core.Stats().State == state {
			return true
		}
	}
	return false
}

func ignore(replication.Verdict, bool) {}

// The responses to the frontend alone keep more packets in flight than a handover may have.
func TestABusyFrontendDoesNotHoldUpAJoinOrALeave(t *testing.T) {
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 280 * time.Millisecond} {
		for name, running := range map[string][]int{"join": {1, 2}, "leave": {0, 1, 2}} {
			t.Run(fmt.Sprint(name, " at ", roundTrip), func(t *testing.T) {
				w := threeMachines(running...)
				setRoundTrip(w, roundTrip)
				frontend, owner := w.Nodes[0], w.Nodes[1]
				requests := fill(w, owner)
				if name == "join" {
					frontend.Start()
				}
				sent := 0
				repeat(w, 2*time.Millisecond, func() {
					frontend.Request(requests[sent%len(requests)], ignore)
					sent++
				})
				moving, want := frontend, wire.Serving
				if name == "leave" {
					w.Run(time.Second)
					owner.Core.Leave()
					moving, want = owner, wire.Guest
				}
				equal(t, "ended within 15 round trips", reaches(w, moving, want, 15*roundTrip), true)
			})
		}
	}
}
