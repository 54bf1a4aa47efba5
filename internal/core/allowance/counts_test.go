package allowance

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

func (l *testCluster) post(from *member) func(string, []byte) {
	return func(to string, syncMsg []byte) {
		for _, m := range l.nodes {
			if l.syncs && m.name == to {
				m.ReadSync(l.now, from.name, syncMsg)
			}
		}
	}
}

// replace removes the oldest node, and starts one with a new name and no disk.
func (l *testCluster) replace(name string) {
	fresh := &member{name: name, inc: 1, inbox: map[string][]sentPart{}}
	l.nodes, l.roster = append(l.nodes[1:], fresh), append(l.roster[1:], name)
	l.start(fresh)
	fresh.cfg.Save = nil
	for _, m := range l.nodes {
		l.configure(m)
	}
}

func (l *testCluster) retire() (counts [][]byte) {
	for _, m := range l.nodes {
		m.Retire()
		counts = append(counts, m.Counts())
	}
	return counts
}

func TestANewNodeServesWithinTwoSecondsAfterThreeThousandNames(t *testing.T) {
	l := newTestCluster(1, 3, 1e9)
	l.syncs = true
	l.rounds(10, l.nodes, 0)
	for i := range 3000 {
		l.nodes[0].Leave()
		l.nodes[0].cfg.Save = nil
		l.rounds(3, l.nodes, 0)
		l.replace(fmt.Sprint("pod", i))
		l.rounds(10, l.nodes, 1)
		if m := l.nodes[2]; !m.Initialized() || m.open[0].purse.Left() == 0 || len(m.open[0].Claims) > 50 {
			t.Fatalf("name %d: initialized %v with %d claims", i, m.Initialized(), len(m.open[0].Claims))
		}
	}
	l.rounds(10, l.nodes, 0) // let the last reports arrive
	if used := l.nodes[2].Status(l.now)[0].Used; used != l.spent || used == 0 {
		t.Errorf("%d count as used, of %d spent", used, l.spent)
	}
}

func TestMergedCountsIncludeSharedHistoryOnlyOnce(t *testing.T) {
	heir := func(seed uint64, counts [][]byte) *testCluster {
		l := newTestCluster(seed, 3, 1e6)
		l.syncs = true
		for _, c := range counts {
			if !l.nodes[0].Inherit(c) || l.nodes[0].Inherit(c[1:]) {
				t.Fatal("whole counts were refused, or cut ones accepted")
			}
		}
		return l
	}
	first := heir(1, nil)
	first.rounds(30, first.nodes, 3)
	history := first.retire()
	a, b := heir(2, history), heir(3, history)
	a.rounds(30, a.nodes, 2)
	b.rounds(30, b.nodes, 1)
	all := slices.Concat(a.retire(), history, b.retire())
	once := heir(4, all)
	slices.Reverse(all)
	if !bytes.Equal(once.nodes[0].Counts(), heir(4, slices.Concat(all, all)).nodes[0].Counts()) {
		t.Error("the order or a repetition changes the result")
	}
	once.rounds(20, once.nodes, 0)
	if got, want := once.nodes[2].Status(once.now)[0].Used, first.spent+a.spent+b.spent; got != want || b.spent == 0 {
		t.Errorf("%d count as used, want %d", got, want)
	}
}

func TestANodeThatWentOnUnsavedSpendsNothingTwice(t *testing.T) {
	l := newTestCluster(1, 3, 3000)
	l.rounds(10, l.nodes, 0)
	m := l.nodes[0]
	m.diskFull, m.cfg.SetAside = true, func() error { m.disk.Outdated = true; return nil }
	l.rounds(30, l.nodes, 1)
	if l.spent < 1000 || m.Disk() != Bypassed {
		t.Fatalf("spent %d, disk %d", l.spent, m.Disk())
	}
	m.diskFull = false
	l.start(m)
	l.rounds(100, l.nodes, 3)
	if l.spent > l.amount {
		t.Errorf("spent %d", l.spent)
	}
}
