package count

import (
	"math"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// While some members are unreachable, the node that counts a conserved token bucket has only a part of
// it. With a third, the bucket holds a third of the tokens, and each token takes three times as long to
// refill. The bucket is stored as the time at which it is full again, which means the same for every part:
// a bucket that is half full stays half full when the part changes. So nothing is converted when the
// network changes, and copies still merge to the later time, which never creates a token.
//
// A small part would hold less than one token. For a bucket that fills quickly, the rate matters and not the
// burst, so such a part holds MinDividedBurst instead, and takes longer to fill than the whole bucket. Stored in the usual way, that time would close the key for the whole cluster once the
// network has healed. So the key's shard never goes beyond empty. The rest is in a second shard, whose ID
// depends on the part, and which a node with another part does not read.

// MinDividedBurst leaves a token for the highest class beside a flood of a lower one.
const MinDividedBurst = 2

// division says which part of a conserved bucket a Rule describes.
type division struct {
	part   int32 // in millionths
	fillMs int32 // the time in which the whole bucket fills
}

// Divided returns the rule for a part of a conserved bucket, in millionths above 0, that holds the given burst.
func (r Rule) Divided(part, burst int64) Rule {
	r.division = division{int32(part), int32(min(r.timeFor(r.Burst)/int64(time.Millisecond)+1, math.MaxInt32))}
	r.Burst = burst
	r.Period = time.Duration(wide.MulDiv(int64(r.Period), Whole, part, maxSpan) + 1)
	return r
}

// IsDivided reports whether the rule is a result of Divided.
func (r *Rule) IsDivided() bool { return r.part != 0 }

// overflowID returns the ID of the second shard of a divided bucket. It is in the same slot, and keeps the
// bits that distinguish the classes.
func (k *Key) overflowID() uint64 { return k.id ^ uint64(k.rule.part)<<8 }

// overflowAt returns when a divided bucket is full according to its second shard, or 0.
func (k *Key) overflowAt() int64 {
	if l := withTag(k.counts.Find(k.overflowID()), BucketTag); l != nil {
		return fullAt(l)
	}
	return 0
}

// setDivided stores the time at which a divided bucket is full, and reports whether the table had room.
func (k *Key) setDivided(at int64) bool {
	own := at
	if empty := k.now + int64(k.rule.fillMs)*int64(time.Millisecond); at > empty || k.overflowAt() > k.now {
		if k.setBucket(k.overflowID(), at) {
			own = min(at, empty)
		}
	}
	stored := k.setBucket(k.id, own)
	k.shards = k.counts.Find(k.id)
	return stored
}

func (k *Key) setBucket(id uint64, at int64) bool {
	shards := k.counts.Find(id)
	l := withTag(shards, BucketTag)
	if l == nil {
		if _, l = k.counts.open(k.now, id, BucketTag, shards); l == nil {
			return false
		}
	}
	setFullAt(l, at)
	l.SetLevel(table.MaxLevel)
	k.counts.touch(l)
	return true
}

// Delete is [Counts.Reset] for an open key, and includes the second shard of a divided bucket.
func (k *Key) Delete() {
	k.counts.Reset(k.now, k.id)
	if k.rule.IsDivided() {
		k.counts.Reset(k.now, k.overflowID())
	}
}

// Close leaves the key without tokens until the next Open, for a node that may not admit any.
func (k *Key) Close() { k.Withhold(k.rule.Burst) }
