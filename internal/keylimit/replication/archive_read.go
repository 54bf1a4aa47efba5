package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file reads a month's counts for invoices, and stores what is needed to bill a key whose
// counts were reset.

// MonthShard is one node's copy of a counter shard of one month.
type MonthShard struct {
	ID   uint64 `json:"i"` // of the count, even if the shard is archived
	Tag  uint32 `json:"t"`
	Used int64  `json:"u"`
	// Of is the strict count whose bill or doubtful units the shard holds, or 0.
	Of uint64 `json:"o,omitempty"`
	// Net is set if Used is a signed amount that already includes refunds, as for a refund that is not delivered yet.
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
func (a *archive) ReadMonth(now int64, month int, ids []uint64, to []MonthShard) (_ []MonthShard, flags MonthFlags, ok bool) {
	m := a.numbered(month)
	if m == nil {
		return to, 0, false
	}
	a.now = now
	a.flush()
	for _, id := range ids {
		to = a.appendMonth(to, m, id, 0)
		to = a.appendMonth(to, m, billID(id), id)
		to = a.appendMonth(to, m, doubtID(id), id)
	}
	to = a.appendUndelivered(to, m, ids)
	for _, l := range a.counts.Find(flagsID(month)) {
		flags |= MonthFlags(l.Tag)
	}
	return to, flags, true
}

func (a *archive) appendMonth(to []MonthShard, m *archiveMonth, id, of uint64) []MonthShard {
	for _, l := range a.counts.Find(archiveID(id, m.Number)) {
		to = append(to, MonthShard{ID: id, Of: of, Tag: l.Tag, Used: l.Used()})
	}
	for _, counts := range [...]*count.Counts{a.counts, a.strict} {
		for _, l := range counts.Find(id) {
			if a.monthOf(l.End()) == m {
				to = append(to, MonthShard{ID: id, Of: of, Tag: l.Tag, Used: l.Used()})
			}
		}
	}
	return to
}

// appendUndelivered appends the refunds that are waiting for an unreachable peer. Without them, an
// export during a failure could be too high.
func (a *archive) appendUndelivered(to []MonthShard, m *archiveMonth, ids []uint64) []MonthShard {
	for _, p := range a.peers {
		if p.live && !p.silent {
			continue
		}
		for since, items := range p.link.Fallbacks {
			for _, sent := range adjustmentsIn(items) {
				if sent.Units < 0 && slices.Contains(ids, sent.ID) && a.monthOf(since+int64(sent.Rule.WindowLeft)) == m {
					to = append(to, MonthShard{ID: sent.ID, Tag: uint32(a.Random()), Used: sent.Units, Net: true})
				}
			}
		}
	}
	return to
}

func adjustmentsIn(items []byte) (all []wire.Adjustment) {
	in := wire.NewReader()
	in.Load(items)
	for kind, ok := in.Next(); ok; kind, ok = in.Next() {
		if kind == wire.KindAdjustment {
			all = append(all, wire.Adjustment{})
			all[len(all)-1].Code(in)
		}
	}
	return all
}

// SumMonth merges the shards that the nodes have read, and returns the usage of each count.
func SumMonth(shards []MonthShard) map[uint64]int64 {
	type name struct {
		id  uint64
		tag uint32
	}
	merged := map[name]MonthShard{}
	used := map[uint64]int64{}
	strict := map[uint64]bool{}
	for _, s := range shards {
		if s.supersedes(merged[name{s.ID, s.Tag}]) {
			merged[name{s.ID, s.Tag}] = s
		}
		if s.Of != 0 {
			strict[s.Of] = true
		}
	}
	for _, s := range merged {
		refund := count.RefundTag(s.Tag)
		if s.Net {
			used[s.ID] += s.Used
		} else if s.Tag != refund {
			used[s.ID] += s.Used - merged[name{s.ID, refund}].Used
		}
	}
	for id := range strict {
		used[id] = max(used[billID(id)], used[id]-used[doubtID(id)]) // see strict_bill.go
		delete(used, billID(id))
		delete(used, doubtID(id))
	}
	for id, units := range used {
		used[id] = max(0, units)
	}
	return used
}

// supersedes reports whether s replaces another copy of the same shard. An owner's net amount wins over
// a copy that includes unspent tokens. Otherwise the higher amount wins.
func (s MonthShard) supersedes(other MonthShard) bool {
	if s.Net != other.Net {
		return s.Net
	}
	return s.Used >= other.Used
}

// AddToMonth stores a new shard that ReadMonth returns for the ID, and that no limit counts.
func (a *archive) AddToMonth(now int64, month int, id uint64, amount int64) {
	if m := a.numbered(month); m != nil {
		a.now = now
		tag := max(2, uint32(a.Random())<<1) // neither a bucket's tag nor a refund's
		a.store(a.shardOf(m, archiveID(id, month), tag, min(amount, table.MaxUsed), maxArchiveLevel))
	}
}
