package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAFarNodeAdmitsItsFractionUntilTheOwnerResponds(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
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
	n, _, _ := trio(t, far, withoutProtocol)
	k := n.key("b", "c", hourly(90))
	equal(t, "the verdict on a debt", n.request(k, 1).Verdict, replication.Verdict{OK: true, Tag: count.AnyShard, Remaining: 89, Reset: time.Hour})
	is(t, "a request above the fraction", n.request(k, 40), waiting)
	is(t, "a later one", n.request(k, 1), waiting)
	is(t, "a strict request", n.request(n.key("b", "c", strict(hourly(90))), 1), waiting)
}

func TestAFarNodeStartsFromItsOwnCopyOfTheCount(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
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
		n := quintet(t, far, withoutProtocol)
		k, response := n.key("b", "c", hourly(1000)), grant(s.tokens, 100)
		response.Leased = s.leased
		n.request(k, 1)
		n.peer("b").respond(response)
		equal(t, "admitted", n.burst(k), s.want)
	})
}

func TestLeasedTokensPayTheDebtThatHasGrownMeanwhile(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
	k := n.key("b", "c", hourly(30))
	n.request(k, 2)
	n.request(k, 4)
	between(t, "the spare tokens for a far node", b.respond(grant(10, 0)).Spare, 1, 2)
	none[wire.TokenRequest](b)
	equal(t, "the rest of the lease", n.burst(k), 6)
}

func TestAFarNodeKeepsRefusingASpentKeyAndRechecksInTheBackground(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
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
		n, b, _ := trio(t, withoutProtocol, func(p *peer) { p.roundTrip = s.roundTrip })
		n.request(n.key("b", "c", hourly(100)), 1)
		b.respond(grant(s.need, s.remaining))
		n.run(s.stays - heartbeat)
		equal(t, "cached keys before", n.Stats().RemoteKeys, 1)
		n.run(time.Second)
		equal(t, "cached keys after", n.Stats().RemoteKeys, 0)
	})
}

func TestARefundOfUnreportedUnitsMakesThemAvailableAgain(t *testing.T) {
	n, _, _ := trio(t, far, withoutProtocol)
	k := n.key("b", "c", hourly(90))
	n.burst(k)
	n.correct(k, -10, count.AnyShard)
	n.correct(k, 4, count.AnyShard)
	equal(t, "admitted", n.burst(k), 6)
}

func TestAFarNodeKeepsTheOwnersCountUntilTheKeyHasRenewed(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
	k, response := n.key("b", "c", bucket(90, time.Hour)), grant(0, 9)
	response.Retry = time.Second
	n.request(k, 1)
	b.respond(response)
	n.run(30 * time.Second)
	equal(t, "admitted", n.burst(k), 3)
}

func TestExpiredTokensAreNotReportedAsRemaining(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
	k, response := n.key("b", "c", hourly(1000)), grant(100, 50)
	response.ValidFor = time.Second
	n.request(k, 1)
	b.respond(response)
	n.pause(time.Second)
	equal(t, "remaining", n.probe(k, 1).Remaining, 50)
}

func TestAFarNodeLeasesNothingOfASum(t *testing.T) {
	n, b, _ := trio(t, far, withoutProtocol)
	n.request(n.key("b", "c", sum(hourly(1000))), 100)
	equal(t, "spare tokens", one[wire.TokenRequest](b).Spare, 0)
}
