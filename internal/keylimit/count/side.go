package count

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// While some members are unreachable, each side may use only its part of the units that a window had left
// when the division began (rule "side-gets-its-part"). So it must track how much it has added to the
// key's count since then, even across a restart.
//
// Before a side first increments a counter shard, it adds a marker that records the shard's net
// amount. Any amount above the marker was spent by the side. Token buckets need no marker; see conserved.go.
//
// A marker is stored as a refund shard for a shard that does not exist. It is therefore replicated,
// merged and saved like any other shard. Each node deletes its markers once it has all parts again.
const (
	// markerFlip converts, by XOR, between the tag of a counter shard and the tag of its marker.
	markerFlip = 1<<31 | refundBit
	// bucketMarkerTag is the tag of a token bucket's marker. Nothing writes or reads one, but a disk or a peer may have it.
	bucketMarkerTag = BucketTag | refundBit
)

// SideRetry is the retry delay that is reported when a key has units left, but this side may not use
// them. It is short because the missing members may return at any time.
const SideRetry = time.Second

// Side is a group of members that counts a key, possibly without the other members.
type Side struct {
	Part int64 // in millionths
	// RoundsUp is set for the one side that gets the units which cannot be divided.
	RoundsUp bool
}

// A third is 333,333 millionths, but a third of 30 must be 10. So a part is rounded down only after partSlack has been
// added. The side that rounds up leaves room for that slack at up to 512 other sides.
const (
	partSlack  = Whole / 4096
	otherSlack = 512 * partSlack
)

// Of returns the side's part of n units. The parts of all sides add up to at most n.
func (s Side) Of(n int64) int64 {
	if s.RoundsUp {
		return n - scale(n, Whole-s.Part, otherSlack)
	}
	return scale(n, s.Part, partSlack)
}

func scale(n, part, slack int64) int64 { return n/Whole*part + (n%Whole*part+slack)/Whole }

// Restrict limits a window to the side's part of what the key had left, until the next Open. A side that may lack
// the key's count passes the most that it may assume to be left, and any other the rule's capacity.
func (k *Key) Restrict(s Side, mostLeft int64) {
	k.side, k.mostLeft, k.restricted = s, mostLeft, true
	k.add()
}

// sideUsage returns the units that the side may use in all, and those that it has used.
func (k *Key) sideUsage() (allowed, spent int64) {
	for i := range k.shards {
		if l := &k.shards[i]; !IsRefund(l) && l.End() > k.ended {
			if marker := k.markerOf(l.Tag); marker != nil {
				spent += max(0, k.net(l)-marker.Used())
			}
		}
	}
	left := min(max(0, k.unrestricted-k.assumed+spent), k.mostLeft)
	return k.side.Of(left), spent
}

func (k *Key) markerOf(shard uint32) *table.Shard {
	if l := withTag(k.shards, shard^markerFlip); l != nil && l.End() > k.now {
		return l
	}
	return nil
}

// mark records a counter shard's amount from before this side first incremented it,
// unless the shard already has such a marker. net is that amount, minus refunds.
func (k *Key) mark(shard uint32, net, end int64) {
	//mutant:side-gets-its-part/marker set true
	if k.markerOf(shard) != nil {
		return
	}
	if marker := k.openMarker(shard^markerFlip, end); marker != nil {
		marker.SetEnd(end)
		marker.SetUsed(net)
		k.counts.touch(marker)
	}
}

func (k *Key) openMarker(tag uint32, end int64) *table.Shard {
	k.counts.noteMarker(k.id)
	if l := withTag(k.shards, tag); l != nil {
		return l
	}
	return k.open(tag, end)
}

// hasMarker reports whether the key has both a counter shard and the marker that a side
// added for it. tag may be the tag of either.
func hasMarker(shards []table.Shard, tag uint32) bool {
	return tag == bucketMarkerTag || len(shards) > 1 && withTag(shards, tag^markerFlip) != nil
}

// IsMarker reports whether shard is a marker, with which a side tracks its own
// spending, rather than a real count. The marker of a counter shard is recognized only if that
// shard is in the table.
func (c *Counts) IsMarker(shard Copy) bool {
	return shard.Tag == bucketMarkerTag || IsRefund(&table.Shard{Tag: shard.Tag}) && withTag(c.Find(shard.ID), shard.Tag^markerFlip) != nil
}

func (c *Counts) noteMarker(id uint64) {
	slot := table.SlotOf(id)
	c.marked[slot/64] |= 1 << (slot % 64)
}

// DeleteMarkers deletes the markers with which this node tracked spending while it lacked
// some parts. One call processes at most the given number of table slots.
func (c *Counts) DeleteMarkers(slots int) {
	for i := range c.marked {
		for ; c.marked[i] != 0 && slots > 0; slots-- {
			c.deleteMarkersOf(i*64 + bits.TrailingZeros64(c.marked[i]))
			c.marked[i] &= c.marked[i] - 1
		}
	}
}

func (c *Counts) deleteMarkersOf(slot int) {
	var markers []table.Shard
	for shards := c.Next(slot, table.First(slot)); shards != nil; shards = c.After(shards[0].ID) {
		for i := range shards {
			if IsRefund(&shards[i]) && hasMarker(shards, shards[i].Tag) {
				markers = append(markers, shards[i])
			}
		}
	}
	for _, m := range markers {
		c.Remove(m.ID, m.Tag)
	}
}
