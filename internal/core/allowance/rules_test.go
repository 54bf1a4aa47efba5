package allowance

import (
	"errors"
	"testing"

	"github.com/subak-io/subak/internal/base/calendar"
)

// spendAll lets all nodes spend as much as they can, and checks that the allowance is neither
// exceeded nor wasted. chaos/mutants parses the failure message.
func (l *testCluster) spendAll(t *testing.T) {
	t.Helper()
	l.rounds(200, l.nodes, len(l.nodes))
	if l.spent > l.amount {
		t.Fatalf(`checker "allowance" objects at a peak of %d ppm: spent %d of %d`, l.spent*1e6/l.amount, l.spent, l.amount)
	}
	if l.spent < l.amount/2 {
		t.Errorf("only %d of %d were spent, which proves little", l.spent, l.amount)
	}
}

// dropParts discards all rows that are queued for delivery.
func (l *testCluster) dropParts() {
	for _, m := range l.nodes {
		clear(m.inbox)
	}
}

func TestRuleAmountRisesLast_AnAbandonedRiseAdmitsNothing(t *testing.T) {
	l := newTestCluster(1, 3, 1000)
	l.rounds(10, l.nodes, 0)
	l.amount = 30_000
	for _, m := range l.nodes {
		m.pending = true
		l.configure(m)
	}
	l.amount = 1000
	l.spendAll(t)
}

func TestRuleCountOnce_OneNameInTwoLineagesCountsTwice(t *testing.T) {
	heir := newTestCluster(1, 3, 5000)
	heir.syncs = true
	for seed := range uint64(2) {
		l := newTestCluster(2+seed, 3, heir.amount)
		l.rounds(30, l.nodes, 1)
		heir.spent += l.spent
		for _, counts := range l.retire() {
			heir.nodes[0].Inherit(counts)
		}
	}
	heir.spendAll(t)
	if heir.spent != heir.amount {
		t.Errorf("spent %d of %d", heir.spent, heir.amount)
	}
}

func TestRuleCompactionAgreed_ACutOffNodeFoldsNothing(t *testing.T) {
	l := newTestCluster(1, 3, 3000)
	l.syncs = true
	l.rounds(30, l.nodes[:2], 1)
	alone := l.nodes[2]
	for i := range uint64(foldFrom) {
		alone.mergeClaims(alone.open[0], []Claim{{Node: 100 + i, Version: 1, Units: 1}})
		l.spent++
	}
	l.syncs = false
	l.rounds(150, l.nodes[2:], 0)
	l.syncs = true
	l.spendAll(t)
	if alone.open[0].claimOf(foldID).Units != foldFrom {
		t.Errorf("the departed were not folded in the end: %v", alone.open[0].Claims)
	}
}

func TestRuleVoteNamesIncarnations_AnOldSyncIsNoVoteForANodeThatLostItsState(t *testing.T) {
	l := newTestCluster(1, 2, 3000)
	m, other := l.nodes[0], l.nodes[1]
	row, syncMsg := other.AppendPart(0, nil), other.syncFor(&peer{name: m.name, inc: m.inc})
	l.rounds(30, l.nodes, 1)
	m.disk = nil
	l.start(m)
	m.Read(l.now, other.name, other.inc, false, row)
	m.ReadSync(l.now, other.name, syncMsg)
	l.spendAll(t)
}

func TestRuleInvalidateFileFirst_ANodeThatCannotSetAsideStopsAtItsMark(t *testing.T) {
	l := newTestCluster(1, 3, 30_000)
	l.rounds(10, l.nodes, 0)
	l.dropParts()
	m := l.nodes[0]
	m.diskFull, m.cfg.SetAside = true, func() error { return errors.New("read-only") }
	l.rounds(30, l.nodes[:1], 1)
	disk := m.Disk()
	m.diskFull = false
	l.start(m)
	l.spendAll(t)
	if disk != Blocking {
		t.Errorf("the disk was in state %d", disk)
	}
}

func TestRuleInvalidateFileFirst_ANodeWithoutPeersStopsAtItsMark(t *testing.T) {
	l := newTestCluster(1, 1, 5000)
	l.rounds(10, l.nodes, 0)
	m := l.nodes[0]
	m.diskFull, m.cfg.SetAside = true, func() error { m.disk.Outdated = true; return nil }
	l.rounds(80, l.nodes, 1)
	m.diskFull = false
	l.start(m)
	l.spendAll(t)
}

// leaveOne lets two of three nodes serve while the third is partitioned, removes the two as soon as
// they may leave, and lets the third spend the rest.
func (l *testCluster) leaveOne(t *testing.T) {
	t.Helper()
	two := l.nodes[:2]
	l.rounds(30, two, 2)
	for _, m := range two {
		m.Withdraw()
	}
	l.rounds(10, two, 0)
	l.dropParts()
	for i := 0; !two[0].MayBeRemoved() || !two[1].MayBeRemoved(); i++ {
		l.rounds(1, l.nodes, 0)
		if i == 50 {
			t.Fatal("the two may never go")
		}
	}
	l.nodes, l.roster = l.nodes[2:], l.roster[2:]
	l.configure(l.nodes[0])
	l.spendAll(t)
}

func TestRuleTablesBeforeRemoval_AMajorityWaitsForTheOneWhoStays(t *testing.T) {
	newTestCluster(1, 3, 5000).leaveOne(t)
}

func TestRuleTablesBeforeRemoval_NoClaimRisesUnknownToTheOneWhoStays(t *testing.T) {
	l := newTestCluster(1, 3, 5000)
	for _, m := range l.nodes[:2] {
		m.auto = true
		m.Withdraw()
	}
	l.rounds(10, l.nodes, 0)
	l.leaveOne(t)
}

func TestACorrectionGivesNoReserveAwayASecondTime(t *testing.T) {
	l := newTestCluster(1, 3, 10_000)
	l.rounds(20, l.nodes, 1)
	m := l.nodes[0]
	l.start(m) // the restart loses the report of how much the third node has spent
	l.rounds(10, l.nodes[:2], 0)
	if _, err := m.Correct(l.now, "b", calendar.Month, l.spent); !errors.Is(err, ErrUnreported) {
		t.Errorf("got %v, want %v", err, ErrUnreported)
	}
	l.rounds(10, l.nodes, 0)
	if _, err := m.Correct(l.now, "b", calendar.Month, 100); err != nil {
		t.Error(err)
	}
	l.spent = 100
	l.spendAll(t)
	if l.spent != l.amount {
		t.Errorf("spent %d of %d", l.spent, l.amount)
	}
}
