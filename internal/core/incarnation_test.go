package core

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// A node restarts without persisted state and with its clock set back, so its incarnation number is
// too low. Peers then report several of its earlier incarnations in turn, each higher than the
// current one (timed adversary, seed 1110). One of those may itself have jumped above an earlier
// one (seeds 1224, 1695). The node must not mistake them for another running process.
func TestEarlierIncarnationsAreNotMistakenForADuplicateNode(t *testing.T) {
	t.Parallel()
	const step = time.Hour // how far a new incarnation starts above the one that was seen
	for _, c := range []struct {
		name     string
		above    []time.Duration // how far each earlier incarnation is above the node's first one
		restarts int
	}{
		{"below the next incarnation", []time.Duration{time.Minute, 20 * time.Minute}, 1},
		{"a little above the next incarnation", []time.Duration{time.Minute, time.Minute + step + 5*time.Minute}, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newTestNetwork(t, documentWith(5, 1))
			p.ticks(3)
			h := p.boxes[0]
			first := h.core.Ledger().HighestOwn()
			for _, above := range c.above {
				former := *p.boxes[1].core.Ledger().PeerRow(h.core.node.ID) // replayed as a row of that earlier incarnation
				former.Inc = first + uint64(above/time.Millisecond)<<ledger.IncarnationRandomBits
				former.Seq++
				if got := h.core.Ledger().Merge(p.now, &former); got == ledger.OwnNameHigher {
					h.core.overtaken(p.now)
				}
			}
			if h.core.Duplicate().Yielded {
				t.Error("yielded to incarnations that have ended")
			}
			if got := h.drops["own-name-higher"]; got != c.restarts {
				t.Errorf("started a new incarnation %d times, want %d", got, c.restarts)
			}
		})
	}
}
