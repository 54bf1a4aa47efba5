package allowance

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// The test cluster's clock starts on 15 January 2027, at 08:00 UTC.
var otherCalendars = []calendar.Spec{{Zone: "Pacific/Kiritimati"}, {Zone: "Pacific/Honolulu", FirstDay: 15}, {FirstDay: 15}, {FirstDay: 31}, {}}

func (l *testCluster) useCalendar(t *testing.T, s calendar.Spec, group ...*member) {
	t.Helper()
	c, err := s.Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range group {
		m.calendar = c
		l.configure(m)
	}
}

func TestAChangeOfCalendarKeepsTheCountExactly(t *testing.T) {
	l := newTestCluster(1, 3, 20_000)
	l.syncs = true
	for _, s := range otherCalendars {
		l.rounds(20, l.nodes, 2)
		l.useCalendar(t, s, l.nodes...)
		l.rounds(10, l.nodes, 0)
		_, end := l.nodes[0].calendar.Window(calendar.Month, time.Unix(1_800_000_000, 0))
		if got := l.nodes[2].Status(l.now)[0]; got.Used != l.spent || !got.Ends.Equal(end) {
			t.Errorf("%+v: %d are spent until %v, status %+v", s, l.spent, end, got)
		}
	}
	l.rounds(200, l.nodes, 3)
	if l.spent != l.amount {
		t.Errorf("spent %d of %d", l.spent, l.amount)
	}
}

func TestRuleCountFollowsCalendar_NoChangeGivesAnAllowanceTwice(t *testing.T) {
	var used int64
	const seeds = 60
	for seed := range uint64(seeds) {
		l := newTestCluster(seed, 2+int(seed%4), 1000)
		next := otherCalendars[0]
		for range 2000 {
			switch m, x := l.nodes[l.IntN(len(l.nodes))], l.IntN(1000); {
			case x < 3:
				l.start(m)
			case x < 6:
				next = otherCalendars[l.IntN(len(otherCalendars))]
			case x < 12:
				l.syncs = l.IntN(4) > 0
			case x < 40:
				l.useCalendar(t, next, m) // each node switches at a different time
			case x < 140:
				l.spend(m, 1+l.Int64N(1<<(seed%8)))
			case x < 340:
				l.step(m)
			default:
				l.deliver(m, l.nodes[l.IntN(len(l.nodes))], l.IntN(3))
			}
			spendable := l.spent
			for _, m := range l.nodes {
				spendable += m.open[0].purse.Left()
			}
			if spendable > l.amount {
				t.Fatalf(`checker "allowance" objects at a peak of %d ppm: seed %d: %d are spent or in purses`, spendable*1e6/l.amount, seed, spendable)
			}
		}
		used += l.spent
	}
	if used < seeds*200 {
		t.Errorf("only %d were spent on average, so the schedules prove little", used/seeds)
	}
}

func TestRuleCalendarChangesLast_ItWaitsUntilItsEpochIsInForce(t *testing.T) {
	l := newTestCluster(1, 3, 5000)
	l.rounds(10, l.nodes, 1)
	m := l.nodes[0]
	m.pending = true // as if the other two nodes ran a version that rejects the epoch
	l.useCalendar(t, otherCalendars[0], m)
	m.Close()
	l.start(m)
	l.rounds(200, l.nodes, 1)
	if l.spent != l.amount {
		t.Errorf(`checker "allowance" objects at a peak of %d ppm: spent %d of %d`, l.spent*1e6/l.amount, l.spent, l.amount)
	}
}

func TestANodeThatMissedTheChangeBringsNoOldCountIntoALaterMonth(t *testing.T) {
	l := newTestCluster(1, 3, 5000)
	l.syncs = true
	l.rounds(40, l.nodes, 3)
	l.nodes[2].Close()
	l.useCalendar(t, calendar.Spec{FirstDay: 20}, l.nodes[:2]...)
	l.rounds(10, l.nodes[:2], 0)
	l.now += int64(7 * 24 * time.Hour)
	l.rounds(10, l.nodes[:2], 0)
	l.start(l.nodes[2])
	l.rounds(5, l.nodes, 0)
	l.useCalendar(t, calendar.Spec{FirstDay: 20}, l.nodes[2])
	l.spent = 0
	l.rounds(200, l.nodes, 3)
	if l.spent != l.amount {
		t.Errorf("spent %d of %d in the new month", l.spent, l.amount)
	}
}

func TestCountsOfAnotherLineageWithAnotherCalendarStillCount(t *testing.T) {
	old, fresh := newTestCluster(1, 1, 1000), newTestCluster(2, 1, 1000)
	old.useCalendar(t, otherCalendars[1], old.nodes...)
	old.rounds(10, old.nodes, 1)
	old.nodes[0].Retire()
	if !fresh.nodes[0].Inherit(old.nodes[0].Counts()) {
		t.Fatal("the counts are refused")
	}
	fresh.rounds(60, fresh.nodes, 1)
	if old.spent == 0 || old.spent+fresh.spent != 1000 {
		t.Errorf("spent %d and %d of 1000", old.spent, fresh.spent)
	}
}
