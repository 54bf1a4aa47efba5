package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// earlySettlement returns the settlement of a hold of 10 units that another owner has opened, and that hold's record.
func earlySettlement(k key, actual int64) (wire.Command, plainCopy) {
	record, ticket := heldElsewhere(k, 10)
	return settling(k.hold(10), wire.PartResult{Tag: ownersTag, Ticket: ticket}, actual), record
}

func TestASettlementOfAMonthlyHoldTakesEffectWhenTheHoldArrives(t *testing.T) {
	type scenario struct {
		rule       count.Rule
		actual     int64
		seat       bool
		healthyFor time.Duration
		kept       bool
	}
	each(t, map[string]scenario{
		"a lower cost":     {rule: monthly(99), actual: 4, kept: true},
		"a higher cost":    {rule: monthly(99), actual: 14, kept: true},
		"the same cost":    {rule: monthly(99), actual: 10},
		"a slot":           {rule: monthly(99), actual: 4, seat: true},
		"another period":   {rule: hourly(99), actual: 4},
		"a stable cluster": {rule: monthly(99), actual: 4, healthyFor: untilStable},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.setMonths(10 * day)
		n.run(s.healthyFor)
		k := n.key("a", "b", s.rule)
		m, record := earlySettlement(k, s.actual)
		m.Parts[0].Concurrent = s.seat
		n.submit(m)
		n.run(time.Second)
		equal(t, "an export must wait", n.UnreportedSince() < n.now, s.kept)
		b.send(plainCopy(k.shard(ownersTag, 10)), record)
		n.run(heartbeat)
		want := int64(10)
		if s.kept {
			want = s.actual
		}
		equal(t, "used", n.used(k), want)
		equal(t, "an export must still wait", n.UnreportedSince() < n.now, false)
		n.run(untilStable)
		equal(t, "flags", n.flags(thisMonth), 0)
	})

	n, k := lone(t, monthly(99))
	m, _ := earlySettlement(k, 4)
	n.submit(m)
	equal(t, "the only member waits for copies", n.UnreportedSince() < n.now+1, false)
}

func TestAKeptSettlementFollowsItsKeyToANewOwner(t *testing.T) {
	n, b, _ := trio(t)
	m, _ := earlySettlement(n.key("a", "b", monthly(99)), 4)
	n.submit(m)
	n.run(time.Second)
	n.Leave()
	n.run(time.Second)
	first := one[wire.Command](b)
	between(t, "the rest of its month", 10*day-first.Parts[0].Rule.WindowLeft, time.Second, 2*time.Second)
	n.run(2 * time.Second)
	equal(t, "its repetition", b.execute(false).Parts[0].Actual, 4)
	n.run(3 * time.Second)
	none[wire.Command](b)
}

func TestAMonthIsFlaggedIfACorrectionMayHaveComeBeforeItsCharge(t *testing.T) {
	type scenario struct {
		actual  int64
		passed  bool // another node has kept the settlement before
		arrives func(k key, record plainCopy) []any
		want    replication.MonthFlags
	}
	charge := func(k key, _ plainCopy) []any { return []any{plainCopy(k.shard(ownersTag, 10))} }
	each(t, map[string]scenario{
		"nothing arrives":       {actual: 4},
		"a charge, lower cost":  {actual: 4, arrives: charge, want: replication.MonthLostRefund},
		"a charge, higher cost": {actual: 14, arrives: charge, want: replication.MonthLostCorrection},
		"a right":               {actual: 4, arrives: func(k key, _ plainCopy) []any { return []any{right(k.shard(ownersTag, 10))} }, want: replication.MonthLostRefund},
		"a higher known shard":  {actual: 4, arrives: func(k key, _ plainCopy) []any { return []any{plainCopy(k.shard(2, 21))} }, want: replication.MonthLostRefund},
		"only known units": {actual: 4, arrives: func(k key, _ plainCopy) []any {
			return []any{plainCopy(k.shard(2, 20)), plainCopy(k.shard(3, 1)), plainCopy(k.beside(1, k.Rule).shard(2, 1))}
		}},
		"passed on, and nothing arrives": {actual: 4, passed: true, want: replication.MonthLostRefund},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.setMonths(10 * day)
		k := n.key("a", "b", monthly(99))
		b.send(plainCopy(k.shard(2, 20)))
		m, record := earlySettlement(k, s.actual)
		if s.passed {
			m.Span = time.Minute
		}
		n.submit(m)
		if s.arrives != nil {
			b.send(s.arrives(k, record)...)
		}
		n.submit(m)
		n.run(50 * time.Second)
		equal(t, "flags while copies may arrive", n.flags(thisMonth), 0)
		n.run(11 * time.Second)
		equal(t, "flags", n.flags(thisMonth), s.want)
	})
}

func TestASettlementThatWasPassedOnFlagsItsMonthOnlyIfItsHoldExpiredUnsettled(t *testing.T) {
	for state, want := range map[string]replication.MonthFlags{"open": 0, "closed": 0, "expired": replication.MonthLostRefund} {
		n, _, _ := trio(t)
		n.setMonths(10 * day)
		k := n.key("a", "b", monthly(99))
		part := k.hold(10)
		part.TTL = time.Second
		m := settling(part, n.submit(command(wire.Take, part)).Parts[0], 4)
		if state == "closed" {
			n.submit(m)
		}
		if state != "open" {
			n.run(time.Second)
		}
		if state == "expired" {
			n.submit(m)
			equal(t, "flags after a settlement that was not passed on", n.flags(thisMonth), 0)
		}
		m.Span = time.Minute
		n.submit(m)
		equal(t, "flags of a hold that is "+state, n.flags(thisMonth), want)
	}
}

func TestARefundThatStoppedAtZeroFlagsItsMonthIfTheChargeComesAfterAll(t *testing.T) {
	type scenario struct {
		rule     count.Rule
		replica  string
		used     int64
		arrives  bool
		exported bool // an export need not wait
		want     replication.MonthFlags
	}
	each(t, map[string]scenario{
		"it comes":                {rule: monthly(99), replica: "a", used: 2, arrives: true, want: replication.MonthLostRefund},
		"it does not":             {rule: monthly(99), replica: "a", used: 2, exported: true},
		"the refund was complete": {rule: monthly(99), replica: "a", used: 6, arrives: true, exported: true},
		"the node gets no copies": {rule: monthly(99), replica: "c", used: 2, want: replication.MonthLostRefund},
		"a day":                   {rule: count.Rule{Limit: 99, Period: day, WindowLeft: 10 * day}, replica: "c", used: 2, exported: true},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t)
		n.setMonths(10 * day)
		k := n.key("b", s.replica, s.rule)
		refund := settling(k.part(10), wire.PartResult{}, 4)
		refund.Forwarded = true
		b.send(plainCopy(k.shard(2, s.used)), refund)
		if s.arrives {
			b.send(plainCopy(k.shard(ownersTag, 10)))
		}
		c.die() // so that the cluster never becomes stable
		c.reconnect()
		equal(t, "an export need not wait", n.UnreportedSince() > n.now, s.exported)
		n.skip(time.Hour)
		equal(t, "flags", n.flags(thisMonth), s.want)
	})
}
