package count

import "github.com/subak-io/subak/internal/keylimit/table"

// A full table evicts counts that are below half of their limit. A key without a count may then be new, or may have
// lost its count, and the node cannot tell which. It assumes that the key has used as much as the fullest count that
// was evicted from its slot (rule "evicted-is-assumed"). That is less than half, so invented keys lock nobody out.
//
// The assumption is not added to the count. It would otherwise grow with each eviction, and appear on invoices.

// evictedBits are all set in the tag of a shard that was opened under that assumption, which lasts as long as the shard.
// They are twelve, because a stored shard may have any tag.
const evictedBits = 0xfff << 19

func assumesEviction(tag uint32) bool { return tag&evictedBits == evictedBits }

// eviction is an upper bound on the counts that were evicted from one slot.
type eviction struct {
	at, until   int64 // the time of the latest eviction, and when all of those counts would have expired
	used, level int64
}

func (c *Counts) noteEviction(now int64, l *table.Shard) {
	if isRecord(l.ID) || IsRefund(l) || isBucket(l.Tag) {
		return
	}
	if c.evictions == nil {
		c.evictions = make([]eviction, table.Slots)
	}
	e := &c.evictions[table.SlotOf(l.ID)]
	if now >= e.until {
		*e = eviction{}
	}
	*e = eviction{now, max(e.until, l.End()), max(e.used, l.Used()), max(e.level, l.Level())}
}

// AssumeEvicted lowers Remaining by the units of the key that the table may have evicted, until the next Open.
func (k *Key) AssumeEvicted() {
	//mutant:evicted-is-assumed set true at 1
	if k.counts.evictions == nil || k.rule.Kind == Bucket {
		return
	}
	e := &k.counts.evictions[table.SlotOf(k.id)]
	if k.now >= e.until || k.now-e.at >= int64(k.rule.OldestUse()) {
		return
	}
	for i := range k.shards {
		if l := &k.shards[i]; !IsRefund(l) && l.End() > k.ended && !assumesEviction(l.Tag) {
			return
		}
	}
	k.assumed = min(e.used, ((e.level+1)*k.rule.Limit-1)/(table.MaxLevel+1))
	k.add()
}
