package count

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Nodes that are cut off from most of the cluster may use only their fraction of what a key had left
// when that began (rule "minority-part"). So they must know how much of the key's count they have
// added since, even after a restart.
//
// Before a minority first increments a counter shard, it adds a marker with the shard's net amount.
// What the shard has above its marker was spent by the minority. A bucket's marker is a second
// bucket, in which a minority of a third pays three units for each one.
//
// A marker is stored as a refund for a shard that does not exist. It is therefore copied, merged and
// saved like any other lot, and v0.3.0 keeps it without counting it. Each node deletes its markers
// once it is with at least half of the members again.
const (
	// markerFlip turns the tag of a shard into that of its marker, and back.
	markerFlip      = 1<<31 | refundBit
	bucketMarkerTag = bucketTag | refundBit
)

// MinorityRetry is the longest wait that is told for units which a key has, but which a minority may
// not use. The other nodes can return at any moment.
const MinorityRetry = time.Second

// Restrict lowers Rest to what some of all members may use, until the next Open. It has no effect on
// a Sum, whose limit is applied by the caller.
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

// mark adds a marker to a shard that had this net amount before the minority incremented it.
func (k *Key) mark(shard uint32, net, end int64) {
	//mutant:minority-part set true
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

// minorityFullAt returns when the minority's bucket is full. Without a marker, that is when the key's
// own bucket is full, so it begins with the fraction of what that one holds.
func (k *Key) minorityFullAt() int64 {
	at := max(k.last, k.now)
	if l := withTag(k.shards, bucketMarkerTag); l != nil {
		at = max(at, fullAt(l))
	}
	return at
}

// minorityBucketRemaining is at least one unit if the bucket is full, however small the fraction is.
func (k *Key) minorityBucketRemaining() int64 {
	some, all := int64(k.some), int64(k.all)
	burst, ns := k.rule.Burst*some, k.minorityFullAt()-k.now
	if ns == 0 {
		return max(1, burst/all)
	}
	return max(0, burst-wide.MulDiv(ns-1, k.rule.Limit*some, int64(k.rule.Period), burst)-1) / all
}

// chargeMinority takes n units from the minority's bucket, or gives them back if n is negative. k.last
// must still be from before the same change of the key's own bucket.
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

// minorityWait returns when to ask again for n units that exceed the minority's part.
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

// hasMarker reports whether a key's lots show that the one with this tag is a marker, or has one.
func hasMarker(shards []table.Shard, tag uint32) bool {
	return tag == bucketMarkerTag || len(shards) > 1 && withTag(shards, tag^markerFlip) != nil
}

func (c *Counts) noteMarker(id uint64) {
	slot := table.SlotOf(id)
	c.marked[slot/64] |= 1 << (slot % 64)
}

// DeleteMarkers deletes the markers of at most so many slots.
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
