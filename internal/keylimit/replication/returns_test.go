package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// borrow has a played owner lease so many spare tokens to the node, and returns the lease's number.
func (n *node) borrow(owner *peer, k key, spare int64) uint64 {
	n.t.Helper()
	response := grant(1+spare, 1000)
	if k.Rule.Monthly() && !k.Rule.Strict {
		response.Monthly, response.Counted = true, 1
	}
	n.request(k, 1)
	return owner.respond(response).Number
}

func TestLeasedTokensAdmitRequestsLocallyUntilTheyAreSpent(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(2000))
	n.borrow(b, k, 10)
	for _, left := range []int64{1007, 1004, 1001} {
		equal(t, "verdict", n.request(k, 3).Verdict, replication.Verdict{OK: true, Tag: ownersTag, Remaining: left, Reset: time.Minute})
	}
	is(t, "a check", n.request(k, 0), admitted)
	none[wire.TokenRequest](b)
	is(t, "a request above the rest", n.request(k, 3), waiting)
	equal(t, "the return of the rest", one[wire.TokenReturn](b), k.returning(1, ownersTag))
	none[wire.LeaseReport](b)
}

func TestALeaseEndsEarlyIfItsTokensMayNoLongerCount(t *testing.T) {
	each(t, map[string]func(*node, *key){
		"a second has passed": func(n *node, _ *key) { n.pause(time.Second) },
		"another limit":       func(_ *node, k *key) { k.Rule.Limit++ },
		"another burst":       func(_ *node, k *key) { k.Rule.Burst++ },
	}, func(t *testing.T, change func(*node, *key)) {
		n, b, _ := trio(t)
		k := n.key("b", "c", bucket(2000, time.Hour))
		n.borrow(b, k, 10)
		n.request(k, 1)
		change(n, &k)
		is(t, "the next request", n.request(k, 1), waiting)
		equal(t, "returned", one[wire.TokenReturn](b).Tokens, 9)
	})
}

func TestUnusedTokensAreReturnedAfterAQuarterOfThePeriodAtMost(t *testing.T) {
	type scenario struct{ roundTrip, period, validFor, kept time.Duration }
	each(t, map[string]scenario{
		"near":                {0, time.Hour, time.Hour, time.Second},
		"near, short period":  {0, time.Second, time.Hour, 250 * time.Millisecond},
		"far":                 {farRoundTrip, time.Hour, time.Hour, 15 * time.Second},
		"far, short period":   {farRoundTrip, 8 * time.Second, time.Hour, 2 * time.Second},
		"far, short validity": {farRoundTrip, time.Hour, 3 * time.Second, 3 * time.Second},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, func(p *peer) { p.roundTrip = s.roundTrip })
		response := grant(10, 1000)
		response.ValidFor = s.validFor
		n.request(n.key("b", "c", count.Rule{Limit: 2000, Period: s.period}), 1)
		b.respond(response)
		between(t, "kept", n.until(time.Minute, func() bool { return has[wire.TokenReturn](b) }), s.kept, s.kept+100*time.Millisecond)
	})
}

func TestALesseeReportsItsUnspentTokensTenTimesASecondWhileTheyChange(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(2000))
	number := n.borrow(b, k, 60)
	n.run(heartbeat)
	none[wire.LeaseReport](b)
	for range 50 {
		n.request(k, 1)
		n.run(tick)
	}
	n.run(heartbeat)
	reports := all[wire.LeaseReport](b)
	between(t, "reports", len(reports), 5, 6)
	equal(t, "the last report", reports[len(reports)-1], wire.LeaseReport{Number: number, ID: k.ID, Tokens: 10})

	n.burst(k)
	n.request(k, 1)
	equal(t, "the report of a spent lease", one[wire.LeaseReport](b), wire.LeaseReport{Number: number, ID: k.ID})
	b.respond(grant(1, 1000))
	n.run(2 * time.Second)
	none[wire.LeaseReport](b)
	none[wire.TokenReturn](b)
	none[wire.Adjustment](b)
}

func TestOnlyTheNodesThatStoreAKeyCanRecallItsTokens(t *testing.T) {
	type scenario struct {
		rule     count.Rule
		from     string
		returned int64
	}
	each(t, map[string]scenario{
		"the owner":           {hourly(2000), "b", 10},
		"the replica":         {hourly(2000), "c", 10},
		"another node":        {hourly(2000), "d", 0},
		"the owner, strict":   {strict(hourly(2000)), "b", 10},
		"the replica, strict": {strict(hourly(2000)), "c", 0},
	}, func(t *testing.T, s scenario) {
		n := quintet(t)
		k, b, from := n.key("b", "c", s.rule), n.peer("b"), n.peer(s.from)
		n.borrow(b, k, 10)
		from.send(wire.Recall{ID: k.ID})
		got, diverted := one[wire.TokenReturn](from), s.returned > 0 && from != b
		equal(t, "returned", got.Tokens, s.returned)
		equal(t, "the receiver must not pass them on", got.Forwarded, diverted)
		equal(t, "the owner is told that the lease has ended", has[wire.LeaseReport](b), diverted)
		equal(t, "tokens left", int64(n.burst(k)), 10-s.returned)

		from.send(wire.Recall{ID: k.ID})
		equal(t, "the response without tokens", one[wire.TokenReturn](from), wire.TokenReturn{ID: k.ID, All: true})
	})
}

func TestTokensGoToTheNewOwnerWhenAKeyMoves(t *testing.T) {
	n, b, c := trio(t)
	moves, stays := n.key("b", "c", hourly(2000)), n.key("c", "b", hourly(2000))
	n.borrow(b, moves, 10)
	n.borrow(c, stays, 20)
	b.become(wire.Guest)
	equal(t, "the return", one[wire.TokenReturn](c), moves.returning(10, ownersTag))
	equal(t, "unspent, as the former owner is told", one[wire.LeaseReport](b).Tokens, 0)
	equal(t, "tokens of the other key", n.burst(stays), 20)
}

func TestARefundIsRepeatedAtTheNextOwnerUnlessItWasAcknowledgedOrIsStrict(t *testing.T) {
	type scenario struct {
		rule                   count.Rule
		acknowledged, repeated bool
	}
	each(t, map[string]scenario{
		"lost":           {rule: hourly(100), repeated: true},
		"acknowledged":   {rule: hourly(100), acknowledged: true},
		"strict":         {rule: strict(hourly(100))},
		"strict monthly": {rule: strict(monthly(100))},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t)
		k := n.key("b", "c", s.rule)
		b.mute = !s.acknowledged
		n.correct(k, -3, ownersTag)
		n.run(tick)
		b.disconnect()
		n.run(untilSilent)
		if s.repeated {
			equal(t, "the repetition", one[wire.TokenReturn](c), wire.TokenReturn{ID: k.ID, Rule: k.Rule, Tokens: 3, Tag: ownersTag, Forwarded: true})
		}
		equal(t, "the invoice allows for its loss", has[strictCopy](c), s.rule.Monthly())
		n.run(untilDead)
		none[wire.TokenReturn](c)
	})
}

func TestARefundIsRepeatedAtTheNextProcessOfItsOwner(t *testing.T) {
	n, b, _ := trio(t)
	b.disconnect()
	n.correct(n.key("b", "c", hourly(100)), -3, ownersTag)
	b.restart()
	n.run(heartbeat)
	equal(t, "returned", one[wire.TokenReturn](b).Tokens, 3)
}

func TestAReplicaThatRecallsGetsTheTokensThatTheOwnerHasNotAcknowledged(t *testing.T) {
	for from, want := range map[string]int64{"b": 0, "c": 3, "d": 0} {
		n := quintet(t)
		k, b := n.key("b", "c", hourly(100)), n.peer("b")
		b.withholdsAcks = true
		n.correct(k, -3, ownersTag)
		n.correct(k.beside(1, k.Rule), -5, ownersTag)
		b.inbox = nil
		n.peer(from).send(wire.Recall{ID: k.ID})
		var returned int64
		for _, r := range all[wire.TokenReturn](n.peer(from)) {
			returned += r.Tokens
		}
		equal(t, "returned to "+from, returned, want)
	}
}

func TestTokensOfASilentOwnerAreReturnedToItsReplica(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", hourly(2000))
	n.borrow(b, k, 10)
	b.silence()
	n.request(k, 11)
	got := one[wire.TokenReturn](c)
	equal(t, "returned", got.Tokens, 10)
	equal(t, "the replica must not pass them on", got.Forwarded, true)
}

func TestACorrectionUsesTheLeaseAndTheDebtBeforeItNeedsAMessage(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(2000))
	n.borrow(b, k, 10)
	n.correct(k, 4, ownersTag)
	n.correct(k, -1, ownersTag)
	none[wire.TokenRequest](b)
	none[wire.TokenReturn](b)
	n.correct(k, -2, ownersTag+2)
	equal(t, "the refund of another shard's units", one[wire.TokenReturn](b).Tokens, 2)

	n.correct(k, 12, ownersTag)
	n.correct(k, 6, ownersTag)
	n.correct(k, -4, ownersTag)
	request := b.respond(grant(0, 900))
	equal(t, "the debt beyond the lease", request.Debt, 5)
	equal(t, "the tokens that a debt leases", request.Spare, 0)
	equal(t, "the debt that a refund has lowered", b.respond(grant(0, 900)).Debt, 2)
	none[wire.TokenReturn](b)
	n.correct(k, -1, ownersTag)
	equal(t, "the refund without a lease", one[wire.TokenReturn](b).Tokens, 1)
}

func TestACorrectionDoesNotUseALeaseThatHasExpired(t *testing.T) {
	for _, units := range []int64{4, -4} {
		n, b, _ := trio(t)
		k := n.key("b", "c", hourly(2000))
		n.borrow(b, k, 10)
		n.pause(time.Second)
		n.correct(k, units, ownersTag)
		if units > 0 {
			equal(t, "debt", one[wire.TokenRequest](b).Debt, units)
		} else {
			equal(t, "the first return", all[wire.TokenReturn](b)[0].Tokens, -units)
		}
	}
}

func TestADebtAloneLeasesNothingFromAFarOwner(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
	k := n.key("b", "c", hourly(2000))
	n.request(k, 100)
	b.respond(grant(0, 1000))
	n.correct(k, 5, ownersTag)
	equal(t, "spare tokens", one[wire.TokenRequest](b).Spare, 0)
}

// A sum stops at 0, so an addition must not overtake the subtraction before it.
func TestARequestForASumWaitsUntilTheOwnerHasThisNodesRefund(t *testing.T) {
	type scenario struct {
		rule              count.Rule
		otherKey, arrived bool
		waits             bool
	}
	each(t, map[string]scenario{
		"in transit":        {rule: sum(hourly(9)), waits: true},
		"acknowledged":      {rule: sum(hourly(9)), arrived: true},
		"of another key":    {rule: sum(hourly(9)), otherKey: true},
		"an ordinary limit": {rule: hourly(9)},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", "c", s.rule)
		b.withholdsAcks = !s.arrived
		n.correct(k, -1, ownersTag)
		if s.otherKey {
			k = k.beside(1, k.Rule)
		}
		n.request(k, 1)
		equal(t, "waits", !has[wire.TokenRequest](b), s.waits)
		b.withholdsAcks = false
		b.announce()
		one[wire.TokenRequest](b)
	})
}

func TestARefundAndTheNextRequestForASumShareAPacket(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", sum(hourly(9)))
	b.withholdsAcks = true
	n.Correct(n.now, k.costing(-1), ownersTag)
	n.request(k, 1)
	one[wire.TokenRequest](b)
}

func TestARequestForASumDoesNotWaitForARefundToAFailedOwner(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", sum(hourly(9)))
	b.disconnect()
	n.correct(k, -1, ownersTag)
	n.request(k, 1)
	n.run(untilSilent)
	one[wire.TokenRequest](c)
}

func TestLeasedTokensOfAConservedKeyAreReturnedToOneNodeOnly(t *testing.T) {
	for _, unconserved := range []bool{false, true} {
		n, b, c := trio(t)
		rule := hourly(2000)
		rule.Unconserved = unconserved
		n.borrow(b, n.key("b", "c", rule), 10)
		b.withholdsAcks = true
		n.until(time.Minute, func() bool { return has[wire.TokenReturn](b) })
		b.die()
		equal(t, "the next owner gets them too", has[wire.TokenReturn](c), unconserved)
	}
}

func TestOnlyTheOwnerOfAKeyGetsItsDebtWithAConfirmation(t *testing.T) {
	n, b, c := trio(t, far, func(p *peer) { p.session.GrantsReserves = true })
	k := n.key("b", "c", hourly(600))
	for range 3 { // the first is reported at once
		equal(t, "a request", n.request(k, 1).String(), admitted)
	}
	for i, p := range []*peer{c, b} {
		p.send(wire.Closure{ID: k.ID, Number: 1, For: time.Hour})
		n.run(2 * tick)
		equal(t, "the debt for "+p.name, one[wire.Closed](p).Debt, []int64{0, 2}[i])
	}
}
