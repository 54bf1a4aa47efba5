package count

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A correction of a cost may be executed by two owners: one of them was paused or cut off, and the
// command was retried at the other. Each owner therefore leaves a receipt (rule "correct-once"). A
// receipt is up to two records (see holds.go) under an ID that follows from the count and from the
// correction's name:
//
//	the header   tag: the low half of the count's ID    amount: the high half | 1 | is a refund
//	the effect   tag: the shard that was changed        amount: the units | is undone
//
// The IDs of counts are odd, so the header is the only record with an odd tag.
//
// An owner that finds the header does not correct again. Two owners that had not received each
// other's header have changed either the same shard or different ones. Two refunds to the same shard
// merge to the higher amount, and so count once. Otherwise the receipt has two effects once its copies
// have met, and the key's owner undoes all but the largest, or among equals the one with the lowest tag.
// They differ if one refund has stopped at a count of 0, because the other had already arrived.
//
// A receipt is in the slot of its count, so disks and snapshots have either both or neither.

// maxDuplicates bounds the receipts that wait for UndoDuplicates.
const maxDuplicates = 1 << 14

// A duplicate is undone no earlier than duplicateDelay after it was found, when the two owners have
// long agreed which of them remains. It waits up to duplicateWait for the shards that it names, and
// for this node to become the owner.
const duplicateDelay, duplicateWait = int64(time.Second), int64(time.Minute)

// Receipt records one correction of a count.
type Receipt struct {
	Name uint64 // the same at all nodes
	TTL  time.Duration
	// Units were added to the shard with the given Tag, or refunded from it if they are negative. The
	// tag is AnyShard if a duplicate cannot be undone, as in a token bucket.
	Units int64
	Tag   uint32
}

// duplicate is a receipt with several effects.
type duplicate struct {
	receipt uint64
	found   int64
}

func receiptID(id, name uint64) uint64 {
	x := (id ^ name) * 0x9e3779b97f4a7c15
	return recordsOf(table.First(table.SlotOf(id)) | (x^x>>32)*0xbf58476d1ce4e5b9/table.Slots)
}

func isHeader(l table.Shard) bool { return l.Tag&1 != 0 }

// HasReceipt reports whether the named correction has been applied to a count.
func (c *Counts) HasReceipt(now int64, id, name uint64) bool {
	l := withTag(c.Find(receiptID(id, name)), uint32(id))
	return l != nil && l.End() > now
}

// WriteReceipt stores and replicates a receipt, unless the table is full. Call it before the count is
// replicated, so that no node has the correction without its receipt.
func (c *Counts) WriteReceipt(now int64, id uint64, r Receipt) {
	record := Copy{
		ID: receiptID(id, r.Name), Tag: uint32(id), Used: int64(id>>32)<<2 | 2,
		TTL: r.TTL, Level: table.MaxLevel / 2, Persistent: Persists(r.TTL),
	}
	if r.Units < 0 {
		record.Used |= 1
	}
	if c.writeRecord(now, record) != nil && r.Tag != AnyShard && r.Units != 0 {
		record.Tag, record.Used = r.Tag, min(max(r.Units, -r.Units), MaxLimit)<<1
		c.writeRecord(now, record)
	}
}

// noteDuplicate queues the records of one ID if they are a receipt with several effects.
func (c *Counts) noteDuplicate(now int64, records []table.Shard) {
	if len(records) > 2 && len(c.duplicates) < maxDuplicates && slices.ContainsFunc(records, isHeader) {
		c.duplicates = append(c.duplicates, duplicate{records[0].ID, now})
	}
}

// UndoDuplicates undoes the surplus effects of the receipts in the slots that this node owns.
func (c *Counts) UndoDuplicates(now int64, owns func(id uint64) bool) {
	queued := c.duplicates
	c.duplicates = nil // undoing an effect queues its receipt again
	queued = slices.DeleteFunc(queued, func(d duplicate) bool {
		age := now - d.found
		if age > duplicateWait { // give up waiting for its shards, or for the ownership of its slot
			return true
		}
		return age >= duplicateDelay && owns(d.receipt) && c.undoDuplicate(now, d.receipt)
	})
	c.duplicates = append(queued, c.duplicates...)
}

// undoDuplicate reports false if the copy of a shard has yet to arrive.
func (c *Counts) undoDuplicate(now int64, receipt uint64) (done bool) {
	records := slices.Clone(c.Find(receipt))
	at := slices.IndexFunc(records, isHeader)
	if at < 0 {
		return true
	}
	header := records[at]
	id, wasRefund := uint64(header.Used()>>2)<<32|uint64(header.Tag), header.Used()&1 != 0
	effects := slices.DeleteFunc(records, func(l table.Shard) bool { return isHeader(l) || l.End() <= now || l.Used()&1 != 0 })
	slices.SortFunc(effects, func(a, b table.Shard) int { return cmp.Or(cmp.Compare(b.Used(), a.Used()), cmp.Compare(a.Tag, b.Tag)) })
	for i := 1; i < len(effects); i++ {
		l := withTag(c.Find(id), effects[i].Tag)
		if l == nil || l.End() <= now {
			return false
		}
		end := l.End()
		undone := CopyOf(now, &effects[i])
		units := effects[i].Used() >> 1
		rule := Rule{Limit: MaxLimit, Period: time.Second} // its period only decides whether new shards are persistent
		if l.Is(table.Persistent) {
			rule.Period = time.Hour
		}
		undone.Used |= 1
		c.writeRecord(now, undone)
		var k Key
		k.Open(c, now, id, &rule)
		if wasRefund {
			k.takeIn(end, units, TakeOptions{})
		} else {
			k.Refund(undone.Tag, units)
		}
	}
	return true
}

// Put is Merge for a counter shard that this node has made, and that must be replicated. The node gets
// no right to increment it, since other nodes may make the same shard.
func (c *Counts) Put(now int64, shard Copy) bool {
	if !c.Merge(now, shard, false) {
		return false
	}
	c.Replicate(shard)
	return true
}

// RefundAndName is Refund. It also returns the first shard whose refunds it has raised and by how
// much, or AnyShard if there is none.
func (k *Key) RefundAndName(tag uint32, n int64) (in uint32, units int64) {
	var buffer [8]table.Shard
	before := append(buffer[:0], k.shards...)
	// Refund stops at a count of 0, which a duplicate that is yet to be undone could make it reach early.
	if len(k.counts.duplicates) > 0 && k.refundsAcrossShards() && k.refersToCurrentWindow(tag) {
		k.RefundCurrent(tag, n)
	} else {
		k.Refund(tag, n)
	}
	for i := range k.shards {
		l := &k.shards[i]
		units = l.Used()
		if !IsRefund(l) || isBucket(l.Tag) || l.End() <= k.now {
			continue
		}
		if earlier := withTag(before, l.Tag); earlier != nil {
			units -= earlier.Used()
		}
		if units > 0 {
			return l.Tag &^ refundBit, units
		}
	}
	return AnyShard, 0
}

// refersToCurrentWindow reports whether a refund's tag names no particular shard, or one that has not
// expired.
func (k *Key) refersToCurrentWindow(tag uint32) bool {
	l := withTag(k.shards, tag)
	return tag == AnyShard || l != nil && l.End() > k.now
}
