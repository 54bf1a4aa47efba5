package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// adjusted returns the sum of the adjustments of one count that the peer has received.
func (p *peer) adjusted(id uint64) (units int64) {
	for _, a := range all[wire.Adjustment](p) {
		if a.ID == id {
			units += a.Units
		}
	}
	return units
}

func (k key) adjusting(units int64) wire.Adjustment {
	return wire.Adjustment{ID: k.ID, Rule: k.Rule, Units: units, Tag: ownersTag, Current: true}
}

func TestAnOwnerWithholdsAMonthlyLeaseAndCountsOnlyWhatIsSpent(t *testing.T) {
	n, b, c, k, lease := lent(t, monthly)
	state := func() [2]int64 { return [2]int64{n.used(k), n.request(k, 0).Remaining} }
	equal(t, "counted by the response", lease.Counted, 1)
	equal(t, "used and remaining", state(), [2]int64{1, 500})
	spent := k.adjusting(30)
	spent.Lease = lease.Number
	b.send(spent)
	equal(t, "after a report", state(), [2]int64{31, 500})
	c.send(spent)
	equal(t, "after another node's report", state(), [2]int64{61, 470})
	equal(t, "after a new request of the lessee", b.ask(k.needing(10, 0)).Remaining, 460)

	o := n.request(k, 461)
	one[wire.Recall](b)
	spent.Units, spent.Unspent = 0, 70
	b.send(spent)
	is(t, "a request that needed the rest of the lease", o, admitted)
	equal(t, "at the end", state(), [2]int64{532, 69})
}

func TestAMonthlyLeaseThatEndsWithoutAnAdjustmentChangesNoCount(t *testing.T) {
	each(t, map[string]func(*peer, key, uint64){
		"it was never used":   func(b *peer, k key, number uint64) { b.send(wire.LeaseReport{ID: k.ID, Number: number}) },
		"its lessee has died": func(b *peer, _ key, _ uint64) { b.die() },
	}, func(t *testing.T, end func(*peer, key, uint64)) {
		n, b, _, k, lease := lent(t, func(n int64) count.Rule { return unconserved(monthly(n)) })
		n.request(k, 200)
		end(b, k, lease.Number)
		is(t, "a request for all that is left", n.request(k, 400), admitted)
		equal(t, "used", n.used(k), 601)
	})
}

func TestALesseeReportsTheMonthlyTokensThatItHasSpent(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", monthly(2000))
	number := n.borrow(b, k, 10)
	n.request(k, 3)
	n.run(heartbeat)
	report := one[wire.Adjustment](b)
	equal(t, "units, lease and unspent", fmt.Sprint(report.Units, report.Lease, report.Unspent), fmt.Sprint(3, number, 0))
	between(t, "the month of the tokens ends in", report.Rule.WindowLeft, 59*time.Second, time.Minute)

	n.request(k, 2)
	n.correct(k, -1, ownersTag)
	none[wire.Adjustment](b)
	n.correct(k, -2, ownersTag)
	equal(t, "a refund of reported units, at once", one[wire.Adjustment](b).Units, -1)
	n.request(k, 1)
	n.ReportUsage(n.now)
	n.flush()
	equal(t, "on demand", one[wire.Adjustment](b).Units, 1)

	n.run(2 * time.Second)
	report = one[wire.Adjustment](b)
	equal(t, "at the end", fmt.Sprint(report.Units, report.Unspent), "0 7")
	none[wire.TokenReturn](b)
	none[wire.LeaseReport](b)
}

func TestTheNodeThatRecallsAMonthlyLeaseGetsItsSpentTokens(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", monthly(2000))
	number := n.borrow(b, k, 10)
	n.request(k, 3)
	c.send(wire.Recall{ID: k.ID})
	report := one[wire.Adjustment](c)
	equal(t, "units, lease and forwarded", fmt.Sprint(report.Units, report.Lease, report.Forwarded), "3 0 true")
	equal(t, "the owner is told", one[wire.LeaseReport](b), wire.LeaseReport{ID: k.ID, Number: number})
	for _, p := range n.peers {
		p.send(wire.Recall{ID: k.ID})
		none[wire.Adjustment](p)
	}
	none[wire.LeaseReport](b)
}

func TestAMonthlyLeaseEndsWhenItsOwnerIsSilent(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", monthly(2000))
	n.borrow(b, k, 10)
	n.request(k, 3)
	b.silence()
	n.run(heartbeat)
	equal(t, "counted at the replica", c.adjusted(k.ID), 3)
	is(t, "the next request", n.request(k, 1), waiting)
}

func TestMonthlyTokensThatNoRequestUsesAreRefundedAtOnce(t *testing.T) {
	n, b, _ := trio(t)
	k, response := n.key("b", "c", monthly(2000)), grant(3, 100)
	response.Monthly, response.Counted = true, 3
	n.Abandon(n.now, k.ID, &n.request(k, 3).waiter)
	request := b.respond(response)
	equal(t, "of an abandoned request", b.adjusted(k.ID), -3)
	b.respondTo(request, response)
	refund := one[wire.Adjustment](b)
	equal(t, "of a late response", refund.Units, -3)
	equal(t, "its month ends in", refund.Rule.WindowLeft, response.Reset)
	none[wire.TokenReturn](b)
}

func TestMonthlyDebtsAndRefundsAreAdjustments(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", monthly(2000))
	n.correct(k, -2, ownersTag)
	n.correct(k, 5, ownersTag)
	equal(t, "by adjustments", b.adjusted(k.ID), 3)
	equal(t, "by a token request and a return", one[wire.TokenRequest](b).Debt == 5 || has[wire.TokenReturn](b), false)

	n.correct(k, 4, ownersTag)
	n.ReportUsage(n.now)
	o := n.request(k, 1)
	equal(t, "a debt behind a token request, on demand", b.adjusted(k.ID), 4)
	n.Timeout(n.now, k.ID, &o.waiter)
	n.flush()
	equal(t, "a request that timed out, at once", b.adjusted(k.ID), 1)
}

func TestARefundSaysWhetherItsUnitsAreKnownToBeOfThisMonth(t *testing.T) {
	type scenario struct {
		tag            uint32
		later          time.Duration
		known, current bool
	}
	each(t, map[string]scenario{
		"the last grant's shard":    {tag: ownersTag, current: true},
		"after that shard's end":    {tag: ownersTag, later: time.Minute},
		"another shard":             {tag: 2},
		"the caller knows the time": {tag: 2, known: true, current: true},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", "c", monthly(2000))
		n.borrow(b, k, 0)
		n.pause(s.later)
		if s.known {
			n.CorrectCurrent(n.now, k.costing(-1), s.tag)
		} else {
			n.Correct(n.now, k.costing(-1), s.tag)
		}
		n.flush()
		equal(t, "current", one[wire.Adjustment](b).Current, s.current)
	})
}

func TestACurrentRefundTakesEffectBeforeTheCopyOfItsCharge(t *testing.T) {
	type scenario struct {
		rule   count.Rule
		refund func(n *node, b *peer, k key)
		used   int64
	}
	adjustment := func(current bool) func(*node, *peer, key) {
		return func(_ *node, b *peer, k key) {
			a := k.adjusting(-3)
			a.Current = current
			b.send(a)
		}
	}
	own := func(units int64) func(*node, *peer, key) {
		return func(n *node, _ *peer, k key) { n.CorrectCurrent(n.now, k.costing(units), ownersTag) }
	}
	each(t, map[string]scenario{
		"a peer's":          {monthly(99), adjustment(true), 7},
		"of an unknown day": {monthly(99), adjustment(false), 10},
		"the node's own":    {monthly(99), own(-3), 7},
		"not monthly":       {hourly(99), own(-3), 10},
		"a higher cost":     {monthly(99), own(3), 13},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("a", "c", s.rule)
		s.refund(n, b, k)
		b.send(plainCopy(k.shard(ownersTag, 10)))
		equal(t, "used", n.used(k), s.used)
	})
}

func TestANewOwnerRefundsWhatTheFormerOneHasGrantedToIt(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "a", monthly(99))
	n.borrow(b, k, 0)
	b.become(wire.Guest)
	n.correct(k, -1, ownersTag)
	b.send(plainCopy(k.shard(ownersTag, 10)))
	equal(t, "used", n.used(k), 9)
}

func TestAnAdjustmentIsForwardedOnceAndARefundIsReplicatedAtOnce(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", monthly(99))
	a := k.adjusting(5)
	a.Lease = 3
	b.send(a)
	forwarded := one[wire.Adjustment](c)
	equal(t, "the lease, which is not the owner's", forwarded.Lease, 0)
	b.send(forwarded)
	equal(t, "used after one that was forwarded already", n.used(k), 5)
	none[plainCopy](c)
	forwarded.Units, forwarded.Tag = -2, count.AnyShard
	b.send(forwarded)
	equal(t, "copies after a refund", len(all[plainCopy](c)), 2)
}

func TestAnAdjustmentCountsOnceWhateverHappensToItsReceiver(t *testing.T) {
	faults := map[string]func(*node, *peer){
		"a short pause": func(n *node, b *peer) {
			n.run(2 * untilSilent)
			b.reconnect()
		},
		"a long pause": func(n *node, b *peer) {
			n.run(10 * time.Second)
			b.reconnect()
		},
		"a restart": func(_ *node, b *peer) { b.restart() },
		"a late restart": func(n *node, b *peer) {
			n.run(untilDead)
			b.restart()
		},
		"a removal": func(n *node, _ *peer) {
			n.setMembers("a", "c")
			n.run(untilDead)
			n.skip(2 * time.Minute)
		},
	}
	each(t, faults, func(t *testing.T, fault func(*node, *peer)) {
		for _, units := range []int64{5, -5} {
			n, b, c := trio(t)
			k, sentAt := n.key("b", "c", monthly(99)), n.now
			b.disconnect()
			n.CorrectCurrent(n.now, k.costing(units), ownersTag)
			n.flush()
			equal(t, "unreported since", n.UnreportedSince(), sentAt)
			fault(n, b)
			n.run(time.Second)
			equal(t, "the sum at all nodes", b.adjusted(k.ID)+c.adjusted(k.ID), units)
			equal(t, "is still unreported", n.UnreportedSince() < n.now, false)
		}
	})
}

func TestOnlyAnUnacknowledgedAdjustmentWithAnOppositeIsRepeatedAtTheReplica(t *testing.T) {
	type scenario struct {
		units                               int64
		current, acknowledged, replicaFails bool
		repeated                            int64
	}
	each(t, map[string]scenario{
		"a debt":                        {units: 5, repeated: 5},
		"an acknowledged one":           {units: 5, acknowledged: true},
		"a refund that may be too late": {units: -5},
		"a refund of this month":        {units: -5, current: true, repeated: -5},
		"the replica is silent too":     {units: 5, replicaFails: true},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t)
		k := n.key("b", "c", monthly(99))
		b.withholdsAcks = !s.acknowledged
		if s.replicaFails {
			c.silence()
		}
		if s.current {
			n.CorrectCurrent(n.now, k.costing(s.units), ownersTag)
		} else {
			n.Correct(n.now, k.costing(s.units), ownersTag)
		}
		n.run(heartbeat)
		equal(t, "adjustments while the owner responds", len(all[wire.Adjustment](b)), 1)
		b.silence()
		b.reconnect()
		n.run(heartbeat)
		if s.repeated != 0 {
			repetition := one[wire.Adjustment](c)
			equal(t, "repeated, for the replica itself", fmt.Sprint(repetition.Units, repetition.Forwarded), fmt.Sprint(s.repeated, true))
			equal(t, "the opposite", one[wire.Adjustment](b).Units, -s.repeated)
		}
		none[wire.Adjustment](b)
		none[wire.Adjustment](c)
	})
}

func TestAMonthlyGrantThatCannotBeDeliveredIsRefunded(t *testing.T) {
	each(t, map[string]func(*node, *peer){
		"the requester restarts": func(_ *node, b *peer) { b.restart() },
		"it has stopped": func(n *node, b *peer) {
			b.become(wire.Guest)
			b.die()
			n.run(3 * time.Second)
		},
		"this node stops": func(n *node, b *peer) {
			b.die()
			n.peer("c").die()
			n.Leave()
			n.until(time.Minute, n.Left)
		},
	}, func(t *testing.T, fault func(*node, *peer)) {
		n, b, _ := trio(t)
		k := n.key("a", "c", monthly(99))
		slots, hours := k.beside(1, k.Rule), k.beside(2, hourly(99))
		n.request(k, 10)
		n.request(slots, 10)
		b.deaf = true
		b.send(command(wire.Take, k.part(0)))
		b.post(k.needing(2, 0))
		b.send(command(wire.Take, k.part(3), slots.seat(), hours.part(1)), command(wire.Check, k.part(4)), command(wire.Take, k.part(98)))
		equal(t, "used at first", n.used(k), 15)
		fault(n, b)
		equal(t, "used", [3]int64{n.used(k), n.used(slots), n.used(hours)}, [3]int64{10, 10, 1})
		equal(t, "refunds that were malformed", n.Stats().Dropped, 0)
	})
}

func TestTheRefundOfAGrantWaitsForAPausedRequesterAndIsLeftOffTheInvoice(t *testing.T) {
	n, b, _ := trio(t)
	n.setMonths(10 * day)
	k, other := n.key("a", "c", monthly(99)), n.key("a", "c", monthly(99))
	n.request(k, 10)
	b.deaf = true
	b.post(k.needing(2, 0))
	b.post(other.needing(3, 0))
	equal(t, "billed while the requester responds", n.billed(thisMonth, k), 12)
	b.silence()
	equal(t, "billed while it is silent", n.billed(thisMonth, k), 10)
	shards, _, _ := n.ReadMonth(n.now, lastMonth, []uint64{k.ID}, nil)
	equal(t, "shards of last month", len(shards), 0)
	n.run(10 * time.Second)
	equal(t, "billed while it is dead", n.billed(thisMonth, k), 10)
	equal(t, "used, since it may have got the grant", n.used(k), 12)
	b.reconnect()
	n.run(time.Second)
	none[wire.TokenResponse](b)
	equal(t, "the refund that it gets in its place", b.adjusted(k.ID), -2)
}
