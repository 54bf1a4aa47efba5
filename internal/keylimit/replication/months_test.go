package replication_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const lastMonth, thisMonth, nextMonth = 1, 2, 3

// calendar returns the month with the given number, if thisMonth ends at the given time. All have 30 days.
func calendar(number int, end int64) replication.Month {
	end += int64(number-thisMonth) * int64(month)
	return replication.Month{Number: number, End: end, NextEnd: end + int64(month), Date: int64(number)}
}

// setMonths announces that this month ends after the given time, and returns that end.
func (n *node) setMonths(left time.Duration) (end int64) {
	end = n.now + int64(left)
	n.SetMonths(n.now, calendar(lastMonth, end), calendar(thisMonth, end))
	return end
}

func (n *node) beginNextMonth(end int64) {
	n.SetMonths(n.now, calendar(thisMonth, end), calendar(nextMonth, end))
}

func (n *node) billed(number int, k key) int64 {
	shards, _, _ := n.ReadMonth(n.now, number, []uint64{k.ID}, nil)
	for _, s := range shards {
		if s.ID != k.ID && s.Of != k.ID {
			n.t.Errorf("the month has a shard of another count: %+v", s)
		}
	}
	return replication.SumMonth(shards)[k.ID]
}

func (n *node) flags(number int) replication.MonthFlags {
	_, flags, _ := n.ReadMonth(n.now, number, nil, nil)
	return flags
}

// billing returns the only node of a cluster, a key of which it has admitted 7 units, and the month's end.
func billing(t *testing.T, rule count.Rule) (n *node, k key, end int64) {
	n, k = lone(t, rule)
	end = n.setMonths(10 * day)
	n.request(k, 7)
	return n, k, end
}

func TestAMonthsCountsCanBeBilledThroughoutTheNextMonth(t *testing.T) {
	ways := map[string]func(n *node, k key, end int64){
		"nothing else happens": func(*node, key, int64) {},
		"the node saves":       func(n *node, _ key, _ int64) { n.disk() },
		"the key is used again": func(n *node, k key, _ int64) {
			k.Rule.WindowLeft = month - time.Minute
			n.request(k, 2)
			equal(n.t, "billed in the next month", n.billed(nextMonth, k), 2)
		},
		"the node restarts": func(n *node, _ key, end int64) {
			disk := n.disk()
			n.restart()
			n.beginNextMonth(end)
			for _, s := range disk {
				n.Import(n.now, s)
			}
		},
	}
	each(t, ways, func(t *testing.T, event func(*node, key, int64)) {
		for _, rule := range []count.Rule{monthly(99), strict(monthly(99))} {
			n, k, end := billing(t, rule)
			between(t, "the counts are needed for", time.Duration(n.Horizon()-end), month, month+2*time.Hour)
			n.skip(10*day + time.Minute)
			n.beginNextMonth(end)
			event(n, k, end)
			n.pause(29 * day)
			equal(t, "billed", n.billed(thisMonth, k), 7)
			_, _, known := n.ReadMonth(n.now, lastMonth, nil, nil)
			equal(t, "the month before is known", known, false)
		}
	})
}

func TestOnlyTheSavedCountsThatEndWithAMonthAreArchived(t *testing.T) {
	n := alone(t)
	end := n.setMonths(time.Minute)
	k := n.key("a", "", count.Rule{Limit: 9, Period: month, WindowLeft: time.Minute})
	n.request(k, 1)
	n.request(k.beside(1, count.Rule{Limit: 9, Period: time.Minute}), 1)
	n.request(k.beside(2, bucket(60, time.Hour)), 1)
	n.submit(command(wire.Take, k.hold(0)))
	n.Restore(n.now, replication.Saved{Copy: count.Copy{ID: k.beside(3, k.Rule).ID, Tag: 2, Used: 1, TTL: 12 * time.Minute, Persistent: true}})
	equal(t, "flags before the end", n.flags(thisMonth), 0)
	n.disk()
	equal(t, "used after a save just before the end", n.used(k), 1)
	equal(t, "flags then", n.flags(thisMonth), 0)

	n.pause(13 * time.Minute)
	n.beginNextMonth(end)
	equal(t, "saved shards: the count and a flag", len(n.disk()), 2)
	equal(t, "flags", n.flags(thisMonth), replication.MonthArchived)
	equal(t, "flags of the new month", n.flags(nextMonth), 0)

	n.SetMonths(n.now)
	_, _, known := n.ReadMonth(n.now, thisMonth, nil, nil)
	equal(t, "known without monthly limits", known, false)
}

func TestAMonthIsArchivedFromADiskThatWasSavedBeforeItsEnd(t *testing.T) {
	for offset, billed := range map[time.Duration]int64{0: 7, -9 * time.Minute: 7, 9 * time.Minute: 7, -11 * time.Minute: 0, 11 * time.Minute: 0} {
		n, k := lone(t, monthly(99))
		n.beginNextMonth(n.now - int64(30*time.Minute))
		n.disk()
		equal(t, "flags of a node that did not run at the end", n.flags(thisMonth), 0)
		n.Import(n.now, replication.Saved{Copy: count.Copy{ID: k.ID, Tag: 2, Used: 7, TTL: offset - 30*time.Minute, Persistent: true}})
		equal(t, "billed", n.billed(thisMonth, k), billed)
		equal(t, "archived", n.flags(thisMonth) == replication.MonthArchived, billed > 0)
	}
}

func TestANewReplicaIsSentLastMonthsCounts(t *testing.T) {
	n, k, end := billing(t, monthly(99))
	n.pause(10*day + time.Second)
	n.beginNextMonth(end)
	n.setMembers("a", "b")
	b := n.connect("b")
	n.run(2 * heartbeat)
	equal(t, "sent", slices.ContainsFunc(all[plainCopy](b), func(c plainCopy) bool { return c.Used == 7 && c.ID != k.ID }), true)
}

func TestAResetRenewsAMonthButNotItsInvoice(t *testing.T) {
	for rule, billed := range map[count.Rule]int64{monthly(99): 7, {Limit: 99, Period: day, WindowLeft: 10 * day}: 0, {Limit: 99, Period: 10 * day}: 0} {
		n, k, _ := billing(t, rule)
		tag := n.request(k, 3).Tag
		n.submit(command(wire.Reset, k.part(0)))
		n.correct(k, -1, tag)
		n.correct(k, -2, tag)
		n.correct(k, -50, tag+2)
		equal(t, "used", n.used(k), 0)
		equal(t, "billed", n.billed(thisMonth, k), billed)
		equal(t, "flags", n.flags(thisMonth), 0)
	}
}

func TestARefundJustAfterTheEndOfAMonthLowersItsInvoice(t *testing.T) {
	for _, rule := range []count.Rule{monthly(99), strict(monthly(99))} {
		n, k, end := billing(t, rule)
		tag := n.request(k, 3).Tag
		n.skip(10*day + time.Minute)
		n.beginNextMonth(end)
		k.Rule.WindowLeft = month - time.Minute
		n.request(k, 5)
		n.correct(k, -3, tag)
		equal(t, "billed", [2]int64{n.billed(thisMonth, k), n.billed(nextMonth, k)}, [2]int64{7, 5})
	}
}

func TestAFullTableFlagsTheMonthWhoseCountItDrops(t *testing.T) {
	type scenario struct {
		rule count.Rule
		want replication.MonthFlags
	}
	each(t, map[string]scenario{
		"a month":        {monthly(99), replication.MonthTableFull},
		"a day":          {count.Rule{Limit: 99, Period: day, WindowLeft: day}, 0},
		"a strict month": {strict(monthly(99)), 0},
	}, func(t *testing.T, s scenario) {
		n, k := lone(t, s.rule)
		n.setMonths(10 * day)
		n.setTableSize(0)
		n.request(k, 1)
		equal(t, "flags", [2]replication.MonthFlags{n.flags(lastMonth), n.flags(thisMonth)}, [2]replication.MonthFlags{0, s.want})
	})

	n, k := lone(t, monthly(99))
	n.setMonths(10 * day)
	n.AddToMonth(n.now, lastMonth, k.ID, 5)
	n.AddToMonth(n.now, lastMonth, k.ID, 6)
	equal(t, "added to last month", n.billed(lastMonth, k), 11)
	n.setTableSize(0)
	n.AddToMonth(n.now, lastMonth, k.ID, 7)
	equal(t, "flags after an archived count was dropped", n.flags(lastMonth), replication.MonthTableFull)
}

func TestAWrongClockDoesNotKeepACountOutOfItsMonth(t *testing.T) {
	const early = 2 * time.Hour
	shard := func(k key) count.Copy {
		return count.Copy{ID: k.ID, Tag: 2, Used: 7, TTL: 10*day - early, Persistent: true}
	}
	type scenario struct {
		count  func(n *node, k key, end int64)
		billed int64
	}
	each(t, map[string]scenario{
		"the request's clock": {func(n *node, k key, _ int64) {
			k.Rule.WindowLeft -= early
			n.request(k, 7)
		}, 7},
		"a peer's clock": {func(n *node, k key, _ int64) {
			n.NoteClockSpread(early)
			n.NoteClockSpread(early / 4)
			n.Restore(n.now, replication.Saved{Copy: shard(k)})
		}, 7},
		"this node's, which was set": {func(n *node, k key, end int64) {
			n.SetMonths(n.now)
			n.setMonths(10*day - early)
			n.Restore(n.now, replication.Saved{Copy: shard(k)})
			n.setMonths(10 * day)
		}, 7},
		"no clock": {func(n *node, k key, _ int64) { n.Restore(n.now, replication.Saved{Copy: shard(k)}) }, 0},
	}, func(t *testing.T, s scenario) {
		n, k := lone(t, monthly(99))
		end := n.setMonths(10 * day)
		s.count(n, k, end)
		n.setMonths(10 * day) // as a node does regularly
		disk := n.disk()
		equal(t, "flags", n.flags(thisMonth), 0)

		n.pause(11 * day)
		n.restart()
		n.beginNextMonth(end)
		for _, saved := range disk {
			saved.TTL -= 11 * day
			n.Import(n.now, saved)
		}
		equal(t, "billed by a process that never saw that clock", n.billed(thisMonth, k), s.billed)
	})
}

func TestAMonthIsFlaggedIfItsCountsMayBeInAnother(t *testing.T) {
	type scenario struct {
		change func(n *node, end int64)
		moved  bool
	}
	move := func(by time.Duration, otherDate bool) func(*node, int64) {
		return func(n *node, end int64) {
			months := []replication.Month{calendar(lastMonth, end+int64(by)), calendar(thisMonth, end+int64(by))}
			if otherDate {
				months[1].Date += 100
			}
			n.SetMonths(n.now, months...)
		}
	}
	each(t, map[string]scenario{
		"another time zone":     {move(time.Hour, true), true},
		"one of a few minutes":  {move(9*time.Minute, true), false},
		"the clock, by an hour": {move(time.Hour, false), false},
		"the clock, by 8 days":  {move(-8*day, false), true},
		"a peer's, by 6 days":   {func(n *node, _ int64) { n.NoteClockSpread(6 * day) }, false},
		"a peer's, by 8 days":   {func(n *node, _ int64) { n.NoteClockSpread(8 * day) }, true},
		"after the month's end": {func(n *node, end int64) {
			n.pause(11 * day)
			move(time.Hour, true)(n, end)
		}, false},
		"before anything counted": {func(n *node, end int64) {
			n.restart()
			n.setMonths(10 * day)
			move(time.Hour, true)(n, end)
		}, false},
	}, func(t *testing.T, s scenario) {
		n, _, end := billing(t, monthly(99))
		s.change(n, end)
		equal(t, "moved", n.flags(thisMonth)&replication.MonthMoved != 0, s.moved)
		equal(t, "last month, which is long over", n.flags(lastMonth), 0)
	})
}

func TestTheTotalOfAMonthHasAllChargesAndRefundsOfItsLimit(t *testing.T) {
	n := newNode(t, "a")
	n.config.Slots = table.Slots // the IDs of totals are in any slot
	n.restart()
	end := n.setMonths(day)
	add := func(total int64, left time.Duration, units int64) {
		n.AddToTotal(n.now, &count.Rule{Limit: 9, Burst: total, Period: month, WindowLeft: left}, units)
	}
	read := func(number int, total int64) [2]int64 {
		charged, refunded := replication.TotalIDs(total)
		return [2]int64{n.billed(number, key{ID: charged}), n.billed(number, key{ID: refunded})}
	}
	add(1, day, 5)
	add(2, day, 100)
	add(1, day+month, 7)
	add(1, day, 6)
	n.run(heartbeat)
	add(1, day, -3)
	add(3, day, 0)
	n.run(heartbeat)
	equal(t, "this month", [2][2]int64{read(thisMonth, 1), read(thisMonth, 2)}, [2][2]int64{{11, 3}, {100, 0}})
	equal(t, "shards", n.Stats().Shards, 3)
	n.pause(day)
	n.beginNextMonth(end)
	n.run(heartbeat)
	equal(t, "a month that was not announced at the time", read(nextMonth, 1), [2]int64{7, 0})
}

func TestAMonthHasNoTotalsIfItsCountsWereSavedWithoutThem(t *testing.T) {
	noTotals := func(n *node, numbers ...int) (flagged [2]bool) {
		for i, number := range numbers {
			flagged[i] = n.flags(number)&replication.MonthNoTotals != 0
		}
		return flagged
	}
	n, _, _ := trio(t)
	n.setMonths(10 * day)
	n.Import(n.now, replication.Saved{Copy: count.Copy{ID: 3, Tag: 2, Used: 1, TTL: 10 * day}})
	equal(t, "a disk with totals", noTotals(n, lastMonth, thisMonth), [2]bool{})
	n.Import(n.now, replication.Saved{Copy: count.Copy{ID: 3, Tag: 2, Used: 1, TTL: 10 * day}, WithoutTotals: true})
	equal(t, "a disk without them, whose archive ends with this month", noTotals(n, lastMonth, thisMonth), [2]bool{false, true})
	n.Import(n.now, replication.Saved{Copy: count.Copy{ID: 5, Tag: 2, Used: 1, TTL: 10*day + time.Hour}, WithoutTotals: true})
	equal(t, "one with last month's archive", noTotals(n, lastMonth, thisMonth), [2]bool{true, true})
}

func TestAStrictMonthBillsWhatWasAdmittedAndNotWhatFailedRoundsHaveCounted(t *testing.T) {
	n, b, c := trio(t)
	n.setMonths(10 * day)
	k := n.key("a", "b", strict(monthly(99)))
	b.send(strictCopy(k.shard(ownersTag, 20)))
	equal(t, "billed without a separate bill", n.billed(thisMonth, k), 20)
	o := n.request(k, 3)
	b.vote(wire.NoWeight)
	c.vote(wire.NoWeight)
	n.run(2 * tick)
	b.vote(wire.CaughtUp)
	equal(t, "used", n.used(k), 26)
	equal(t, "billed after a failed round", n.billed(thisMonth, k), 23)
	n.correct(k, -1, o.Tag)
	equal(t, "billed after a refund", n.billed(thisMonth, k), 22)
}

func TestTheBillOfAStrictMonthFollowsTheCorrectionsOfItsRequests(t *testing.T) {
	type scenario struct {
		units       int64
		knownShard  bool
		current     bool
		adjustments int64
	}
	each(t, map[string]scenario{
		"a higher cost":                {units: 2, adjustments: 2},
		"a refund to a known shard":    {units: -2, knownShard: true, adjustments: -2},
		"one of a known month":         {units: -2, current: true, adjustments: -2},
		"one that may be of any month": {units: -2},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.setMonths(10 * day)
		k := n.key("b", "c", strict(monthly(99)))
		b.send(strictCopy(k.shard(2, 5)), strictCopy{ID: k.ID, Tag: 4, Used: 5, TTL: tick})
		n.run(tick)
		tag := uint32(4)
		if s.knownShard {
			tag = 2
		}
		if s.current {
			n.CorrectCurrent(n.now, k.costing(s.units), tag)
			n.flush()
		} else {
			n.correct(k, s.units, tag)
		}
		var billed int64
		for _, a := range all[wire.Adjustment](b) {
			billed += a.Units
		}
		equal(t, "billed", billed, s.adjustments)
	})
}
