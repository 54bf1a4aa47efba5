package allowance

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// busyPair returns a two-node cluster that has spent some units and has foreign claims.
func busyPair() *testCluster {
	former, l := newTestCluster(2, 2, 1000), newTestCluster(1, 2, 1000)
	former.rounds(5, former.nodes, 1)
	l.syncs = true
	l.nodes[1].Inherit(former.retire()[0])
	l.rounds(5, l.nodes, 2)
	return l
}

// checkTables runs a few more rounds, and checks that every table is still valid: sorted by node,
// with units in range.
func (l *testCluster) checkTables(t *testing.T) {
	l.rounds(3, l.nodes, 2)
	for _, m := range l.nodes {
		for _, table := range m.tables {
			for i, c := range table.Claims {
				if c.Units < 0 || c.Units > unitsMax || i > 0 && table.Claims[i-1].Node >= c.Node {
					t.Fatalf("%s has the claims %v", m.name, table.Claims)
				}
			}
		}
		if counts := m.Counts(); counts != nil {
			if _, ok := readCounts(counts); !ok {
				t.Fatalf("%s cannot read its own counts", m.name)
			}
		}
	}
}

func FuzzCountsAreMergedAtomically(f *testing.F) {
	counts := busyPair().nodes[0].Counts()
	f.Add(counts[:len(counts)-8])
	f.Add(counts[:len(counts)-9])
	f.Fuzz(func(t *testing.T, body []byte) {
		counts := binary.BigEndian.AppendUint64(bytes.Clone(body), xxhash.Sum64(body)) // add a valid checksum, or every input would be rejected
		l := busyPair()
		m := l.nodes[0]
		before := m.Counts()
		if !m.Inherit(counts) && !bytes.Equal(m.Counts(), before) {
			t.Fatal("refused counts have changed the tables")
		}
		l.checkTables(t)
	})
}

func FuzzNoSyncOrPartBreaksATable(f *testing.F) {
	m := busyPair().nodes[1]
	f.Add(m.syncFor(&peer{name: "new", inc: 1}), m.AppendPart(0, nil))
	f.Fuzz(func(t *testing.T, syncMsg, part []byte) {
		l := busyPair()
		l.nodes[0].ReadSync(l.now, "n1", syncMsg)
		l.nodes[0].Read(l.now, "n1", 1, true, part)
		l.checkTables(t)
	})
}
