package core

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

func (b *testNode) rowsSent() int { return b.kinds[wire.KindRow] + b.kinds[wire.KindCopy] }

func (p *testNetwork) expectAllLive() {
	p.t.Helper()
	for i, b := range p.boxes {
		for j := range p.boxes {
			if !b.core.Ledger().Live(p.now+1, ledger.NodeID(j)) {
				p.t.Fatalf("node %d does not see node %d live", i, j)
			}
		}
	}
}

func TestAnIdleNodeSendsEachPeerAsManyRowsInALargeClusterAsInASmallOne(t *testing.T) {
	t.Parallel()
	const rounds = 4
	for _, nodes := range []int{6, 66} {
		p := newTestNetwork(t, documentWith(nodes, 1))
		p.ticks(40)
		p.clear()
		for range rounds * quietEvery {
			p.ticks(1)
			p.expectAllLive()
		}
		b := p.boxes[0]
		if got, want := b.rowsSent(), rounds*(nodes-1); got != want {
			t.Errorf("%d nodes: %d rows, want %d", nodes, got, want)
		}
		if full := b.kinds[wire.KindRow]; nodes > 64 && full != b.kinds[wire.KindCopy] {
			t.Errorf("%d full rows and %d copies, want every second one full", full, b.kinds[wire.KindCopy])
		}
		if !b.core.Agrees(p.now, 1) {
			t.Errorf("%d nodes: the first two do not agree", nodes)
		}
	}
}

func TestAnIdleNodesRowsAreRelayedOnlyWhileSomeAreLost(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(4, 1))
	relayed := func(ticks int) (rows [4]int) {
		for _, b := range p.boxes {
			b.relayed = 0
		}
		p.ticks(ticks)
		for i, b := range p.boxes {
			rows[i] = b.relayed
		}
		return rows
	}
	p.ticks(40)
	if got := relayed(30); got != [4]int{} {
		t.Fatalf("relayed rows of a healthy cluster: %v", got)
	}
	p.lost = func(from, to int, _ wire.Kind) bool { return from == 1 && to == 2 }
	if got := relayed(2 * quietEvery); got[1] == 0 || got[2] == 0 || got[0]+got[3] > 0 {
		t.Errorf("relayed rows after a cut from node 1 to node 2: %v, want some of these two alone", got)
	}
	p.lost = nil
	p.ticks(60)
	if got := relayed(30); got != [4]int{} {
		t.Errorf("relayed rows after the link has healed: %v", got)
	}
}

func TestAReturningPeerIsAnsweredAtOnceAndAloneUntilItAcknowledges(t *testing.T) {
	t.Parallel()
	p, away := returning(t, 1)
	b := p.boxes[0]
	between := p.now + testTick.Nanoseconds()/2
	b.core.pass(between, uint64(between/1e6), false)
	if len(b.sent) != 1 || b.sent[0].to != away {
		t.Fatalf("%d packets before the next tick, want one to the peer that has returned", len(b.sent))
	}
	rowsToPeer := func() (rows int) {
		p.deliver()
		lost := p.lost
		p.lost = func(from, to int, kind wire.Kind) bool {
			if from == 0 && to == away {
				rows++
			}
			return lost != nil && lost(from, to, kind)
		}
		p.ticks(2 * quietEvery)
		p.lost = lost
		return rows
	}
	if got := rowsToPeer(); got != 2*quietEvery {
		t.Errorf("%d rows in %d ticks while they are lost, want one at each", got, 2*quietEvery)
	}
	p.lost = nil
	p.ticks(3)
	p.expectAllLive()
	if got := rowsToPeer(); got > 3 {
		t.Errorf("%d rows in %d ticks after it has acknowledged one", got, 2*quietEvery)
	}
}

// returning returns a cluster whose last node has just been heard again, and gets no rows.
func returning(t *testing.T, budgets int) (p *testNetwork, away int) {
	away = 3
	p = newTestNetwork(t, documentWith(4, budgets))
	p.lost = func(from, to int, _ wire.Kind) bool { return from == away || to == away }
	p.ticks(60)
	p.lost = func(_, to int, kind wire.Kind) bool {
		return to == away && (kind == wire.KindRow || kind == wire.KindDelta)
	}
	for range 4 * quietEvery {
		p.ticks(1)
		if p.boxes[0].core.Ledger().PeerRow(ledger.NodeID(away)) != nil {
			return p, away
		}
	}
	t.Fatal("the node is not heard")
	return nil, 0
}

func TestAReplyThatIsNotAcknowledgedIsRelayed(t *testing.T) {
	t.Parallel()
	p, _ := returning(t, 1)
	b := p.boxes[0]
	for range 2 * quietEvery { // whichever row was last relayed
		b.core.rows.NoteReturn(p.now, 3)
		b.relayed = 0
		p.ticks(quietEvery + 1)
		if b.relayed == 0 {
			t.Fatalf("no row was relayed in %d ticks", quietEvery+1)
		}
	}
}

func TestAReplyThatIsADeltaGoesToAllPeers(t *testing.T) {
	t.Parallel()
	p, _ := returning(t, 300)
	b, between := p.boxes[0], p.now+testTick.Nanoseconds()*9/10
	p.clear()
	b.core.pass(between, uint64(between/1e6), false)
	if got := b.kinds[wire.KindDelta]; got != len(p.boxes)-1 {
		t.Errorf("%d deltas, want one to each peer, whose next delta may build on it", got)
	}
}

func TestAReplyIsDueOnlyOnce(t *testing.T) {
	t.Parallel()
	p, _ := returning(t, 1)
	b := p.boxes[0]
	b.full = true
	b.core.publish(p.now, uint64(p.now/1e6), true)
	if b.core.rows.ReplyIsDue() {
		t.Error("a reply is still due after an attempt to send it")
	}
}

func TestARoutineRowIsActedOnBeforeTheNextTickOnlyIfItConcernsTheNode(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(3, 1))
	p.ticks(40)
	c := p.boxes[0].core
	c.Turn(p.now+1, uint64(p.now/1e6), false)
	p.ticks(quietEvery)
	if c.concerned {
		t.Error("the rows of idle peers need a pass")
	}
	p.jump(0, 0, 2000)
	p.ticks(2)
	if !c.concerned {
		t.Error("a loan to this node waits for the next tick")
	}
}

func TestTheFullRowsOfALargeClusterAreRelayedOnlyWhileSomeAreLost(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(66, 1))
	p.jump(0, 0, 2000)
	p.ticks(40)
	b := p.boxes[0]
	b.relayed = 0
	p.clear()
	p.ticks(fullEvery)
	if b.relayed != 0 || b.kinds[wire.KindRow] != 65 {
		t.Errorf("%d rows relayed and %d full ones sent, want none and one to each peer", b.relayed, b.kinds[wire.KindRow])
	}
	p.lost = func(from, to int, _ wire.Kind) bool { return from == 0 && to == 1 }
	p.ticks(fullEvery - 1)
	if b.relayed == 0 {
		t.Error("no row is relayed around a broken link before the peer is lost")
	}
}

func TestARowThatEndsALoanIsActedOnBeforeTheNextTick(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(2, 1))
	p.ticks(40)
	p.jump(0, 0, 1e6)
	p.ticks(4)
	borrower, lender := p.boxes[0].core, p.boxes[1].core
	wall := uint64(p.now / 1e6)
	// A reading of the meters would replace the test's demand.
	borrower.timing.sampleDue, borrower.timing.tickDue = p.now+testTick.Nanoseconds(), p.now+testTick.Nanoseconds()
	borrower.Turn(p.now+1, wall, true)
	if !borrower.Ledger().Dealing(1) {
		t.Fatal("nothing is lent: the test setup is ineffective")
	}
	p.boxes[0].sent = nil
	p.jump(1, 0, 1e6)
	lender.pass(p.now+1, wall, true)
	p.deliver()
	if borrower.Ledger().Dealing(1) {
		t.Fatal("the loan has not ended: the test setup is ineffective")
	}
	before := borrower.Budgets()[0].Total[0]
	borrower.Turn(p.now+2, wall, false)
	if after := borrower.Budgets()[0].Total[0]; after >= before {
		t.Errorf("the target is %d after the row, and was %d", after, before)
	}
}
