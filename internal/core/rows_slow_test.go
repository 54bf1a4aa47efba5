//go:build slow

package core

import (
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

func TestALargeClusterSavesBandwidthWithPerPeerCopies(t *testing.T) {
	t.Parallel()
	const nodes = 65
	p := newTestNetwork(t, documentWith(nodes, 1))
	p.ticks(3)
	if n := p.boxes[0].kinds[wire.KindCopy]; n > 0 {
		t.Errorf("%d copies while all peers are young", n)
	}
	p.ticks(32)
	p.clear()
	p.demand(5, 0, 2000)
	p.ticks(2 * fullEvery)
	copies, rows := 0, 0
	for _, b := range p.boxes {
		copies += b.kinds[wire.KindCopy]
		rows += b.kinds[wire.KindRow]
		if len(b.drops) > 0 {
			t.Errorf("%s dropped %v", b.name(), b.drops)
		}
	}
	if want := 2 * nodes * (nodes - 1); rows != want {
		t.Errorf("%d full rows, want %d: two to everybody", rows, want)
	}
	if maxRate := 2 * (fullEvery - 1) * nodes * (nodes - 1) * 6 / 10; copies == 0 || copies > maxRate {
		t.Errorf("%d copies, want at most %d", copies, maxRate)
	}
	var in allocator.Rate
	for i := range nodes {
		if !p.boxes[i].core.Ledger().Live(p.now+1, ledger.NodeID(5)) {
			t.Errorf("node 5 is not live at node %d", i)
		}
		in += p.boxes[5].core.Ledger().Borrowed(p.now+1, 0, ledger.NodeID(i))
	}
	if in < 1900*allocator.Unit {
		t.Errorf("the busy node borrows %d of 2000 by way of copies", in/allocator.Unit)
	}
	for i := range nodes {
		if i > 0 && !p.boxes[0].core.Agrees(p.now, ledger.NodeID(i)) {
			t.Fatalf("node %d is not seen to agree", i)
		}
	}
}

func TestANodeWithoutPersistedStateIsConfirmedInALargeCluster(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(65, 1))
	p.ticks(40)
	if p.boxes[0].kinds[wire.KindCopy] == 0 {
		t.Fatal("no copies: the test setup is ineffective")
	}
	reborn := p.boxes[9]
	reborn.start(1<<40, false)
	p.ticks(22) // long enough for the quarantine and a few rows in each direction
	if s := reborn.core.Ledger().Standing(); !s.Proved || s.Quarantine {
		t.Errorf("standing %+v", s)
	}
	if reborn.core.Ledger().Active() != reborn.core.Epoch().ID {
		t.Error("its base is not in force again")
	}
}
