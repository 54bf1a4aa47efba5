package allowance

import (
	"slices"
	"time"
)

// The claims of departed nodes are compacted (folded) into one sum, so that a table does not grow
// with every node name. This takes two rounds, and any member may start either:
//
//   - First the version floor is raised above all versions. Claims below the floor are not
//     confirmed, and every running node rewrites its claim with a version above it.
//   - Once all members have the same table with that floor, the table contains every claim below
//     the floor that was ever confirmed. Their sum replaces them (rule "compaction-agreed").
//
// A node that returns and finds its claim folded continues counting from 0.

// foldFrom is how many departed nodes a table must list before their entries are compacted into one
// sum.
const foldFrom = 8

func (t *table) floor() uint64 { return max(t.claimOf(floorID).Version, t.claimOf(foldID).Version) }

// folded reports whether compaction has already added c to the total of departed nodes, so that c
// must not be counted again.
func (t *table) folded(c Claim) bool {
	return c.Node > removedID && c.Version < t.claimOf(foldID^c.Lineage).Version
}

// fold runs the next round of compaction, if one is due.
func (b *Tracker) fold(t *table, now int64, wall time.Time) {
	//mutant:compaction-agreed set false at 1
	if !t.agreed.all || !b.peers.members[b.self] || len(t.Claims) < foldFrom {
		return
	}
	floor, fold := t.floor(), t.claimOf(foldID)
	departed, next := 0, millis(wall)
	for _, c := range t.Claims {
		if !c.ofNode() {
			continue
		}
		next = max(next, c.Version+1)
		switch gone := b.peers.gone(now, c.Node); {
		case gone && c.Version < floor:
			fold.Units = min(fold.Units+c.Units, unitsMax)
		case gone:
			departed++
		case c.Version < floor:
			return // a running node has not yet rewritten this claim above the floor
		}
	}
	if fold.Version < floor {
		fold.Version = floor
		b.write(t, fold)
		b.dropFolded(t)
	} else if departed >= foldFrom {
		b.write(t, Claim{Node: floorID, Version: max(next, floor+1)})
	}
}

func (b *Tracker) dropFolded(t *table) {
	if !slices.ContainsFunc(t.Claims, t.folded) {
		return
	}
	if i, ok := t.find(b.self); ok && t.folded(t.Claims[i]) {
		t.lower(0)
		t.issued, t.counted = t.issued-t.spent(), 0
		t.inherited = 0
		t.Granted = 0
		t.Mark = 0
		t.synced = false // claim again only after a majority agrees: a peer without the compacted sum would overwrite the old claim
	}
	t.Claims = slices.DeleteFunc(slices.Clone(t.Claims), t.folded)
	t.totals = totals{}
	b.unsaved = true
}
