package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAnOwnerAdmitsItsOwnClientsUpToTheLimit(t *testing.T) {
	n := alone(t)
	k := n.key("a", "", hourly(10))
	equal(t, "a check", n.request(k, 0).Verdict, replication.Verdict{OK: true, Remaining: 10, Reset: time.Hour})
	equal(t, "shards after a check", n.Stats().Shards, 0)
	tag := n.request(k, 4).Tag
	n.run(time.Second)
	left := time.Hour - time.Second
	equal(t, "the second request", n.request(k, 4).Verdict, replication.Verdict{OK: true, Tag: tag, Remaining: 2, Reset: left})
	equal(t, "a request that does not fit", n.request(k, 3).Verdict, replication.Verdict{Remaining: 2, Reset: left, Retry: left})
	n.correct(k, -3, tag)
	equal(t, "used after a refund", n.used(k), 5)
	n.correct(k, 5, tag)
	is(t, "a check of the spent key", n.request(k, 0), refused)
	n.correct(k, 2, tag)
	equal(t, "used beyond the limit", n.used(k), 12)
	equal(t, "remaining in debt", n.request(k, 1).Remaining, 0)
}

func TestOnlyTheOwnerOfAnOrdinaryKeyCanInspectIt(t *testing.T) {
	n, b, _ := trio(t)
	own := n.key("a", "b", hourly(10))
	n.request(own, 3)
	v, isOwner := n.Inspect(n.now, own.costing(5))
	equal(t, "the owner", isOwner, true)
	equal(t, "remaining", v.Remaining, 7)
	other := n.key("b", "a", hourly(10))
	for _, k := range []key{other, n.key("a", "b", strict(hourly(10)))} {
		_, isOwner = n.Inspect(n.now, k.costing(0))
		equal(t, "another node's key, or a strict one", isOwner, false)
	}

	equal(t, "the sole owner in a new cluster", n.IsSoleOwner(own.ID), false)
	n.run(untilStable)
	equal(t, "the sole owner a minute later", n.IsSoleOwner(own.ID), true)
	equal(t, "the sole owner of another's key", n.IsSoleOwner(other.ID), false)
	b.die()
	n.run(untilStable)
	equal(t, "the sole owner while a member is missing", n.IsSoleOwner(own.ID), false)
}

func TestAnOwnerGrantsWhatFitsButNoLessThanTheMinimum(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(10))
	got := b.ask(k.needing(4, 0))
	equal(t, "the response", got, wire.TokenResponse{
		Number: 1, ID: k.ID, Tokens: 4, Remaining: 6, Tag: got.Tag, Used: 4, ValidFor: time.Hour, Reset: time.Hour, Retry: time.Hour,
	})
	equal(t, "below the minimum", b.ask(k.needing(7, 0)).Tokens, 0)
	request := k.needing(2, 0)
	request.Need, request.Debt = 20, 1
	equal(t, "the rest after a debt", b.ask(request).Tokens, 5)
	equal(t, "remaining in debt", b.ask(k.owing(3)).Remaining, 0)

	unused := n.key("a", "b", hourly(10))
	before := n.Stats().Shards
	b.ask(unused.needing(0, 0))
	equal(t, "shards that a check adds", n.Stats().Shards-before, 0)
}

func TestAResponseSaysWhenTheSmallestRequestWouldFit(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", bucket(10, 10*time.Second))
	equal(t, "one more token", b.ask(k.needing(1, 0)).Retry, time.Second)
	b.ask(k.needing(7, 0))
	equal(t, "five tokens", b.ask(k.needing(5, 0)).Retry, 3*time.Second)
}

func TestAnOwnerAddsTheCountThatARequesterHasSeenAtTheFormerOwner(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(10))
	request := k.needing(1, 0)
	request.Seen = k.shard(ownersTag, 6)
	equal(t, "remaining", b.ask(request).Remaining, 3)
}

func TestAFullTableAdmitsANewKeyUncounted(t *testing.T) {
	n, b, _ := trio(t)
	n.setTableSize(1)
	n.request(n.key("a", "b", hourly(10)), 10)
	got := b.ask(n.key("a", "b", hourly(10)).needing(2, 0))
	equal(t, "tokens", got.Tokens, 2)
	equal(t, "their validity", got.ValidFor, time.Second)
	equal(t, "uncounted", n.Stats().Uncounted, 1)
}

func TestAnOwnerReusesAnotherNodesShardOnlyIfNobodyElseCanBeCounting(t *testing.T) {
	type scenario struct {
		healthyFor        time.Duration
		forwarded, reuses bool
	}
	each(t, map[string]scenario{
		"stable":          {healthyFor: untilStable, reuses: true},
		"a recent change": {},
		"as a substitute": {healthyFor: untilStable, forwarded: true},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.run(s.healthyFor)
		k := n.key("a", "b", hourly(100))
		b.send(plainCopy(k.shard(2, 1)), plainCopy(k.shard(4, 1)), plainCopy(k.shard(6, 1)), plainCopy(k.shard(8, 1)))
		request := k.needing(1, 0)
		request.Forwarded = s.forwarded
		equal(t, "reuses", b.ask(request).Tag <= 8, s.reuses)
	})
}

func TestASideAdmitsItsPartOfWhatWasLeft(t *testing.T) {
	n := quintet(t)
	k, seats := n.key("a", "b", hourly(110)), n.key("a", "b", hourly(10)).hold(1)
	seats.Concurrent = true
	n.request(k, 10)
	for _, name := range []string{"c", "d", "e"} {
		equal(t, "a minority", n.Stats().Minority, false)
		n.peer(name).die()
	}
	equal(t, "admitted by two of five", n.burst(k), 40)
	n.run(2 * time.Second)
	equal(t, "the retry delay", n.request(k, 1).Retry, time.Second)
	equal(t, "the other seats", n.submit(command(wire.Take, seats)).Parts[0].Remaining, 3)

	for _, name := range []string{"c", "d", "e"} {
		n.peer(name).reconnect()
	}
	n.run(4 * time.Second)
	for _, name := range []string{"c", "d", "e"} {
		n.peer(name).die()
	}
	equal(t, "admitted in a later partition", n.burst(k), 24)
}

func TestARequestForAnotherNodesKeyIsForwardedOnceAndWithoutALease(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", hourly(100))
	number := b.post(k.needing(2, 30))
	forwarded := c.respond(grant(2, 50))
	equal(t, "marked as forwarded", forwarded.Forwarded, true)
	equal(t, "spare tokens", forwarded.Spare, 0)
	got := one[wire.TokenResponse](b)
	equal(t, "the number", got.Number, number)
	equal(t, "tokens", got.Tokens, 2)

	equal(t, "the tokens for a request that was forwarded already", b.ask(forwarded).Tokens, 2)
	none[wire.TokenRequest](c)
}

func TestAReturnForAnotherNodesKeyIsForwardedOnce(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", hourly(100))
	c.send(plainCopy(k.shard(ownersTag, 10)))
	b.send(wire.TokenReturn{ID: k.ID, All: true})
	none[wire.TokenReturn](c)
	b.send(k.returning(3, ownersTag))
	forwarded := one[wire.TokenReturn](c)
	equal(t, "used before", n.used(k), 10)
	b.send(forwarded)
	none[wire.TokenReturn](c)
	equal(t, "used after a return that was forwarded already", n.used(k), 7)
}

func TestAForwardedRequestIsServedElsewhereIfTheOwnerFails(t *testing.T) {
	each(t, map[string]count.Rule{"hourly": hourly(100), "monthly": monthly(100)}, func(t *testing.T, rule count.Rule) {
		n, b, c := trio(t)
		k := n.key("c", "a", rule)
		c.mute = true
		b.post(k.needing(2, 0))
		n.run(3 * untilSilent)
		equal(t, "tokens from the replica", one[wire.TokenResponse](b).Tokens, 2)

		c.reconnect()
		late := grant(2, 50)
		if rule.Monthly() {
			late.Monthly, late.Counted = true, 2
		}
		c.respond(late)
		none[wire.TokenResponse](b)
		if rule.Monthly() {
			equal(t, "the refund of the late grant", one[wire.Adjustment](c).Units, -2)
		} else {
			equal(t, "the refund of the late grant", one[wire.TokenReturn](c).Tokens, 2)
		}
	})
}

func TestAForwardedRequestIsRepeatedOnlyWhileThatCanHelp(t *testing.T) {
	type scenario struct {
		debt     int64
		before   func(n *node, requester *peer)
		repeated bool
	}
	nothing := func(*node, *peer) {}
	each(t, map[string]scenario{
		"the requester waits":         {before: nothing, repeated: true},
		"it has a debt":               {debt: 1, before: nothing},
		"its client has timed out":    {before: func(n *node, _ *peer) { n.run(2500 * time.Millisecond) }},
		"the requester has restarted": {before: func(_ *node, requester *peer) { requester.restart() }},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t)
		request := n.key("c", "a", hourly(100)).needing(2, 0)
		request.Debt = s.debt
		b.post(request)
		s.before(n, b)
		one[wire.TokenRequest](c)
		c.restart()
		n.run(heartbeat)
		equal(t, "repeated", has[wire.TokenRequest](c), s.repeated)
	})
}

func TestAResponseDoesNotReachTheNextProcessOfItsRequester(t *testing.T) {
	n, b, c := trio(t)
	b.post(n.key("c", "a", monthly(100)).needing(2, 0))
	b.restart()
	response := grant(2, 50)
	response.Monthly, response.Counted = true, 2
	c.respond(response)
	none[wire.TokenResponse](b)
	equal(t, "the refund", one[wire.Adjustment](c).Units, -2)
}

// The node would send no response to a dead peer, whose retry would then be charged again.
func TestTheRequestsOfADeadPeerWaitForItsHeartbeat(t *testing.T) {
	type scenario struct {
		then     func(*node, *peer)
		answered bool
		used     [2]int64 // by the token request and by the command
	}
	each(t, map[string]scenario{
		"it returns":    {func(_ *node, b *peer) { b.reconnect() }, true, [2]int64{1, 1}},
		"it restarts":   {func(_ *node, b *peer) { b.restart() }, false, [2]int64{0, 0}},
		"it stays dead": {func(n *node, _ *peer) { n.run(3 * time.Second) }, false, [2]int64{1, 0}},
		"it returns late": {func(n *node, b *peer) {
			n.run(3 * time.Second)
			b.reconnect()
		}, false, [2]int64{1, 0}},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		asked, commanded := n.key("a", "c", hourly(100)), n.key("a", "c", hourly(100))
		b.die()
		b.mute = false
		b.send(asked.needing(1, 0), command(wire.Take, commanded.part(1)))
		b.mute = true
		n.run(heartbeat)
		equal(t, "used at first", n.used(asked)+n.used(commanded), 0)
		s.then(n, b)
		n.run(heartbeat)
		equal(t, "used", [2]int64{n.used(asked), n.used(commanded)}, s.used)
		equal(t, "a response", has[wire.TokenResponse](b), s.answered)
		equal(t, "a result", has[wire.Result](b), s.answered)
	})
}
