package allowance

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// A backup snapshot stores the spent units as foreign claims, in the format of counts.go. A foreign
// claim adds to the count, but allows no node to spend. It is identified by its node and lineage,
// so merging it twice changes nothing, and a Tracker skips the claims of its own lineage, which it
// already has.
//
// That is not enough for a static list of nodes. Their lineage is derived from the configuration,
// so a cluster that is bootstrapped again has the same lineage, although it counts from 0. Each of
// their tables therefore has an origin: a claim of zero units with a unique version, written before
// anything is spent. In a snapshot, the origin replaces the lineage (rule "restore-by-origin").
//
// If several nodes write an origin concurrently, the highest version wins, as with any claim. The
// new origin also wins if a machine of the lost cluster returns with its disk.

const (
	originID = 0
	// originBit is set in the version of an origin claim, the marker that identifies one bootstrap
	// of the cluster. Compaction (fold.go) drops claims with low versions, and this bit keeps the
	// marker from being dropped.
	originBit = 1 << 60
)

// Errors of [Tracker.MergeFacts].
var (
	ErrNotFacts = errors.New("these counts of an allowance are damaged, or of a later version")
	ErrUnsynced = errors.New("too few members are reachable to determine which allowance counts the cluster already has; start them, and try again")
)

// writeOrigin adds an origin to a table, once a majority agrees that the table has none. The origin
// is a claim of zero units whose unique version identifies this bootstrap of the cluster in
// snapshots.
func (b *Tracker) writeOrigin(t *table, now int64, wall time.Time) {
	if b.auto || !t.agreed.majority || t.Start.Sub(wall) >= claimAhead || t.claimOf(originID).Version != 0 {
		return
	}
	if b.peers.members[b.self] && b.reachesMajority(now) {
		unique := millis(wall)<<16 | (b.self^b.cfg.Incarnation())&0xffff
		b.write(t, Claim{Node: originID, Version: originBit | unique&(originBit-1)})
	}
}

// isOrigin reports whether c is an origin: the claim that identifies one bootstrap of a cluster. It
// may belong to this lineage or to another.
func (c Claim) isOrigin() bool { return c.Node == originID^c.Lineage && c.Version&originBit != 0 }

// source returns the id that a backup snapshot uses for the claims that table t has from the given
// lineage. Lineage 0 means the Tracker's own.
func (b *Tracker) source(t *table, lineage uint64) uint64 {
	//mutant:restore-by-origin set false
	if origin := t.claimOf(originID ^ lineage); origin.isOrigin() {
		return scrambled(origin.Version &^ foreignBit)
	}
	if lineage == 0 {
		return b.cfg.Root
	}
	return lineage
}

func scrambled(x uint64) uint64 { return xxhash.Sum64(binary.BigEndian.AppendUint64(nil, x)) }

// withLineageID returns a copy of c that is marked as imported from the given lineage (bootstrap of
// the cluster).
func (c Claim) withLineageID(lineage uint64) Claim {
	return Claim{Node: c.Node ^ c.Lineage ^ lineage, Version: c.Version | foreignBit, Units: c.Units, Lineage: lineage}
}

// Facts encodes the units spent in each window that has not ended, for [Tracker.MergeFacts]. A
// member that is not reporting may have spent its entire claim, so the entire claim is included.
func (b *Tracker) Facts(now int64, wall time.Time) (chunks [][]byte) {
	for _, key := range slices.Sorted(maps.Keys(b.tables)) {
		t := b.tables[key]
		var facts []Claim
		for _, c := range t.Claims {
			v, reported := t.votes[c.Node]
			if c.Node == b.self {
				c.Units = t.spent()
			} else if reported && b.peers.byNode[c.Node].live(now) {
				c.Units = v.spent
			}
			// A stored claim from another lineage may lack that lineage's ID.
			lineageUnknown := c.foreign() && c.Lineage == 0
			switch {
			case c.correction(), lineageUnknown && c.Units > 0:
				facts = append(facts, c)
			case c.Units > 0:
				facts = append(facts, c.withLineageID(b.source(t, c.Lineage)))
			}
		}
		if len(facts) > 0 && t.end().After(wall) {
			slices.SortFunc(facts, byNode)
			chunks = append(chunks, sealCounts(t.appendCounts(beginCounts(0), facts)))
		}
	}
	return chunks
}

// MergeFacts restores spent units from a backup: it merges one chunk returned by any Tracker's
// Facts, skips the units that are already counted, and saves the result. It returns the windows
// that received counts but have no configured allowance. Those counts are kept, and apply if the
// allowance is added.
func (b *Tracker) MergeFacts(wall time.Time, chunk []byte) (unused []Status, err error) {
	s, ok := readCounts(chunk)
	grants := func(c Claim) bool { return !c.foreign() && !c.correction() }
	if !ok || slices.ContainsFunc(s.Tables, func(t StoredTable) bool { return slices.ContainsFunc(t.Claims, grants) }) {
		return nil, ErrNotFacts
	}
	// A node that has lost its disk must first get its cluster's tables from a majority. Otherwise
	// it could not tell which counts in the snapshot the cluster already has.
	if len(b.budgets) > 0 && (len(b.open) == 0 || slices.ContainsFunc(b.open, func(t *table) bool { return !t.synced })) {
		return nil, ErrUnsynced
	}
	for _, from := range s.Tables {
		if from.Claims = b.newFacts(&from); len(from.Claims) == 0 || !from.end().After(wall) {
			continue
		}
		b.join(&Stored{Root: b.cfg.Root, Tables: []StoredTable{from}})
		if b.present(from.Budget, from.Per) == nil {
			unused = append(unused, Status{Budget: from.Budget, Per: from.Per, Ends: from.end()})
		}
		for _, p := range b.peers.byNode {
			p.due = true // gossip rows cannot carry these imported counts, so send a sync message
		}
	}
	b.save() // Step does not save while there are no budgets; a failure shows in [Tracker.Disk]
	return unused, nil
}

// newFacts returns the claims of a snapshot's table, except those that this cluster has counted
// itself. It converts the lineage ids of the returned claims to the ids that this Tracker uses.
func (b *Tracker) newFacts(from *StoredTable) (claims []Claim) {
	const own = 0
	known := map[uint64]uint64{b.cfg.Root: own}
	if !b.auto {
		// A cluster with a static node list has the same lineage id after every bootstrap. So map
		// that id to a different one, which marks the snapshot's counts as coming from an earlier
		// bootstrap.
		known[b.cfg.Root] = scrambled(b.cfg.Root)
	}
	for _, t := range b.tables {
		for _, c := range t.Claims {
			if c.isOrigin() {
				known[b.source(t, c.Lineage)] = own
			}
		}
	}
	// Identify other bootstraps of the cluster only by the markers (origins) in this window's
	// table. Markers in other tables predate a change of calendar.
	if t := b.tables[from.key()]; t != nil {
		for _, c := range t.Claims {
			if c.isOrigin() {
				known[b.source(t, c.Lineage)] = c.Lineage
			}
		}
	}
	for _, c := range from.Claims {
		switch lineage, ok := known[c.Lineage]; {
		case !ok:
			claims = append(claims, c)
		case lineage != own:
			claims = append(claims, c.withLineageID(lineage))
		}
	}
	return claims
}
