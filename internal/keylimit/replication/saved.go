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

// Export appends the persistent counts of one slot.
func (c *Core) Export(now int64, slot int, to []Saved) []Saved {
	c.StoreTotals(now)
	c.archive.collect(now, slot)
	return appendSaved(appendSaved(to, now, slot, c.counts, false), now, slot, c.proposer.counts, true)
}

// ExportOwned is like Export, but skips the counts of a slot that another live node owns. Strict
// counts are always included, because only a majority together is sure to have them all.
func (c *Core) ExportOwned(now int64, slot int, to []Saved) []Saved {
	if o := c.placementOfSlot(slot); o[0] != nil && o[0] != c.cluster.self && !o[0].silent {
		return appendSaved(to, now, slot, c.proposer.counts, true)
	}
	return c.Export(now, slot, to)
}

func (c *Core) placementOfSlot(slot int) *placement { return c.cluster.placementOf(table.First(slot)) }

func appendSaved(to []Saved, now int64, slot int, counts *count.Counts, strict bool) []Saved {
	for shards := counts.Next(slot, table.First(slot)); shards != nil; shards = counts.After(shards[0].ID) {
		for i := range shards {
			if l := &shards[i]; l.Is(table.Persistent) && l.End() > now {
				to = append(to, Saved{Copy: count.CopyOf(now, l), Strict: strict})
			}
		}
	}
	return to
}

// Import merges a count from this node's disk. Call it before the first Turn or Receive, so that
// the initial handover includes it.
func (c *Core) Import(now int64, s Saved) {
	c.cluster.began = now                          // the startup grace period for reaching peers begins after the disk has been read
	if s.Strict && s.TTL > 0 && c.voter.caughtUp { // the node is the only member, so no peer can correct an outdated count from its disk
		c.proposer.counts.SealIfAhead(s.Copy)
	}
	c.merge(now, s)
}

// DropOutdated removes from a snapshot's counts of one slot the token buckets that have been reset or
// refunded since. Call it before any of those counts is restored.
func (c *Core) DropOutdated(now int64, slot []Saved) []Saved {
	known := count.Lowerings{}
	for _, s := range slot {
		known.Add(s.Copy)
	}
	return slices.DeleteFunc(slot, func(s Saved) bool { return c.counts.LoweredSince(now, s.Copy, known) })
}

// Restore merges a count from a snapshot into a running node, if the count's slot is assigned to
// the node. It does not replicate the count, since every node receives the snapshot. It reports
// false if the table is full.
func (c *Core) Restore(now int64, s Saved) bool {
	if o := c.cluster.placementOf(s.ID); !s.Strict && o[0] != nil && !o.has(c.cluster.self) {
		return true
	}
	if s.Strict && s.TTL > 0 {
		c.proposer.counts.SealIfAhead(s.Copy)
	} else if c.counts.IsMarker(s.Copy) {
		return true // the marker belongs to an earlier minority, and would charge a later one for all usage since
	}
	return c.merge(now, s)
}

func (c *Core) merge(now int64, s Saved) bool {
	if s.ID == 0 {
		return true
	}
	c.archive.noteSaved(now, &s)
	if s.TTL <= 0 {
		c.cluster.now = now
		shard, keep := c.archive.archived(s.Copy)
		return !keep || c.counts.Merge(now, shard, false)
	}
	s.Persistent = true
	if s.Strict {
		c.cluster.now = now
		return c.proposer.restore(s.Copy)
	}
	return c.counts.Merge(now, s.Copy, false)
}

// Horizon returns the latest expiry time of any persistent count, or 0 if there has been none. For a
// monthly count, that is the expiry of its archived copy.
func (c *Core) Horizon() int64 {
	return c.archive.extend(max(c.counts.Horizon(), c.proposer.counts.Horizon()))
}

// HasSuccessor reports whether a live peer will go on counting after this node has left.
func (c *Core) HasSuccessor() bool {
	return slices.ContainsFunc(c.cluster.peers, func(p *peer) bool {
		return p != c.cluster.self && p.responds() && p.staysOwner()
	})
}

// Copied reports whether other nodes have this node's counts, except for the latest changes.
func (c *Core) Copied() bool {
	return c.HasSuccessor() && c.replicator.done() && !c.replicator.shouldDelayCopies() &&
		!slices.ContainsFunc(c.cluster.peers, func(p *peer) bool { return p.live && p.silent })
}

// HandedOver reports whether this node is stopping, and other nodes have taken over its slots. It
// may still hold tokens, or owe reports of requests; see [Core.Left].
func (c *Core) HandedOver() bool {
	return c.leaving && c.cluster.state() == wire.Guest && c.HasSuccessor() && c.replicator.done()
}

// Placement returns a digest of the nodes assigned to all slots, the time at which that assignment
// was computed, and whether some of those nodes may still lack counts that this node has.
func (c *Core) Placement() (holders uint64, rankedAt int64, moving bool) {
	for slot := range c.cluster.slots {
		o := &c.cluster.slots[slot]
		for _, p := range o[:4] { // peers compare their digests with this one, so its input must not change
			holders = mix(holders + 1)
			if p != nil {
				holders ^= p.hash
			}
		}
		moving = moving || o[0] == nil || o[2] != nil || o[3] != nil
	}
	return holders, c.cluster.rankedAt, moving || !c.replicator.done()
}
