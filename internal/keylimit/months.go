package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// This file connects calendar months and keys to the archive of monthly counts, which
// replication/archive.go explains.

// Month is a month of the cluster's calendar. Its times are in that calendar's zone.
type Month struct{ Start, End time.Time }

func monthAt(days calendar.Calendar, t time.Time) Month {
	start, end := days.Window(calendar.Month, t)
	return Month{days.In(start), days.In(end)}
}

func monthsAt(days calendar.Calendar, now time.Time) (last, this Month) {
	this = monthAt(days, now)
	return monthAt(days, this.Start.Add(-time.Second)), this
}

// Number identifies the month between nodes.
func (m Month) Number() int { return m.Start.Year()*12 + int(m.Start.Month()) }

// String returns the year and the month in which m starts, such as 2027-02.
func (m Month) String() string { return m.Start.Format("2006-01") }

// Months returns the months whose usage can be read.
func (e *Entry) Months() (last, this Month) { return monthsAt(e.env.Calendar, e.env.Wall()) }

// Wall is [Limits.Wall].
func (e *Entry) Wall() time.Time { return e.env.Wall() }

// Wall returns the time by which this node tells days and months.
func (l *Limits) Wall() time.Time { return l.env.Wall() }

// MonthAt returns the month that contains t.
func (l *Limits) MonthAt(t time.Time) Month { return monthAt(l.env.Calendar, t) }

// ArchiveMonths makes the counter keep last month's counts if any of the limits has a monthly
// amount. Call it before counts are loaded, and then about once a second.
func (c *Counter) ArchiveMonths(limits []policy.Limit, days calendar.Calendar, wall time.Time) {
	if !slices.ContainsFunc(limits, HasMonthlyAmount) {
		c.With(func(core *replication.Core, now int64) { core.SetMonths(now) })
		return
	}
	last, this := monthsAt(days, wall)
	next := monthAt(days, this.End)
	c.With(func(core *replication.Core, now int64) {
		at := func(t time.Time) int64 { return now + int64(t.Sub(wall)) }
		core.SetMonths(now,
			replication.Month{Number: last.Number(), End: at(last.End), NextEnd: at(this.End), Date: last.End.Unix()},
			replication.Month{Number: this.Number(), End: at(this.End), NextEnd: at(next.End), Date: this.End.Unix()})
	})
}

// HasMonthlyAmount reports whether a limit counts calendar months for any key.
func HasMonthlyAmount(l policy.Limit) bool {
	if CountsMonths(l.Default) {
		return true
	}
	for _, byName := range []map[string]policy.Allowed{l.Plans, l.Keys} {
		for _, allowed := range byName {
			if CountsMonths(allowed) {
				return true
			}
		}
	}
	return false
}

// CountsMonths reports whether one of the amounts is for a calendar month.
func CountsMonths(allowed policy.Allowed) bool {
	return slices.ContainsFunc(allowed.Amounts, func(a policy.Amount) bool { return a.Calendar == calendar.Month })
}

// Hashes returns a key's hash under the current secret, and then those under former secrets.
func (e *Entry) Hashes(key Key) []uint64 { return append([]uint64{key.ID}, e.FormerHashes(key)...) }

// AppendMonthIDs appends the IDs of the counts that can hold a key's monthly usage. All plans share
// them. resets returns the [Override.Reset] values that a hash has had, including 0.
func (e *Entry) AppendMonthIDs(to []uint64, key Key, resets func(hash uint64) []uint64) []uint64 {
	month := &policy.Amount{Units: 1, Calendar: calendar.Month}
	kind := e.rule(&count.Rule{}, &e.Default, month)
	for i, hash := range e.Hashes(key) {
		unit := e.unit
		if i > 0 {
			unit = e.former[i-1].unit
		}
		for _, reset := range resets(hash) {
			to = append(to, countID(hash, scramble(kind+reset+unit)))
			for _, f := range e.countings {
				to = append(to, countID(hash, scramble(e.kindUnder(f.Counting, month)+reset+unit)))
			}
		}
	}
	return to
}

// ResetLogID returns the ID under which a month's archive lists the earlier resets of a key hash.
// Each reset moves the key to new count IDs, which could not be found again without this list.
func ResetLogID(hash uint64) uint64 { return countID(hash, 0) }

// ReportUsage sends the monthly usage that this node has admitted to the keys' owners, and waits until
// they have acknowledged it or ctx ends. It returns the age of the oldest usage that an owner may
// still lack, or 0.
func (c *Counter) ReportUsage(ctx context.Context) (unreported time.Duration) {
	var began int64
	c.With(func(core *replication.Core, now int64) {
		began = now
		core.ReportUsage(now)
	})
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		oldestCorrection := c.backlog.oldestMonthly()
		c.With(func(core *replication.Core, now int64) {
			unreported = 0
			if since := min(core.UnreportedSince(), oldestCorrection); since <= began {
				unreported = time.Duration(now-since) + replication.ReportDelay
			}
		})
		if unreported == 0 || ctx.Err() != nil {
			return unreported
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// ReadMonth is [replication.Core.ReadMonth]. It holds the lock for only a few IDs at a time.
func (c *Counter) ReadMonth(month int, ids []uint64) (shards []replication.MonthShard, flags replication.MonthFlags, ok bool) {
	const idsPerLock = 64
	for more := true; more; more = ok && len(ids) > 0 {
		n := min(len(ids), idsPerLock)
		c.With(func(core *replication.Core, now int64) {
			core.StoreTotals(now)
			shards, flags, ok = core.ReadMonth(now, month, ids[:n], shards)
			if n == len(ids) && core.IsInDoubt(month) {
				flags |= replication.MonthInDoubt
			}
		})
		ids = ids[n:]
	}
	return shards, flags, ok
}

// AddToMonth is [replication.Core.AddToMonth].
func (c *Counter) AddToMonth(m Month, id uint64, amount int64) {
	c.With(func(core *replication.Core, now int64) { core.AddToMonth(now, m.Number(), id, amount) })
}
