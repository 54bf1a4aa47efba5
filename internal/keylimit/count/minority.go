package count

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Nodes in a minority partition may use only their fraction of the units that a key had left when
// the partition began (rule "minority-fraction"). So they must track how much they have added to the
// key's count since then, even across a restart.
//
// Before a minority first increments a counter shard, it adds a marker that records the shard's net
// amount. Any amount above the marker was spent by the minority. For a token bucket, the marker is
// a second bucket, in which a minority of one third pays three units for each unit used.
//
// A marker is stored as a refund shard for a shard that does not exist. It is therefore replicated,
// merged and saved like any other shard. Each node deletes
// its markers once it can reach at least half of the members again.
const (
	// markerFlip converts, by XOR, between the tag of a counter shard and the tag of its marker,
	// which records the shard's amount from before a minority partition first incremented it.
	markerFlip      = 1<<31 | refundBit
	bucketMarkerTag = bucketTag | refundBit
)

// MinorityRetry is the maximum retry delay that is reported when a key has units left, but a
// minority partition may not use them. It is short because the partition may heal at any time.
const MinorityRetry = time.Second

// Restrict limits a node in a minority partition to its fraction of the key's remaining units,
// until the next Open. all is the number of members, and some is how many of them are in this
// partition. Restrict has no effect on a Sum, whose limit the caller applies.
func (k *Key) Restrict(some, all int) {
	if !k.rule.Sum {
		k.some, k.all = some, all
		k.restrict()
	}
}

func (k *Key) restricted() bool { return k.all > 0 }

func (k *Key) restrict() {
	if k.rule.Kind == Bucket {
		k.Remaining = min(k.unrestricted, k.minorityBucketRemaining())
		return
	}
	var spent int64
	for i := range k.shards {
		if l := &k.shards[i]; !IsRefund(l) && l.End() > k.ended {
			if marker := k.markerOf(l.Tag); marker != nil {
				spent += max(0, k.net(l)-marker.Used())
			}
		}
	}
	left := max(0, k.unrestricted+spent)
	k.Remaining = min(k.unrestricted, max(1, left*int64(k.some)/int64(k.all))-spent)
}

func (k *Key) markerOf(shard uint32) *table.Shard {
	if l := withTag(k.shards, shard^markerFlip); l != nil && l.End() > k.now {
		return l
	}
	return nil
}

// mark records a counter shard's amount from before this minority partition first incremented it,
// unless the shard already has such a marker. net is that amount, minus refunds.
func (k *Key) mark(shard uint32, net, end int64) {
	//mutant:minority-fraction set true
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

// minorityFullAt returns when the second token bucket, which limits a minority partition, will be
// full. Until the minority has created that bucket, the result is the time at which the key's own
// bucket will be full. So the minority starts with its fraction of the key's remaining tokens.
func (k *Key) minorityFullAt() int64 {
	at := max(k.last, k.now)
	if l := withTag(k.shards, bucketMarkerTag); l != nil {
		at = max(at, fullAt(l))
	}
	return at
}

// minorityBucketRemaining returns the units in the minority's bucket. A full bucket has at least
// one unit, however small the fraction is.
func (k *Key) minorityBucketRemaining() int64 {
	some, all := int64(k.some), int64(k.all)
	burst, ns := k.rule.Burst*some, k.minorityFullAt()-k.now
	if ns == 0 {
		return max(1, burst/all)
	}
	return max(0, burst-wide.MulDiv(ns-1, k.rule.Limit*some, int64(k.rule.Period), burst)-1) / all
}

// chargeMinority takes n units from the second token bucket that limits a minority partition, or
// refunds them if n is negative. Call it whenever the key's own bucket changes, before k.last is
// recomputed.
func (k *Key) chargeMinority(n int64) {
	if !k.restricted() {
		return
	}
	span := wide.MulDiv(k.rule.timeFor(max(n, -n)), int64(k.all), int64(k.some), maxSpan)
	if n < 0 {
		span = -span
	}
	at := k.minorityFullAt() + span
	if marker := k.openMarker(bucketMarkerTag, k.now); marker != nil {
		setFullAt(marker, min(max(at, k.now), k.now+maxSpan))
		k.counts.touch(marker)
	}
}

// minorityWait returns the retry delay for a request of n units that exceeds the fraction of the
// limit which this minority partition may use.
func (k *Key) minorityWait(n int64) time.Duration {
	wait := int64(MinorityRetry)
	switch spare := k.rule.Burst*int64(k.some) - n*int64(k.all); {
	case k.rule.Kind == Bucket && (spare >= 0 || n == 1):
		early := wide.MulDiv(max(0, spare), int64(k.rule.Period), k.rule.Limit*int64(k.some), maxSpan)
		wait = min(wait, max(1, k.minorityFullAt()-k.now-early))
	case k.rule.Kind != Bucket && k.first != 0:
		wait = min(wait, k.first-k.now)
	}
	return time.Duration(wait)
}

// hasMarker reports whether the key has both a counter shard and the marker that a minority
// partition added for it. tag may be the tag of either.
func hasMarker(shards []table.Shard, tag uint32) bool {
	return tag == bucketMarkerTag || len(shards) > 1 && withTag(shards, tag^markerFlip) != nil
}

// IsMarker reports whether shard is a marker, with which a minority partition tracks its own
// spending, rather than a real count. The marker of a counter shard is recognized only if that
// shard is in the table.
func (c *Counts) IsMarker(shard Copy) bool {
	return shard.Tag == bucketMarkerTag || IsRefund(&table.Shard{Tag: shard.Tag}) && withTag(c.Find(shard.ID), shard.Tag^markerFlip) != nil
}

func (c *Counts) noteMarker(id uint64) {
	slot := table.SlotOf(id)
	c.marked[slot/64] |= 1 << (slot % 64)
}

// DeleteMarkers deletes the markers with which this node tracked spending while it was in a
// minority partition. One call processes at most the given number of table slots.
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
