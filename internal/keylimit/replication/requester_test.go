package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestWaitingRequestsShareOneTokenRequestAtATime(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	first, large, small, medium, check := n.request(k, 2), n.request(k, 5), n.request(k, 3), n.request(k, 4), n.request(k, 0)
	equal(t, "the first need", b.respond(grant(2, 3)).Need, 2)
	equal(t, "the first verdict", first.Verdict, replication.Verdict{OK: true, Tag: ownersTag, Remaining: 3, Reset: time.Minute})
	is(t, "the check", check, admitted)
	is(t, "a request above the remaining units", large, refused)
	is(t, "the other such request", medium, refused)
	is(t, "a request that the remaining units cover", small, waiting)
	b.respond(grant(3, 0))
	is(t, "that request", small, admitted)
	none[wire.TokenRequest](b)
}

func TestATokenRequestStatesTheTotalAndTheSmallestCost(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	for _, cost := range []int64{1, 5, 3, 0, 4} {
		n.request(k, cost)
	}
	response := grant(1, 0)
	response.Leased = true // so that the response refuses only the check
	b.respond(response)
	request := one[wire.TokenRequest](b)
	equal(t, "need", request.Need, 12)
	equal(t, "minimum", request.Minimum, 3)
}

func TestACheckIsRefusedOnceNoUnitIsLeft(t *testing.T) {
	for _, leased := range []bool{false, true} {
		n, b, _ := trio(t)
		check, response := n.request(n.key("b", "c", hourly(100)), 0), grant(0, 0)
		response.Leased = leased
		b.respond(response)
		is(t, "the check", check, refused)
	}
}

func TestARefusalIsCachedForASecondUnlessItMayBeOutdated(t *testing.T) {
	type scenario struct {
		response func(*wire.TokenResponse)
		then     func(*node, *key)
		cached   bool
	}
	each(t, map[string]scenario{
		"almost a second later":  {then: func(n *node, _ *key) { n.run(900 * time.Millisecond) }, cached: true},
		"others hold tokens":     {response: func(r *wire.TokenResponse) { r.Leased = true }, cached: true}, // the owner has recalled them
		"over a second later":    {then: func(n *node, _ *key) { n.run(1010 * time.Millisecond) }},
		"the key has renewed":    {response: func(r *wire.TokenResponse) { r.Retry = tick }, then: func(n *node, _ *key) { n.run(tick) }},
		"the limit has changed":  {then: func(_ *node, k *key) { k.Rule.Limit++ }},
		"the burst has changed":  {then: func(_ *node, k *key) { k.Rule.Burst++ }},
		"a refund since":         {then: func(n *node, k *key) { n.correct(*k, -2, ownersTag) }},
		"a reset since":          {then: func(n *node, k *key) { n.submit(command(wire.Reset, k.part(0))) }},
		"open holds have caused": {response: func(r *wire.TokenResponse) { r.Cause = wire.Held }},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k, response := n.key("b", "c", bucket(100, time.Hour)), grant(0, 0)
		if s.response != nil {
			s.response(&response)
		}
		first := n.request(k, 2)
		b.respond(response)
		is(t, "the first request", first, refused)
		if s.then != nil {
			s.then(n, &k)
		}
		equal(t, "the next request waits", n.request(k, 2).waited, !s.cached)
	})
}

func TestTheLastGrantRefusesTheNextRequestUnlessOthersHoldTokens(t *testing.T) {
	for leased, want := range map[bool]string{false: refused, true: waiting} {
		n, b, _ := trio(t)
		k, response := n.key("b", "c", hourly(100)), grant(1, 0)
		response.Leased = leased
		n.request(k, 1)
		b.respond(response)
		is(t, "the next request", n.request(k, 1), want)
	}
}

func TestARefusalThatARefundHasCrossedIsNotCached(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	n.request(k, 1)
	n.correct(k, -1, ownersTag)
	b.respond(grant(0, 0))
	is(t, "the next request", n.request(k, 1), waiting)
}

func TestARefusalCarriesTheOwnersCauseAndARetryDelayThatSuitsIt(t *testing.T) {
	for cause, retry := range map[wire.Cause]time.Duration{wire.Spent: time.Minute, wire.Held: replication.HeldRetry, wire.Full: time.Second} {
		n, b, _ := trio(t)
		o, response := n.request(n.key("b", "c", hourly(100)), 1), grant(0, 0)
		response.Cause = cause
		b.respond(response)
		equal(t, "verdict", o.Verdict, replication.Verdict{Cause: cause, Reset: time.Minute, Retry: retry})
	}
}

func TestARequestThatCanNeverPassIsRefusedAtOnce(t *testing.T) {
	n, _, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	equal(t, "above the limit", n.request(k, 101).Verdict, replication.Verdict{Cause: wire.TooLarge})
	is(t, "a request for the whole limit", n.request(k, 100), waiting)

	n = alone(t)
	k = n.key("a", "", hourly(100))
	n.request(k, 1)
	n.SetMembers(n.now, nil)
	equal(t, "outside of any cluster", n.request(k, 1).Verdict, replication.Unanswered())
	equal(t, "a command gets no result", n.submit(command(wire.Take, k.part(1))).timedOut, true)
}

func TestWhichKeysLeaseTokensFromANearOwner(t *testing.T) {
	type scenario struct {
		rule                 count.Rule
		requests             int
		overlap, leaving, ok bool
	}
	each(t, map[string]scenario{
		"overlapping requests":           {rule: hourly(501), requests: 8, overlap: true, ok: true},
		"a small limit of a short time":  {rule: perSecond(100), requests: 8, overlap: true, ok: true},
		"a high rate":                    {rule: perSecond(2000), requests: 8, ok: true},
		"estimates of a short period":    {rule: estimated(perSecond(2000)), requests: 8, ok: true},
		"one request at a time":          {rule: perSecond(1999), requests: 8},
		"few requests":                   {rule: perSecond(2000), requests: 3},
		"a small limit":                  {rule: hourly(500), requests: 8, overlap: true},
		"estimates of an hour":           {rule: estimated(hourly(1000)), requests: 8, overlap: true},
		"a strict limit":                 {rule: strict(perSecond(2000)), requests: 8},
		"a sum":                          {rule: sum(perSecond(2000)), requests: 8},
		"a conserved limit":              {rule: conserved(bucket(2000, time.Second)), requests: 8},
		"the node is about to shut down": {rule: perSecond(2000), requests: 8, leaving: true},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.divideEvenly()
		k := n.key("b", "c", s.rule)
		if s.leaving {
			n.Leave()
			n.run(heartbeat)
		}
		if s.overlap {
			n.request(k, 1)
		}
		var spare int64
		for range s.requests {
			n.request(k, 1)
			spare += b.respond(grant(1, 100)).Spare
		}
		equal(t, "asks for a lease", spare > 0, s.ok)
	})
}

func TestTheSizeOfALeaseFollowsTheRecentDemand(t *testing.T) {
	spareAfter := func(idle time.Duration) int64 {
		n, b, _ := trio(t)
		k := n.key("b", "c", count.Rule{Limit: 1e9, Period: time.Minute})
		n.request(k, 1)
		b.respond(grant(100, 1000))
		n.burst(k)
		n.run(idle)
		n.request(k, 1)
		return one[wire.TokenRequest](b).Spare
	}
	between(t, "after 100 requests", spareAfter(0), 200, 210)
	between(t, "half a second later", spareAfter(500*time.Millisecond), 100, 110)
	equal(t, "a second later", spareAfter(time.Second), 0)
}

func TestTheCostsOfLargeRequestsDoNotMakeAKeyBusy(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", perSecond(1e6))
	n.request(k, 100)
	equal(t, "spare tokens", b.respond(grant(100, 1000)).Spare, 0)
}

func TestAFarNodeAdmitsItsFractionUntilTheOwnerResponds(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "c", hourly(90))
	equal(t, "of a new key", n.burst(k), 30)
	equal(t, "the first debt", b.respond(grant(0, 89)).Debt, 1)
	equal(t, "the second debt", b.respond(grant(0, 60)).Debt, 29)
	equal(t, "of the remaining 60", n.burst(k), 20)
	b.respond(grant(0, 21))
	b.respond(grant(0, 2))
	is(t, "a request above the remaining units", n.request(k, 3), refused)
	equal(t, "of the remaining 2", n.burst(k), 1)
}

func TestAFarNodeAdmitsNoRequestAheadOfOneThatWaits(t *testing.T) {
	n, _, _ := trio(t, far)
	k := n.key("b", "c", hourly(90))
	equal(t, "the verdict on a debt", n.request(k, 1).Verdict, replication.Verdict{OK: true, Tag: count.AnyShard, Remaining: 89, Reset: time.Hour})
	is(t, "a request above the fraction", n.request(k, 40), waiting)
	is(t, "a later one", n.request(k, 1), waiting)
	is(t, "a strict request", n.request(n.key("b", "c", strict(hourly(90))), 1), waiting)
}

func TestAFarNodeStartsFromItsOwnCopyOfTheCount(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "a", hourly(90))
	b.send(plainCopy(k.shard(ownersTag, 60)))
	equal(t, "admitted", n.burst(k), 10)
}

func TestTheOnlyLesseeOfAKeyMayAdmitAQuarter(t *testing.T) {
	type scenario struct {
		tokens int64
		leased bool
		want   int
	}
	each(t, map[string]scenario{
		"a large lease":         {tokens: 50, want: 50 + 100/4},
		"a small lease":         {tokens: 20, want: 20 + 100/5},
		"others hold some, too": {tokens: 50, leased: true, want: 50 + 100/5},
	}, func(t *testing.T, s scenario) {
		n := quintet(t, far)
		k, response := n.key("b", "c", hourly(1000)), grant(s.tokens, 100)
		response.Leased = s.leased
		n.request(k, 1)
		n.peer("b").respond(response)
		equal(t, "admitted", n.burst(k), s.want)
	})
}

func TestLeasedTokensPayTheDebtThatHasGrownMeanwhile(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "c", hourly(30))
	n.request(k, 2)
	n.request(k, 4)
	between(t, "the spare tokens for a far node", b.respond(grant(10, 0)).Spare, 1, 2)
	none[wire.TokenRequest](b)
	equal(t, "the rest of the lease", n.burst(k), 6)
}

func TestAFarNodeKeepsRefusingASpentKeyAndRechecksInTheBackground(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "c", hourly(90))
	n.request(k, 1)
	b.respond(grant(0, 0))
	is(t, "the next request", n.request(k, 1), refused)
	none[wire.TokenRequest](b)
	n.run(30 * time.Second)
	is(t, "a request after an idle time", n.request(k, 1), refused)
	equal(t, "the recheck leases", b.respond(grant(0, 30)).Spare, 0)
	is(t, "a request after units were returned", n.request(k, 1), admitted)
}

func TestAnIdleKeyLeavesTheCacheUnlessAFarNodeWouldAdmitTooMuchOfIt(t *testing.T) {
	type scenario struct {
		roundTrip       time.Duration
		need, remaining int64
		stays           time.Duration
	}
	each(t, map[string]scenario{
		"near":            {0, 1, 10, time.Second},
		"far":             {farRoundTrip, 0, 60, 15 * time.Second},
		"far, half spent": {farRoundTrip, 0, 10, time.Minute},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, func(p *peer) { p.roundTrip = s.roundTrip })
		n.request(n.key("b", "c", hourly(100)), 1)
		b.respond(grant(s.need, s.remaining))
		n.run(s.stays - heartbeat)
		equal(t, "cached keys before", n.Stats().RemoteKeys, 1)
		n.run(time.Second)
		equal(t, "cached keys after", n.Stats().RemoteKeys, 0)
	})
}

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

func TestASumAboveItsLimitCountsConcurrentRequestsWithoutWaiting(t *testing.T) {
	type scenario struct {
		used       int64
		concurrent bool
		idle       time.Duration
		want       string
	}
	each(t, map[string]scenario{
		"above the limit":      {used: 11, concurrent: true, want: admitted},
		"at the limit":         {used: 10, concurrent: true, want: waiting},
		"one at a time":        {used: 11, want: waiting},
		"the window has ended": {used: 11, concurrent: true, idle: 100 * time.Millisecond, want: waiting},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k, response := n.key("b", "c", sum(hourly(10))), grant(1, count.MaxLimit-s.used)
		response.Reset = 100 * time.Millisecond
		n.request(k, 1)
		b.respond(response)
		if s.concurrent {
			n.request(k, 1)
		}
		n.run(s.idle)
		is(t, "the request", n.request(k, 2), s.want)
		if s.want == admitted {
			b.respond(response)
			none[wire.TokenRequest](b)
			n.run(tick)
			equal(t, "the debt at the next tick", one[wire.TokenRequest](b).Debt, 2)
		}
	})
}

func TestStatisticsCountEachRequestByHowItWasDecided(t *testing.T) {
	n, b, c := trio(t, func(p *peer) {
		if p.name == "c" {
			far(p)
		}
	})
	own, near := n.key("a", "b", hourly(100)), n.key("b", "c", hourly(100))
	n.request(own, 1)
	n.submit(command(wire.Take, own.part(1)))
	n.submit(command(wire.Check, own.part(1)))
	n.request(near, 1)
	b.respond(grant(4, 0))
	n.burst(near)
	n.submit(command(wire.Take, near.part(1)))
	n.submit(command(wire.Check, near.part(1)))
	n.request(n.key("c", "b", hourly(100)), 1)
	s := n.Stats()
	equal(t, "at the owner, from tokens, from a refusal, optimistic, waited",
		[5]int64{s.AtOwner, s.FromTokens, s.FromRefusal, s.Optimistic, s.Waited}, [5]int64{2, 3, 1, 1, 2})
	equal(t, "decided", n.Decided(), 9)

	equal(t, "the longest round trip", n.LongestRoundTrip(), farRoundTrip)
	c.disconnect()
	n.request(n.key("c", "b", hourly(100)), 1)
	for _, d := range []time.Duration{2 * untilSilent, untilDead} {
		n.run(d)
		between(t, "the longest without the far node", n.LongestRoundTrip(), 0, time.Millisecond)
	}
}
