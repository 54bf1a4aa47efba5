package replication

import (
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// This file reads a month's counts for invoices, and stores what is needed to bill a key whose
// counts were reset.

// MonthShard is one node's copy of a counter shard of one month.
type MonthShard struct {
	ID   uint64 `json:"i"` // of the count, even if the shard is archived
	Tag  uint32 `json:"t"`
	Used int64  `json:"u"`
	// Net is set by the owner of a count that is still in use. Used then excludes refunds and
	// unspent leased tokens, which only the owner can read together with the shard.
	Net bool `json:"n,omitempty"`
}

func (a *archive) numbered(number int) *archiveMonth {
	for i := range a.months {
		if a.months[i].Number == number {
			return &a.months[i]
		}
	}
	return nil
}

// ReadMonth appends this node's shards of the given counts in a month, whether they are archived or
// not. It reports false if the month is not one of those passed to SetMonths.
func (c *Core) ReadMonth(now int64, month int, ids []uint64, to []MonthShard) (_ []MonthShard, flags MonthFlags, ok bool) {
	a := c.archive
	m := a.numbered(month)
	if m == nil {
		return to, 0, false
	}
	a.now = now
	a.flush()
	for _, id := range ids {
		for _, l := range a.counts.Find(archiveID(id, month)) {
			to = append(to, MonthShard{ID: id, Tag: l.Tag, Used: l.Used()})
		}
		for _, counts := range [...]*count.Counts{a.counts, a.strict} {
			for _, l := range counts.Find(id) {
				if !nearMonthEnd(l.End(), m.End) {
					continue
				}
				s := MonthShard{ID: id, Tag: l.Tag, Used: l.Used()}
				if counts == a.counts && a.owned(id) != 0 && l.End() > now && !count.IsRefund(&l) {
					refunded, _ := a.find(id, count.RefundTag(l.Tag))
					s.Used, s.Net = max(0, s.Used-refunded-c.owner.unspent(id, l.Tag)), true
				}
				to = append(to, s)
			}
		}
	}
	for _, l := range a.counts.Find(flagsID(month)) {
		flags |= MonthFlags(l.Tag)
	}
	return to, flags, true
}

// unspent returns the leased tokens of a shard that the lessees last reported as unspent.
func (o *owner) unspent(id uint64, tag uint32) (tokens int64) {
	if l := o.leases[id]; l != nil {
		for _, d := range l.lessees {
			if d.tag == tag {
				tokens += d.tokens
			}
		}
	}
	return tokens
}

// SumMonth merges the shards that the nodes have read, and returns the usage of each count.
func SumMonth(shards []MonthShard) map[uint64]int64 {
	type name struct {
		id  uint64
		tag uint32
	}
	merged := map[name]MonthShard{}
	for _, s := range shards {
		if known := merged[name{s.ID, s.Tag}]; s.Net && !known.Net || s.Net == known.Net && s.Used >= known.Used {
			merged[name{s.ID, s.Tag}] = s
		}
	}
	used := map[uint64]int64{}
	for _, s := range merged {
		if refund := count.RefundTag(s.Tag); s.Net {
			used[s.ID] += s.Used
		} else if s.Tag != refund {
			used[s.ID] += max(0, s.Used-merged[name{s.ID, refund}].Used)
		}
	}
	return used
}

// AddToMonth stores a new shard that ReadMonth returns for the ID, and that no limit counts.
func (c *Core) AddToMonth(now int64, month int, id uint64, amount int64) {
	a := c.archive
	if m := a.numbered(month); m != nil {
		a.now = now
		tag := max(2, uint32(a.Random())<<1) // neither a bucket's tag nor a refund's
		a.store(a.shardOf(m, archiveID(id, month), tag, min(amount, table.MaxUsed), maxArchiveLevel))
	}
}
