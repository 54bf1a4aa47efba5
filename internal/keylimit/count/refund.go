package count

import "github.com/subak-io/subak/internal/keylimit/table"

// AnyShard is passed to Refund if the counter shard that was charged is unknown, because the units
// were spent first and counted later. Such a refund may be credited to a later window than the one
// that was charged, so strict limits ignore it.
const AnyShard = BucketTag

// Refund returns n unused units that were counted in the shard with the given tag. It does nothing
// if that shard has expired.
func (k *Key) Refund(tag uint32, n int64) {
	if tag == AnyShard && k.rule.Kind != Bucket && !k.rule.Strict {
		k.refundLatest(n)
		return
	}
	l := withTag(k.shards, tag)
	switch {
	case l == nil || l.End() <= k.now || tag&refundBit != 0:
		k.refundLate(tag, n)
		return
	case tag == BucketTag && k.rule.IsDivided():
		k.setDivided(max(k.now, k.last-k.rule.timeFor(n)))
	case tag == BucketTag:
		before := *l
		setFullAt(l, max(k.now, fullAt(l)-k.rule.timeFor(n)))
		k.counts.recordLowering(k.now, before)
		k.shards = k.counts.Find(k.id) // the record may have moved them
	case k.refundsAcrossShards():
		k.refundInOwnShard(l.End(), min(n, k.rule.Capacity()-k.unrestricted))
	default:
		k.raiseRefund(tag, l.End(), n)
	}
	k.add()
}

// RefundCurrent returns n units of a monthly limit that are known to have been counted in the rule's
// month, in the shard with the given tag. Unlike Refund, it does not need a copy of that shard.
func (k *Key) RefundCurrent(tag uint32, n int64) {
	end := k.windowEnd()
	if l := withTag(k.shards, tag); l != nil && l.End() > k.now {
		end = l.End()
	}
	if k.counts.wasReset(Copy{ID: k.id, Tag: tag}) {
		k.refundLate(tag, n)
		return
	}
	k.refundInOwnShard(end, n)
	k.add()
}

// refundLate passes on a refund to a shard that has expired or was reset, but may still be invoiced.
func (k *Key) refundLate(tag uint32, n int64) {
	if k.counts.OnLateRefund != nil && k.rule.WindowLeft > 0 && tag&refundBit == 0 {
		k.counts.OnLateRefund(k.id, tag, n)
	}
}

// refundsAcrossShards reports whether a refund shard may also hold refunds of the window's other
// shards. Otherwise two nodes can raise one refund shard at once, and the smaller refund is lost.
// That is safe for a limit, but would be wrong on an invoice.
func (k *Key) refundsAcrossShards() bool {
	//mutant:refund-own-shard set false
	return k.rule.Monthly() && !k.rule.Strict
}

// refundInOwnShard records a refund beside a shard that only this node may increment (rule
// "refund-own-shard").
func (k *Key) refundInOwnShard(end, n int64) {
	if n <= 0 {
		return
	}
	if own := k.shardIn(end, TakeOptions{}); own != nil {
		k.counts.touch(own)
		k.raiseRefund(own.Tag, own.End(), n)
	}
}

func (k *Key) raiseRefund(tag uint32, end, n int64) {
	refund := withTag(k.shards, tag|refundBit)
	if refund == nil {
		refund = k.open(tag|refundBit, end)
	}
	if refund != nil {
		refund.SetEnd(max(refund.End(), end))
		k.raise(refund, n, 0)
	}
}

// refundLatest refunds n units to the shards that expire last, so that debts are cancelled first.
func (k *Key) refundLatest(n int64) {
	if k.refundsAcrossShards() {
		k.RefundCurrent(AnyShard, min(n, k.rule.Capacity()-k.unrestricted))
		return
	}
	for range len(k.shards) {
		var last *table.Shard
		for i := range k.shards {
			l := &k.shards[i]
			hasUnitsToRefund := l.Tag != AnyShard && !IsRefund(l) && l.End() > k.ended && k.net(l) > 0
			if hasUnitsToRefund && (last == nil || l.End() >= last.End()) {
				last = l
			}
		}
		if last == nil || n == 0 {
			return
		}
		part := min(n, k.net(last))
		k.Refund(last.Tag, part)
		n -= part
	}
}
