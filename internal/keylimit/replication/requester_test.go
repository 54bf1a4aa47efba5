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

func TestOnlyBusyKeysOfOrdinaryLimitsLeaseTokensFromANearOwner(t *testing.T) {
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
		"a bucket":                       {rule: bucket(2000, time.Second), requests: 8, ok: true},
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
			p.session.GrantsReserves = true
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

func TestAKeyWithOneEstimatedCostLeasesNothingForItsOtherRequests(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(1000))
	n.request(k, 1)
	n.request(key{k.ID, estimated(k.Rule)}, 1)
	for range 8 {
		n.request(k, 1)
		equal(t, "spare tokens", b.respond(grant(1, 100)).Spare, 0)
	}
}

func TestAShortGrantLeavesNoTokensBehindThatNoRequestCanUse(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	n.request(k, 1)
	n.request(k, 3)
	n.request(k, 3)
	b.respond(grant(1, 4))
	b.respond(grant(4, 0))
	equal(t, "returned at once", one[wire.TokenReturn](b).Tokens, 1)
}

func TestASumStopsAtItsHighestAmount(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", sum(hourly(10)))
	n.request(k, 1)
	b.respond(grant(1, 5))
	n.request(k, 1)
	is(t, "a request above the rest", n.request(k, 6), refused)
}
