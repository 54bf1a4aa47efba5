package core

import (
	"encoding/binary"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/epoch"
)

const calmNodes = 4 // each has a base of 250/s in each of two classes

// calmNetwork returns a cluster in which node 0 has a small demand, and so borrows headroom.
func calmNetwork(t *testing.T, takeoverPPM *allocator.PPM) *testNetwork {
	t.Helper()
	p := newTestNetwork(t, func() *epoch.Document {
		d := documentWith(calmNodes, 1)()
		d.Budgets[0].TakeoverPPM = takeoverPPM
		return d
	})
	p.demand(0, 0, 100)
	p.ticks(60)
	if p.boxes[0].core.Ledger().HeldFrom(1) == 0 {
		t.Fatal("the node has borrowed no headroom")
	}
	return p
}

// rowsToEachPeer runs the ticks, and returns how many rows a node sends to each of its peers.
func (p *testNetwork) rowsToEachPeer(node, ticks int) int {
	p.clear()
	p.ticks(ticks)
	return p.boxes[node].kinds[wire.KindRow] / (len(p.boxes) - 1)
}

func TestACalmClusterKeepsItsLoansWithEveryThirdRow(t *testing.T) {
	t.Parallel()
	for _, takeover := range []*allocator.PPM{nil, new(allocator.PPM(0))} {
		p := calmNetwork(t, takeover)
		led, rows := p.boxes[0].core.Ledger(), 0
		loan := led.Borrowed(p.now, 0, 1)
		for range 30 {
			rows += p.rowsToEachPeer(1, 1)
			if got := led.Borrowed(p.now+int64(testTick), 0, 1); got != loan || got == 0 {
				t.Fatalf("the loan is %v at the next tick, want %v", got, loan)
			}
		}
		if rows != 10 {
			t.Errorf("%d rows in 30 ticks, want 10", rows)
		}
	}
}

func TestEveryRowIsSentWhileRequestsMayDependOnIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		takeover *allocator.PPM
		disturb  func(*testNetwork)
		after    int // ticks
	}{
		"a peer demands half of its base": {nil, func(p *testNetwork) { p.demand(2, 0, 125) }, 1},
		"a base depends on votes":         {new(allocator.PPM(500_000)), func(*testNetwork) {}, 0},
		"a path is lossy":                 {nil, func(p *testNetwork) { p.lossy = true }, 0},
		"an extension field keeps changing": {nil, func(p *testNetwork) {
			p.boxes[1].core.Attach(ledger.TagTrial, func(now int64, dst []byte) []byte { return binary.AppendVarint(dst, now) })
		}, 3},
		"a change is pending": {nil, func(p *testNetwork) {
			p.lost = func(_, to int, kind wire.Kind) bool { return to == 3 && kind == wire.KindEpoch }
			p.boxes[0].changeBurst()
		}, 3},
		// Only the rows of a node that is not calm are relayed. They must begin before the peer counts as down.
		"its rows do not reach a peer": {nil, func(p *testNetwork) { p.lost = func(from, to int, _ wire.Kind) bool { return from == 1 && to == 2 } }, 10},
		"a peer's rows do not arrive":  {nil, func(p *testNetwork) { p.lost = func(from, to int, _ wire.Kind) bool { return from == 2 && to == 1 } }, 10},
	} {
		p := calmNetwork(t, c.takeover)
		c.disturb(p)
		p.ticks(c.after)
		if got := p.rowsToEachPeer(1, 6); got != 6 {
			t.Errorf("%s: %d rows in 6 ticks, want 6", name, got)
		}
	}
}
