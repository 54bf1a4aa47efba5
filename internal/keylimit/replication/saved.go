package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Saved is a counter shard as it is stored on disk or in a snapshot. Its TTL is not positive if it
// has expired since it was saved.
type Saved struct {
	count.Copy
	Strict bool
	// WithoutTotals is set if the shard comes from a file without monthly totals.
	WithoutTotals bool
}

// storage exports counts for disks and snapshots, imports them, and tells whether other nodes have them too.
type storage struct {
	cluster    *cluster
	counts     *count.Counts
	archive    *archive
	replicator *replicator
	proposer   *proposer
}

// Export appends the persistent counts of one slot.
func (s *storage) Export(now int64, slot int, to []Saved) []Saved {
	return s.export(now, slot, to, isPersistent)
}

// ExportAll appends all counts, holds and bans of one slot, for the last save of a node that stops.
func (s *storage) ExportAll(now int64, slot int, to []Saved) []Saved {
	return s.export(now, slot, to, func(*table.Shard) bool { return true })
}

func (s *storage) export(now int64, slot int, to []Saved, selected func(*table.Shard) bool) []Saved {
	s.archive.StoreTotals(now)
	s.archive.collect(now, slot)
	return s.appendSaved(s.appendSaved(to, now, slot, s.counts, selected), now, slot, s.proposer.counts, selected)
}

func isPersistent(l *table.Shard) bool { return l.Is(table.Persistent) }

// ExportOwned is like Export, but skips the counts of a slot that another live node owns. Strict
// counts are always included, because only a majority together is sure to have them all.
func (s *storage) ExportOwned(now int64, slot int, to []Saved) []Saved {
	if o := s.placementOfSlot(slot); o[0] != nil && o[0] != s.cluster.self && !o[0].silent {
		return s.appendSaved(to, now, slot, s.proposer.counts, isPersistent)
	}
	return s.Export(now, slot, to)
}

func (s *storage) placementOfSlot(slot int) *placement {
	return s.cluster.placementOf(table.First(slot))
}

func (s *storage) appendSaved(to []Saved, now int64, slot int, counts *count.Counts, selected func(*table.Shard) bool) []Saved {
	for shards := counts.Next(slot, table.First(slot)); shards != nil; shards = counts.After(shards[0].ID) {
		for i := range shards {
			if l := &shards[i]; l.End() > now && selected(l) {
				to = append(to, Saved{Copy: count.CopyOf(now, l), Strict: counts == s.proposer.counts})
			}
		}
	}
	return to
}

// Import merges a count from this node's disk. Call it before the first Turn or Receive, so that
// the initial handover includes it.
func (s *storage) Import(now int64, shard Saved) {
	s.cluster.began = now                                           // the startup grace period for reaching peers begins after the disk has been read
	if shard.Strict && shard.TTL > 0 && s.proposer.voter.caughtUp { // the node is the only member, so no peer can correct an outdated count from its disk
		s.proposer.counts.SealIfAhead(shard.Copy)
	}
	s.merge(now, shard)
}

// DropOutdated removes from a snapshot's counts of one slot the token buckets that have been reset or
// refunded since. Call it before any of those counts is restored.
func (s *storage) DropOutdated(now int64, slot []Saved) []Saved {
	known := count.Lowerings{}
	for _, shard := range slot {
		known.Add(shard.Copy)
	}
	return slices.DeleteFunc(slot, func(shard Saved) bool { return s.counts.LoweredSince(now, shard.Copy, known) })
}

// Restore merges a count from a snapshot into a running node, if the count's slot is assigned to
// the node. It does not replicate the count, since every node receives the snapshot. It reports
// false if the table is full.
func (s *storage) Restore(now int64, shard Saved) bool {
	if o := s.cluster.placementOf(shard.ID); !shard.Strict && o[0] != nil && !o.has(s.cluster.self) {
		return true
	}
	if shard.Strict && shard.TTL > 0 {
		s.proposer.counts.SealIfAhead(shard.Copy)
	} else if s.counts.IsMarker(shard.Copy) {
		return true // the marker belongs to an earlier partition, and would charge a later one for all usage since
	}
	return s.merge(now, shard)
}

func (s *storage) merge(now int64, shard Saved) bool {
	if shard.ID == 0 || shard.TTL <= 0 && !shard.Persistent { // only a persistent count can be last month's
		return true
	}
	s.archive.noteSaved(now, &shard)
	if shard.TTL <= 0 {
		s.cluster.now = now
		archived, keep := s.archive.archived(shard.Copy)
		return !keep || s.counts.Merge(now, archived, false)
	}
	if shard.Strict {
		s.cluster.now = now
		return s.proposer.restore(shard.Copy)
	}
	return s.counts.Merge(now, shard.Copy, false)
}

// HasSuccessor reports whether a live peer will go on counting after this node has left.
func (s *storage) HasSuccessor() bool {
	return slices.ContainsFunc(s.cluster.peers, func(p *peer) bool {
		return p != s.cluster.self && p.responds() && p.staysOwner()
	})
}

// Copied reports whether other nodes have this node's counts, except for the latest changes.
func (s *storage) Copied() bool {
	return s.HasSuccessor() && s.replicator.done() && !s.replicator.shouldDelayCopies() &&
		!slices.ContainsFunc(s.cluster.peers, func(p *peer) bool { return p.live && p.silent })
}

// HandedOver reports whether this node is stopping, and other nodes have taken over its slots. It
// may still hold tokens, or owe reports of requests; see [Core.Left].
func (s *storage) HandedOver() bool {
	return s.cluster.leaving && s.cluster.state() == wire.Guest && s.HasSuccessor() && s.replicator.done()
}

// Placement returns a digest of the nodes assigned to all slots, the time at which that assignment
// was computed, and whether some of those nodes may still lack counts that this node has.
func (s *storage) Placement() (holders uint64, rankedAt int64, moving bool) {
	for slot := range s.cluster.slots {
		o := &s.cluster.slots[slot]
		for _, p := range o[:4] { // peers compare their digests with this one, so its input must not change
			holders = mix(holders + 1)
			if p != nil {
				holders ^= p.hash
			}
		}
		moving = moving || o[0] == nil || o[2] != nil || o[3] != nil
	}
	return holders, s.cluster.rankedAt, moving || !s.replicator.done()
}

// ExportStrict appends all strict counts of one slot, including those of short periods.
func (s *storage) ExportStrict(now int64, slot int, to []Saved) []Saved {
	counts := s.proposer.counts
	for shards := counts.Next(slot, table.First(slot)); shards != nil; shards = counts.After(shards[0].ID) {
		for i := range shards {
			if l := &shards[i]; l.End() > now {
				to = append(to, Saved{Copy: count.CopyOf(now, l), Strict: true})
			}
		}
	}
	return to
}
