package allowance

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

func (l *testCluster) wall() time.Time { return time.Unix(1_800_000_000, l.now) }

func (l *testCluster) snapshot() (chunks [][]byte) {
	for _, m := range l.nodes {
		chunks = append(chunks, m.Facts(l.now, l.wall())...)
	}
	return chunks
}

func (l *testCluster) restoreSnapshot(t *testing.T, chunks [][]byte) {
	t.Helper()
	for _, chunk := range chunks {
		for _, m := range l.nodes {
			if _, err := m.MergeFacts(l.wall(), chunk); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// foundAgain returns a newly bootstrapped cluster with the same names and lineage, but without any
// state.
func (l *testCluster) foundAgain() *testCluster {
	next := newTestCluster(l.root>>32&0xffff, len(l.nodes), l.amount)
	next.now, next.syncs = l.now+int64(time.Minute), true
	return next
}

func busyCluster(amount int64) *testCluster {
	l := newTestCluster(1, 3, amount)
	l.syncs = true
	l.rounds(20, l.nodes, 2)
	return l
}

func TestRuleRestoreByOrigin_AClusterThatIsFoundedAgainAddsTheSnapshotOnce(t *testing.T) {
	lost := busyCluster(10_000)
	early := lost.snapshot()
	lost.rounds(10, lost.nodes, 3)
	late := lost.snapshot()

	l := lost.foundAgain()
	l.rounds(20, l.nodes, 1)
	for _, chunks := range [][][]byte{late, early, late} {
		l.restoreSnapshot(t, chunks)
		l.rounds(10, l.nodes, 1)
	}
	l.spent += lost.spent

	// The second cluster's snapshot includes the counts of both clusters, so the first cluster's
	// snapshot adds nothing.
	third := l.foundAgain()
	third.rounds(10, third.nodes, 0)
	third.restoreSnapshot(t, slices.Concat(l.snapshot(), late))
	third.spent = l.spent
	for _, l := range []*testCluster{l, third} {
		l.spendAll(t)
		if l.spent != l.amount {
			t.Errorf("spent %d of %d", l.spent, l.amount)
		}
	}
}

func TestARestoreIntoTheClusterThatMadeTheSnapshotChangesNothing(t *testing.T) {
	for name, since := range map[string]func(*testCluster){
		"nothing has happened": func(*testCluster) {},
		"it has spent more":    func(l *testCluster) { l.rounds(10, l.nodes, 3) },
		"a node has lost its disk": func(l *testCluster) {
			l.nodes[0].disk = nil
			l.start(l.nodes[0])
			l.rounds(20, l.nodes, 1)
		},
		"the calendar has changed": func(l *testCluster) {
			for _, m := range l.nodes {
				m.calendar, _ = calendar.SpecOf("Asia/Tokyo", 1).Load()
				l.configure(m)
			}
			l.rounds(20, l.nodes, 1)
		},
	} {
		l := busyCluster(100_000)
		chunks := l.snapshot()
		since(l)
		before := l.nodes[0].Counts()
		l.restoreSnapshot(t, chunks)
		if len(chunks) != 3 || !bytes.Equal(l.nodes[0].Counts(), before) {
			t.Errorf("%s: %d chunks have changed the counts", name, len(chunks))
		}
	}
}

func TestARestoreAddsNothingToALineageThatHasInheritedTheCounts(t *testing.T) {
	for _, auto := range []bool{false, true} {
		former := newTestCluster(1, 3, 10_000)
		for _, m := range former.nodes {
			m.auto = auto
		}
		former.rounds(20, former.nodes, 2)
		chunks, l := former.snapshot(), newTestCluster(2, 3, former.amount)
		for _, counts := range former.retire() {
			l.nodes[0].Inherit(counts)
		}
		l.syncs, l.spent = true, former.spent
		l.rounds(20, l.nodes, 0)
		l.restoreSnapshot(t, chunks)
		l.spendAll(t)
		if l.spent != l.amount {
			t.Errorf("auto %v: spent %d of %d", auto, l.spent, l.amount)
		}
	}
}

func TestASnapshotCountsTheEntireClaimOfAnUnreachableMember(t *testing.T) {
	lost := busyCluster(10_000)
	lost.rounds(30, lost.nodes[:2], 0)
	chunks := lost.nodes[0].Facts(lost.now, lost.wall())
	lost.rounds(100, lost.nodes[2:], 1)

	l := lost.foundAgain()
	l.rounds(10, l.nodes, 0)
	l.restoreSnapshot(t, chunks)
	l.spent = lost.spent
	l.spendAll(t)
}

func TestFactsAreRefusedUntilTheNodeKnowsItsClustersTables(t *testing.T) {
	l := busyCluster(10_000)
	chunk, m := l.snapshot()[1], l.nodes[0]
	// The output of Counts is rejected too, because its claims would allow nodes to spend.
	for _, bad := range [][]byte{chunk[:len(chunk)-1], m.Counts()} {
		if _, err := m.MergeFacts(l.wall(), bad); !errors.Is(err, ErrNotFacts) {
			t.Errorf("got %v, want %v", err, ErrNotFacts)
		}
	}
	m.disk = nil
	l.start(m)
	if _, err := m.MergeFacts(l.wall(), chunk); !errors.Is(err, ErrUnsynced) {
		t.Errorf("got %v, want %v", err, ErrUnsynced)
	}
}

func TestFactsWaitForAnAllowanceThatIsAddedLater(t *testing.T) {
	lost := busyCluster(10_000)
	l := lost.foundAgain()
	for _, m := range l.nodes {
		m.Configure(nil, Roster{Names: l.roster})
		for _, chunk := range lost.snapshot() {
			if unused, err := m.MergeFacts(l.wall(), chunk); err != nil || len(unused) != 1 || unused[0].Budget != "b" {
				t.Fatalf("got %+v, %v; want the budget b as unused", unused, err)
			}
		}
		l.start(m) // restart from disk, with the allowance configured
	}
	l.spent = lost.spent
	l.spendAll(t)
	if l.spent != l.amount {
		t.Errorf("spent %d of %d", l.spent, l.amount)
	}
}
