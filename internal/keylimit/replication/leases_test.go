package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// lent returns a key with a limit of 601, of which b has spent 1 and holds 100 as a lease.
func lent(t *testing.T, rule func(int64) count.Rule) (n *node, b, c *peer, k key, lease wire.TokenResponse) {
	t.Helper()
	n, b, c = trio(t)
	k = n.key("a", "c", rule(601))
	lease = b.ask(k.needing(1, 100))
	equal(t, "tokens", lease.Tokens, 101)
	return n, b, c, k, lease
}

func TestALeaseIsAFractionOfWhatIsLeft(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(601))
	equal(t, "for a near node, half of a third", b.ask(k.needing(1, 1000)).Tokens, 1+100)
	equal(t, "the count that the replica has at once", one[plainCopy](b).Used, 101)
	equal(t, "used", n.used(k), 1)

	n, b, c := trio(t, far, withoutProtocol)
	k = n.key("a", "b", hourly(601))
	first := b.ask(k.needing(1, 1000))
	equal(t, "for the only far node, half", first.Tokens, 1+300)
	equal(t, "others hold tokens", first.Leased, false)
	second := c.ask(k.needing(6, 1000))
	equal(t, "for the second far node", second.Tokens, 6+49)
	equal(t, "others hold tokens", second.Leased, true)
	c.send(wire.LeaseReport{ID: k.ID, Number: second.Number})
	equal(t, "once the other lease is spent", b.ask(k.needing(5, 1000)).Tokens, 5+120)
}

func TestAnOwnerRecallsLeasedTokensBeforeItRefuses(t *testing.T) {
	n, b, c, k, lease := lent(t, hourly)
	equal(t, "a request that fits", c.ask(k.needing(500, 0)).Tokens, 500)
	is(t, "a check", n.request(k, 0), refused)
	none[wire.Recall](b)

	own := n.request(k, 30)
	c.post(k.needing(20, 50))
	taken := n.submit(command(wire.Take, k.part(40)))
	equal(t, "the recall", one[wire.Recall](b).ID, k.ID)
	none[wire.Recall](c)
	equal(t, "a peer's check is not held up", c.ask(k.needing(0, 0)).Remaining, 0)
	equal(t, "nor is a command's", n.submit(command(wire.Check, k.part(1))).done, true)

	partial := k.returning(5, lease.Tag)
	partial.All = false
	b.send(partial)
	b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number, Tokens: 95})
	is(t, "the own request after a mere refund", own, waiting)
	b.send(k.returning(95, lease.Tag))
	is(t, "the own request", own, admitted)
	equal(t, "the peer's tokens", one[wire.TokenResponse](c).Tokens, 20)
	equal(t, "the command", taken.OK, true)
	equal(t, "left", n.burst(k), 10)
	equal(t, "recalls", n.Stats().Recalls, 1)
}

func TestARequestThatFitsDoesNotOvertakeOneThatAwaitsARecall(t *testing.T) {
	n, b, c, k, _ := lent(t, hourly)
	n.request(k, 550)
	c.post(k.needing(1, 0))
	none[wire.TokenResponse](c)
	one[wire.Recall](b)
}

func TestTheReportThatALeaseIsSpentEndsItsRecall(t *testing.T) {
	n, b, c, k, lease := lent(t, hourly)
	o := n.request(k, 550)
	c.send(wire.LeaseReport{ID: k.ID, Number: lease.Number})
	b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number + 1})
	is(t, "the request after reports on other leases", o, waiting)
	b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number})
	is(t, "the request", o, refused)
}

func TestTheUnspentTokensOfAFailedLesseeAreWrittenOff(t *testing.T) {
	type scenario struct {
		fail func(*peer)
		wait time.Duration
	}
	each(t, map[string]scenario{
		"dead":               {fail: (*peer).die},
		"silent":             {fail: (*peer).silence},
		"restarted":          {fail: (*peer).restart},
		"ignores the recall": {fail: func(*peer) {}, wait: 150 * time.Millisecond},
	}, func(t *testing.T, s scenario) {
		n, b, _, k, lease := lent(t, func(n int64) count.Rule { return unconserved(hourly(n)) })
		b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number, Tokens: 60})
		s.fail(b)
		o := n.request(k, 550)
		between(t, "the wait", n.until(time.Second, func() bool { return o.OK }), s.wait, s.wait*12/10)
		equal(t, "left", n.burst(k), 10)
	})
}

func TestWrittenOffTokensCountAgainIfTheLesseeWasOnlyPaused(t *testing.T) {
	type scenario struct {
		then func(b *peer, k key, lease wire.TokenResponse)
		used int64
	}
	each(t, map[string]scenario{
		"it has spent them": {func(b *peer, k key, lease wire.TokenResponse) {
			b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number})
		}, 101},
		"it returns some":  {func(b *peer, k key, lease wire.TokenResponse) { b.send(k.returning(30, lease.Tag)) }, 71},
		"it asks for more": {func(b *peer, k key, _ wire.TokenResponse) { b.ask(k.needing(1, 0)) }, 102},
		"it reports on another lease": {func(b *peer, k key, lease wire.TokenResponse) {
			b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number + 1})
		}, 1},
		"it restarts": {func(b *peer, k key, _ wire.TokenResponse) {
			b.restart()
			b.ask(k.needing(1, 0))
		}, 2},
		"the key was reset": {func(b *peer, k key, _ wire.TokenResponse) {
			b.n.submit(command(wire.Reset, k.part(0)))
			b.ask(k.needing(1, 0))
		}, 1},
	}, func(t *testing.T, s scenario) {
		n, b, _, k, lease := lent(t, func(n int64) count.Rule { return unconserved(hourly(n)) })
		b.die()
		n.run(time.Second)
		b.reconnect()
		s.then(b, k, lease)
		equal(t, "remaining", n.request(k, 0).Remaining, 601-s.used)
	})
}

func TestTheNextProcessOfALesseeCannotReportOnItsLease(t *testing.T) {
	n, b, _, k, lease := lent(t, hourly)
	b.restart()
	b.send(wire.LeaseReport{ID: k.ID, Number: lease.Number})
	equal(t, "remaining", b.ask(k.needing(1, 0)).Remaining, 599)
	equal(t, "used", n.used(k), 2)
}

func TestTheAgeOfALeaseRefundsNothingAndItsRecordEndsAfterTwoMinutes(t *testing.T) {
	for age, recalls := range map[time.Duration]bool{110 * time.Second: true, 130 * time.Second: false} {
		n, b, _, k, _ := lent(t, hourly)
		n.skip(age)
		equal(t, "remaining", n.request(k, 0).Remaining, 500)
		n.request(k, 550)
		equal(t, "recalls", has[wire.Recall](b), recalls)
	}
}

func TestANewOwnerRecallsFromEveryNodeThatCouldHoldTheFormerOwnersTokens(t *testing.T) {
	type scenario struct {
		rule    count.Rule
		after   time.Duration
		recalls bool
	}
	each(t, map[string]scenario{
		"a leased limit":     {rule: hourly(1000), recalls: true},
		"a small limit":      {rule: hourly(500)},
		"a long time passed": {rule: hourly(1000), after: 2 * untilDead},
	}, func(t *testing.T, s scenario) {
		n := quintet(t)
		inherited, kept := n.key("b", "a", s.rule), n.key("a", "b", s.rule)
		b, c, d, e := n.peers[0], n.peers[1], n.peers[2], n.peers[3]
		b.send(plainCopy(inherited.shard(ownersTag, s.rule.Limit)), plainCopy(kept.shard(ownersTag, s.rule.Limit)))
		d.die()
		n.run(untilDead)
		e.silence()
		b.become(wire.Guest)
		n.run(s.after)
		is(t, "a request for a key that has not moved", n.request(kept, 1), refused)
		o := n.request(inherited, 1)
		equal(t, "recalls", has[wire.Recall](c), s.recalls)
		if !s.recalls {
			return
		}
		b.send(wire.TokenReturn{ID: inherited.ID, All: true})
		c.send(inherited.returning(1, ownersTag))
		is(t, "the request", o, admitted)
		is(t, "the next one, without another recall", n.request(inherited, 1), refused)
	})
}

func TestASubstituteRecallsFromAllButTheOwner(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "a", hourly(1000))
	b.send(plainCopy(k.shard(ownersTag, 1000)))
	request := k.needing(1, 0)
	request.Forwarded = true
	c.post(request)
	one[wire.Recall](c)
	none[wire.Recall](b)
}

func TestANewOwnerRecallsOnlyFromFarNodesTheTokensOfASmallLimitAndNeverOfASum(t *testing.T) {
	for rule, recalls := range map[count.Rule]bool{hourly(10): true, sum(hourly(10)): false} {
		n, b, c := trio(t, far)
		k := n.key("b", "a", rule)
		b.send(plainCopy(k.shard(ownersTag, rule.Capacity())))
		b.become(wire.Guest)
		n.request(k, 1)
		equal(t, "recalls", has[wire.Recall](c), recalls)
	}
}

func TestAKeyWithoutLeasesIsRefusedWithoutARecall(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(10))
	n.request(k, 10)
	equal(t, "the own request waits", n.request(k, 1).waited, false)
	b.ask(k.needing(1, 0))
	equal(t, "recalls", n.Stats().Recalls, 0)
}

func TestAnOwnerChecksAKeyAndOpensItsSlotsWithoutARecall(t *testing.T) {
	n, b, _, k, _ := lent(t, hourly)
	n.request(k, 500)
	equal(t, "a check waits", n.request(k, 0).waited, false)
	equal(t, "a slot", n.submit(command(wire.Take, k.seat())).OK, true)
	none[wire.Recall](b)
}

func TestTheLeaseOfADeadNodeIsWrittenOffOnlyOnceItHasExpired(t *testing.T) {
	n, b, _, k, _ := lent(t, func(n int64) count.Rule { return unconserved(hourly(n)) })
	b.die()
	equal(t, "remaining while it may still spend them", n.request(k, 0).Remaining, 500)
	n.run(time.Second)
	equal(t, "remaining later", n.request(k, 0).Remaining, 600)
}

func TestANodeThatLosesAKeyDuringARecallGrantsNothing(t *testing.T) {
	for _, isCommand := range []bool{false, true} {
		_, b, c, k, lease := lent(t, hourly)
		if isCommand {
			take := command(wire.Take, k.part(550))
			take.Number, take.Forwarded = 1, true
			b.send(take)
		} else {
			request := k.needing(550, 0)
			request.Debt, request.Forwarded = 1, true
			c.post(request)
		}
		one[wire.Recall](b)
		c.reliability.Demotes = true
		c.announce()
		b.send(wire.TokenReturn{ID: k.ID, Rule: k.Rule, Tokens: 100, Tag: lease.Tag, All: true})
		none[wire.TokenResponse](c)
		none[wire.Result](b)
		if isCommand {
			one[wire.Command](c)
		} else if got := one[wire.TokenRequest](c); got.Need != 550 || got.Debt != 0 {
			t.Errorf("the new owner gets %+v, want the need without the debt", got)
		}
	}
}

func TestARequestIsDroppedIfItsSenderRestartsDuringTheRecall(t *testing.T) {
	n, b, c, k, lease := lent(t, hourly)
	take := command(wire.Take, k.part(550))
	take.Number = 1
	c.send(take)
	c.restart()
	c.reliability.Demotes = true
	c.announce()
	b.send(wire.TokenReturn{ID: k.ID, Rule: k.Rule, Tokens: 100, Tag: lease.Tag, All: true})
	n.run(2 * tick)
	none[wire.Command](c)
}

func TestARequestReturnsToTheNodeThatHasForwardedItOnlyAtTheNextTick(t *testing.T) {
	n, b, _ := trio(t)
	request := n.key("b", "c", hourly(9)).needing(1, 0)
	request.Forwarded = true
	n.run(heartbeat)
	b.post(request)
	none[wire.TokenRequest](b)
	n.run(6 * tick)
	one[wire.TokenRequest](b)
}
