package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestWithoutAResponseARequestIsDecidedFromTheLastKnownCount(t *testing.T) {
	type scenario struct {
		rule  count.Rule
		known int64
		want  replication.Verdict
	}
	each(t, map[string]scenario{
		"units are left": {hourly(10), 8, replication.Verdict{OK: true}},
		"too few are":    {hourly(10), 9, replication.Verdict{Cause: wire.Spent}},
		"strict":         {strict(hourly(10)), 0, replication.Verdict{Cause: wire.Unreachable}},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", "a", s.rule)
		b.send(plainCopy(k.shard(ownersTag, s.known)))
		o := n.request(k, 2)
		about(t, "the wait", n.until(time.Minute, func() bool { return o.verdicts > 0 }), 2500*time.Millisecond)
		equal(t, "verdict", replication.Verdict{OK: o.OK, Cause: o.Cause}, s.want)
		n.Timeout(n.now, k.ID, &o.waiter)
		equal(t, "verdicts", o.verdicts, 1)
		equal(t, "requests that timed out", n.Stats().TimedOut, 1)
	})
}

func TestARequestWhoseCallerHasLeftIsRefusedAndItsTokensAreReturned(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	o := n.request(k, 3)
	n.Abandon(n.now, k.ID, &o.waiter)
	equal(t, "verdict", o.Verdict, replication.Unanswered())
	b.respond(grant(3, 50))
	n.run(2 * time.Second)
	equal(t, "returned", one[wire.TokenReturn](b).Tokens, 3)
	n.Timeout(n.now, k.ID, &o.waiter)
	is(t, "the request", o, refused)
}

func TestAbandonAllRefusesEveryWaitingRequest(t *testing.T) {
	n, _, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	first, second, held := n.request(k, 1), n.request(k, 1), n.submit(command(wire.Take, k.hold(1)))
	n.AbandonAll(n.now)
	equal(t, "verdicts", [2]replication.Verdict{first.Verdict, second.Verdict}, [2]replication.Verdict{replication.Unanswered(), replication.Unanswered()})
	equal(t, "the command has ended without a result", held.timedOut, true)
}

func TestATokenRequestIsRepeatedAtTheReplicaAndALateGrantIsReturned(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", hourly(100))
	b.mute = true
	o := n.request(k, 2)
	between(t, "the failover", n.until(time.Second, func() bool { return has[wire.TokenRequest](c) }), 150*time.Millisecond, 170*time.Millisecond)
	equal(t, "the replica must serve it", c.respond(grant(2, 50)).Forwarded, true)
	is(t, "the request", o, admitted)

	n.run(20 * time.Second)
	b.reconnect()
	late := b.respond(grant(5, 50))
	equal(t, "the first attempt is for the owner only", late.Forwarded, false)
	equal(t, "the return", one[wire.TokenReturn](b), wire.TokenReturn{ID: k.ID, Rule: k.Rule, Tokens: 5, Tag: ownersTag, Forwarded: true})
	equal(t, "the end of the lease", one[wire.LeaseReport](b), wire.LeaseReport{ID: k.ID, Number: late.Number})
	n.run(11 * time.Second)
	equal(t, "cached keys after half a minute", n.Stats().RemoteKeys, 0)
}

func TestATokenRequestIsRepeatedOnlyAtANodeThatResponds(t *testing.T) {
	n, b, c := trio(t)
	b.mute, c.mute = true, true
	n.request(n.key("b", "c", hourly(100)), 1)
	n.run(time.Second)
	one[wire.TokenRequest](b)
	none[wire.TokenRequest](c)
}

func TestAnOwnerThatOnlyAcknowledgesIsAskedAgain(t *testing.T) {
	type scenario struct {
		restarts bool
		after    time.Duration
	}
	each(t, map[string]scenario{"it keeps running": {false, 3 * time.Second}, "it restarts": {true, heartbeat}}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.correct(n.key("b", "c", hourly(100)), 4, ownersTag)
		one[wire.TokenRequest](b)
		if s.restarts {
			b.restart()
		}
		about(t, "the retry", n.until(time.Minute, func() bool { return has[wire.TokenRequest](b) }), s.after)
		retry := one[wire.TokenRequest](b)
		equal(t, "its debt", retry.Debt, 4)
		equal(t, "the receiver must serve it", retry.Forwarded, true)
	})
}

func TestADebtThatTwoOwnersHaveCountedIsRefundedOnceUnlessItIsStrict(t *testing.T) {
	for rule, refunds := range map[count.Rule]int{hourly(100): 1, strict(hourly(100)): 0} {
		n, b, c := trio(t)
		k := n.key("b", "c", rule)
		n.correct(k, 4, ownersTag)
		n.run(tick)
		first := one[wire.TokenRequest](b)
		n.run(3 * time.Second)
		b.respond(grant(0, 50))
		b.respondTo(wire.TokenRequest{ID: k.ID, Number: first.Number + 100}, grant(0, 50))
		none[wire.TokenReturn](b)
		b.respondTo(first, grant(0, 50))
		b.respondTo(first, grant(0, 50))
		returns := all[wire.TokenReturn](b)
		equal(t, "refunds", len(returns), refunds)
		for _, r := range returns {
			equal(t, "refunded", r.Tokens, 4)
		}
		none[wire.LeaseReport](b)
		none[wire.TokenRequest](c)
	}
}

func TestANewOwnerIsSentTheLastKnownCountOfARunningWindow(t *testing.T) {
	type scenario struct {
		rule        count.Rule
		used        int64
		idle        time.Duration
		moves, sent bool
	}
	each(t, map[string]scenario{
		"a new owner":          {rule: hourly(100), used: 40, moves: true, sent: true},
		"the same owner":       {rule: hourly(100), used: 40},
		"no known count":       {rule: hourly(100), moves: true},
		"a sliding window":     {rule: sliding(hourly(100)), used: 40, moves: true},
		"the window has ended": {rule: hourly(100), used: 40, idle: 600 * time.Millisecond, moves: true},
	}, func(t *testing.T, s scenario) {
		n, owner, c := trio(t)
		k, response := n.key("b", "c", s.rule), grant(1, 60)
		response.Used, response.Reset = s.used, 500*time.Millisecond
		n.request(k, 1)
		owner.respond(response)
		n.run(s.idle)
		if s.moves {
			owner.become(wire.Guest)
			owner = c
		}
		n.request(k, 1)
		seen := one[wire.TokenRequest](owner).Seen
		equal(t, "sent", seen.TTL > 0, s.sent)
		if s.sent {
			equal(t, "used", seen.Used, s.used)
		}
	})
}

func TestTokensThatArriveLateAreUsedOnlyInAnOrdinaryFixedWindow(t *testing.T) {
	for rule, want := range map[count.Rule]string{hourly(9): admitted, strict(hourly(9)): waiting, sliding(hourly(9)): waiting} {
		n, b, _ := trio(t)
		o, response := n.request(n.key("b", "c", rule), 1), grant(1, 5)
		response.ValidFor = 100 * time.Millisecond
		n.run(response.ValidFor)
		between(t, "the first validity", b.respond(response).ValidFor, 20*time.Millisecond, 21*time.Millisecond)
		is(t, "the request", o, want)
		if want == waiting {
			equal(t, "returned", one[wire.TokenReturn](b).Tokens, 1)
			equal(t, "the validity after a late response", b.respond(response).ValidFor, 200*time.Millisecond)
			is(t, "the request", o, admitted)
		}
	}
}

func TestOneLateResponseDoesNotRaiseTheValidityForGood(t *testing.T) {
	n, b, _ := trio(t)
	k, late := n.key("b", "c", sliding(hourly(9))), grant(1, 5)
	late.ValidFor = tick
	n.request(k, 1)
	n.run(100 * time.Millisecond)
	b.respond(late)
	b.respond(grant(1, 5))
	n.request(k, 1)
	between(t, "validity", one[wire.TokenRequest](b).ValidFor, 20*time.Millisecond, 21*time.Millisecond)
}

func TestARetryAfterMidnightAsksForTokensOfTheNewDay(t *testing.T) {
	for left, want := range map[time.Duration]time.Duration{0: 0, time.Hour: time.Hour, tick: day - 9*tick} {
		n, b, _ := trio(t)
		late := grant(1, 5)
		late.ValidFor = tick
		n.request(n.key("b", "c", count.Rule{Strict: true, Limit: 9, Period: day, WindowLeft: left}), 1)
		n.run(10 * tick)
		b.respond(late)
		equal(t, "the rest of the day", one[wire.TokenRequest](b).Rule.WindowLeft, want)
	}
}

func TestALateResponseDoesNotAnswerTheNextTokenRequest(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	n.request(k, 1)
	first := one[wire.TokenRequest](b)
	n.run(3100 * time.Millisecond)
	b.respond(grant(0, 50))
	o := n.request(k, 1)
	b.respondTo(first, grant(1, 50))
	is(t, "the next request", o, waiting)
	equal(t, "it is marked as a retry", one[wire.TokenRequest](b).Forwarded, false)
}

func TestRequestsForTheKeysOfASilentOwnerGoStraightToTheReplica(t *testing.T) {
	n, b, c := trio(t)
	b.silence()
	n.request(n.key("b", "c", hourly(100)), 1)
	equal(t, "the replica must serve it", one[wire.TokenRequest](c).Forwarded, true)
	n.correct(n.key("b", "c", monthly(100)), -1, ownersTag)
	equal(t, "the replica must apply an adjustment", one[wire.Adjustment](c).Forwarded, true)
	n.correct(n.key("c", "b", hourly(100)), -1, ownersTag)
	equal(t, "a refund for its own key is marked so", one[wire.TokenReturn](c).Forwarded, false)

	b.reconnect()
	n.run(heartbeat)
	none[wire.TokenRequest](b) // the replica is still expected to respond
}

func TestNothingIsRepeatedWhileNoOtherNodeCouldTakeIt(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", hourly(100))
	c.silence()
	b.mute = true
	n.request(k, 1)
	n.correct(k.beside(1, k.Rule), -1, ownersTag)
	n.run(2 * untilSilent)
	b.reconnect()
	n.run(heartbeat)
	one[wire.TokenRequest](b)
	one[wire.TokenReturn](b)
}

func TestStrictTokensReturnOnlyToTheNodeThatGrantedThemWhileItIsLive(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", strict(hourly(100)))
	n.borrow(b, k, 5)
	b.silence()
	n.request(k, 6)
	none[wire.TokenReturn](c)
	b.reconnect()
	n.run(heartbeat)
	equal(t, "returned", one[wire.TokenReturn](b).Tokens, 5)
}
