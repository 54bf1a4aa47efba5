package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// A monthly count expires when its month ends, which is just before the invoices are written. So a
// node does not discard a persistent shard that expires at the end of a month. It archives the
// shard: it stores it under another ID in the same slot, until the following month has ended.
//
// The archived shard keeps its tag. Archiving is therefore idempotent, and needs no coordination:
// the owner, the replica, a node that starts from last month's disk and a restored snapshot all
// produce copies of the same shard, which merge to the highest amount. To everything else,
// an archived shard is an ordinary persistent count that no request charges. It is
// replicated, handed over and saved like any other.
//
// A shard does not record its period. The daily counts of a month's last day, and other persistent
// counts that expire near the end of the month, are thus archived too, and never read.
//
// Strict counts are archived in the ordinary table, because a full strict table refuses requests.

const (
	// monthEndTolerance is how far a monthly shard's expiry may be from the end of its month. Clock
	// skew and delayed messages cause the difference. archive_spread.go widens it when that is too little.
	monthEndTolerance = int64(10 * time.Minute)
	// archiveGrace delays the expiry of archived shards, so that they are not archived again.
	archiveGrace = int64(time.Hour)
	// maxArchiveLevel keeps archived shards evictable, so that last month's keys cannot stop a full
	// table from limiting this month's.
	maxArchiveLevel = table.MaxLevel / 2
)

// Month is a calendar month in the times of this node's clock.
type Month struct {
	Number       int   // the same at all nodes, and never 0
	End, NextEnd int64 // of this month and of the following one
	Date         int64 // the end in Unix seconds, which changes with the calendar, but not with the clock
}

func (m *archiveMonth) keptUntil() int64 { return m.NextEnd + archiveGrace + m.spread }

// MonthFlags records events that affect whether a month's counts are complete. Each flag is stored
// as a shard, so it lasts as long as those counts.
type MonthFlags uint32

// The flags. Their values are the tags of their shards, so they must be even and must not change.
const (
	MonthArchived  MonthFlags = 2 << iota // a node has archived its counts of the month
	MonthTableFull                        // a full table dropped a count of the month
	MonthOlderNode                        // a node that does not archive was live when the month ended; only read from stored counts
	MonthMoved                            // the calendar was changed, or a clock was wrong by over a week, so counts may be in another month
	MonthNoTotals                         // a node that keeps no totals has counted in the month

	MonthLostCorrection // a higher cost may have come before the copy of its charge; see early.go
	MonthLostRefund     // the same for a lower cost or a refund, so no usage is missing
	MonthInDoubt        // an adjustment has taken effect twice, or a used grant was refunded; not stored, see doubts.go
)

// archive keeps the counts of the last month.
type archive struct {
	*cluster
	counts, strict *count.Counts
	replicator     *replicator

	months []archiveMonth // the last month and the current one; empty if no limit is monthly
	since  int64          // when this node began to archive
	// The tables report these while they are being modified, so they wait for flush.
	expired []table.Shard
	refunds []lateRefund

	totals totals
}

type archiveMonth struct {
	Month
	flags     MonthFlags // raised by this process
	spread    int64      // how much wider than monthEndTolerance the expiry times of its shards are spread
	collected [table.Slots]bool
}

// lateRefund is a refund to a shard that has expired, such as the tokens that were still leased
// when the month ended.
type lateRefund struct {
	id    uint64
	tag   uint32
	units int64
}

// SetMonths makes the node archive the counts of these months, which are the last month and the
// current one. Without months, it stops archiving. Call it before Import, and then regularly.
func (a *archive) SetMonths(now int64, months ...Month) {
	a.now = now
	a.flush()
	before := slices.Clone(a.months)
	if len(a.months) != len(months) {
		a.months, a.since = make([]archiveMonth, len(months)), now
		a.observe(a.counts)
		a.observe(a.strict)
	}
	for i, m := range months {
		a.months[i] = archiveMonth{}
		if k := slices.IndexFunc(before, func(b archiveMonth) bool { return b.Number == m.Number }); k >= 0 {
			a.months[i] = before[k]
		}
		a.months[i].Month = m
	}
	if len(before) > 0 && len(months) > 0 && a.Horizon() > now {
		a.noteMove(&before[len(before)-1])
	}
}

func (a *archive) current() *archiveMonth { return &a.months[len(a.months)-1] }

func (a *archive) observe(counts *count.Counts) {
	counts.OnDiscard = nil
	counts.OnLateRefund = nil
	counts.OnMonthly = nil
	if len(a.months) == 0 {
		return
	}
	counts.OnMonthly = a.noteExpiry
	counts.OnLateRefund = func(id uint64, tag uint32, units int64) { a.refunds = append(a.refunds, lateRefund{id, tag, units}) }
	counts.OnDiscard = func(now int64, l table.Shard) {
		if a.isDue(now, &l) {
			a.expired = append(a.expired, l)
		} else if l.End() > now && l.ID%2 == 1 && counts == a.counts { // a strict limit refuses what it cannot count
			a.noteDropped(l.End())
		}
	}
}

// isDue reports whether a shard has expired at the end of a month.
func (a *archive) isDue(now int64, l *table.Shard) bool {
	return l.End() <= now && l.Is(table.Persistent) && a.endingAt(l.End()) != nil
}

// noteDropped records that the table had no space for a shard with this expiry time.
func (a *archive) noteDropped(end int64) {
	for i := range a.months {
		if m := &a.months[i]; m.near(end, m.End) || m.near(end, m.keptUntil()) {
			m.flags |= MonthTableFull
		}
	}
}

// collect archives the shards of a slot that are due. It scans the slot only around a month's end.
func (a *archive) collect(now int64, slot int) {
	for i := range a.months {
		m := &a.months[i]
		a.shareSpread(now, m, slot)
		if m.collected[slot] || now < m.End-m.tolerance() {
			continue
		}
		a.now, m.collected[slot] = now, now > m.End+m.tolerance()
		a.noteEnd(m)
		for _, counts := range [...]*count.Counts{a.counts, a.strict} {
			for shards := counts.Next(slot, table.First(slot)); shards != nil; {
				id := shards[0].ID
				a.takeDue(counts, id)
				shards = counts.After(id)
			}
		}
	}
	a.flush()
}

// noteEnd raises the flags of a month that has ended while this node was archiving. That cannot wait
// for the first due shard, because a snapshot exports the slot of the flags before all others.
func (a *archive) noteEnd(m *archiveMonth) {
	if a.since < m.End && m.End <= a.now {
		m.flags |= MonthArchived
	}
}

// takeDue moves the due shards of one count out of its table, which makes space for their archived
// copies.
func (a *archive) takeDue(counts *count.Counts, id uint64) {
	from := len(a.expired)
	for _, l := range counts.Find(id) {
		if a.isDue(a.now, &l) {
			a.expired = append(a.expired, l)
		}
	}
	for _, l := range a.expired[from:] {
		counts.Remove(id, l.Tag)
	}
}

// flush stores the queued shards, refunds and flags.
func (a *archive) flush() {
	for _, r := range a.refunds {
		a.takeDue(a.counts, r.id)
		a.takeDue(a.strict, r.id)
	}
	for i := 0; i < len(a.expired); i++ { // storing a shard can queue more
		l := a.expired[i]
		if shard, ok := a.archived(count.Copy{ID: l.ID, Tag: l.Tag, Used: l.Used(), Level: l.Level(), TTL: time.Duration(l.End() - a.now)}); ok {
			a.store(shard)
		}
	}
	a.expired = nil
	for i := range a.months {
		m := &a.months[i]
		for _, r := range a.refunds {
			a.refund(m, r)
		}
		a.storeFlags(m)
	}
	a.refunds = nil
}

// archived converts an expired shard to its archived form. It reports false if the shard did not
// expire at the end of a month.
func (a *archive) archived(shard count.Copy) (_ count.Copy, ok bool) {
	m := a.endingAt(a.now + int64(shard.TTL))
	// Token buckets have the tag AnyShard, and the records of holds and bans have even IDs.
	if m == nil || shard.Tag == count.AnyShard || shard.ID%2 == 0 {
		return shard, false
	}
	if shard.TTL <= 0 { // otherwise the count is being reset, and the month has not ended
		m.flags |= MonthArchived
	}
	return a.shardOf(m, archiveID(shard.ID, m.Number), shard.Tag, shard.Used, min(shard.Level, maxArchiveLevel)), true
}

// shardOf returns a shard that lasts as long as the month's archive.
func (a *archive) shardOf(m *archiveMonth, id uint64, tag uint32, used, level int64) count.Copy {
	return count.Copy{ID: id, Tag: tag, Used: used, Level: level, TTL: time.Duration(max(1, m.keptUntil()-a.now)), Persistent: true}
}

// store adds a shard to the table, and sends it to the other nodes that store its slot.
func (a *archive) store(shard count.Copy) {
	if !a.counts.Merge(a.now, shard, false) {
		a.noteDropped(a.now + int64(shard.TTL))
	}
	a.replicator.copy(shard)
}

// beforeReset archives a monthly count that is about to be deleted, because a reset renews the
// key's amount, but does not cancel its invoice.
func (a *archive) beforeReset(id uint64, r *count.Rule) {
	const shortestMonth = 27 * 24 * time.Hour
	if r.WindowLeft == 0 || r.Period < shortestMonth {
		return
	}
	a.expired = append(a.expired, a.counts.Find(id)...)
	a.flush()
}

// find returns the amount of an unexpired shard in the ordinary table.
func (a *archive) find(id uint64, tag uint32) (used int64, found bool) {
	for _, l := range a.counts.Find(id) {
		if l.Tag == tag && l.End() > a.now {
			return l.Used(), true
		}
	}
	return 0, false
}

func (a *archive) refund(m *archiveMonth, r lateRefund) {
	id := archiveID(r.id, m.Number)
	if _, found := a.find(id, r.tag); found {
		earlier, _ := a.find(id, count.RefundTag(r.tag))
		a.store(a.shardOf(m, id, count.RefundTag(r.tag), min(earlier+r.units, table.MaxUsed), maxArchiveLevel))
	}
}

func (a *archive) storeFlags(m *archiveMonth) {
	for flag := MonthArchived; flag <= m.flags && a.now < m.keptUntil(); flag <<= 1 {
		if _, found := a.find(flagsID(m.Number), uint32(flag)); m.flags&flag != 0 && !found {
			a.counts.SetCapacity(a.counts.Len() + 1) // the flag that says that the table is full must fit too
			a.store(a.shardOf(m, flagsID(m.Number), uint32(flag), 1, count.KeptLevel))
			a.counts.SetCapacity(a.MaxShards)
		}
	}
}

// extend returns how long counts that expire by horizon are still needed.
func (a *archive) extend(horizon int64) int64 {
	if len(a.months) > 0 && horizon >= a.current().End-a.current().tolerance() {
		return max(horizon, a.current().keptUntil())
	}
	return horizon
}

// archiveID returns the ID under which a count of the given month is archived. These IDs are saved
// to disk, so the function must not change.
func archiveID(id uint64, month int) uint64 {
	return table.First(table.SlotOf(id)) | mix(id+mix(uint64(month)))/table.Slots | 1
}

func flagsID(month int) uint64 { return archiveID(0, month) }

// Horizon returns the latest expiry time of any persistent count, or 0 if there has been none. For a
// monthly count, that is the expiry of its archived copy.
func (a *archive) Horizon() int64 {
	return a.extend(max(a.counts.Horizon(), a.strict.Horizon()))
}
