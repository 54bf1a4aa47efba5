package sharedbucket_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

func fromEach(each amounts) byPeer { return byPeer{"a": each, "b": each, "x": each} }

func TestANodeThatRefusesCallsAsksAllPeersToFillItsBucket(t *testing.T) {
	for name, test := range map[string]struct {
		demand sharedbucket.TokenDemand
		want   byPeer
		goal   int64
		claims bool
	}{
		"no refusal":                     {demand(0, 0), nil, 0, false},
		"a refused call":                 {demand(12_000, 0), fromEach(amounts{tokens: 3000}), 12_000, false},
		"a claim that is covered":        {demand(0, 10_000), nil, 0, false},
		"a claim that is not":            {demand(0, 12_000), fromEach(amounts{tokens: 3000}), 12_000, false},
		"a claim above the capacity":     {demand(0, 31_000), fromEach(amounts{tokens: 3000, capacity: 4000}), 31_000, true},
		"the same, and a smaller call":   {demand(11_000, 31_000), fromEach(amounts{tokens: 3000, capacity: 4000}), 11_000, true},
		"a refused call above it, alone": {demand(31_000, 0), fromEach(amounts{tokens: 3000, capacity: 4000}), 31_000, true},
	} {
		s := newPeriodNode(t, 1)
		s.setTokens(10_000)
		s.buckets.wants[0] = test.demand
		s.wantRequests(name, test.want)
		wantEqual(t, name+": the goal", s.sent["a"].Goal, test.goal*unit)
		wantEqual(t, name+": a claim", s.sent["a"].Since != 0, test.claims)
		wantEqual(t, name+": busy", s.busy, test.want != nil)
	}
}

func TestANodeDoesNotAskAgainForWhatPendingRequestsMayBring(t *testing.T) {
	s := newPeriodNode(t, 1)
	s.setTokens(10_000)
	s.buckets.wants[0] = demand(0, 31_000)
	s.step()
	s.grant("a", 0, 0)
	s.grant("b", 0, 0)
	s.sleep(200 * time.Millisecond)
	s.wantRequests(`"x" gets a retransmission`, fromEach(amounts{tokens: 3000, capacity: 4000}))
}

func TestPeersOfALargeClusterAreAskedEightAtATime(t *testing.T) {
	s := newPeriodNode(t, 1)
	s.setPeers(24, 1000)
	s.buckets.wants[0] = demand(1000, 0)
	asked := map[string]bool{}
	for range 3 {
		s.step()
		wantEqual(t, "requests", len(s.sent), 8)
		for peer := range s.sent {
			asked[peer] = true
		}
		s.renewAll()
		s.sleep(200 * time.Millisecond)
	}
	wantEqual(t, "the peers that were asked", len(asked), 24)
}

func TestAPeerWithoutTokensIsAskedFiveTimesPerSecond(t *testing.T) {
	for name, demand := range map[string]sharedbucket.TokenDemand{"small calls": demand(1000, 0), "a claim": demand(0, 31_000)} {
		s := newPeriodNode(t, 1)
		s.buckets.wants[0] = demand
		s.step()
		for range 15 { // the shortage becomes sustained meanwhile
			s.renewAll()
			s.step()
			wantEqual(t, name+": busy", s.busy, true)
			wantEqual(t, name, s.untilAsked("a"), 200*time.Millisecond)
		}
		s.buckets.wants[0] = sharedbucket.TokenDemand{}
		s.step()
		wantEqual(t, name+": busy with pending requests", s.busy, true)
	}
}

func TestAShortageIsSustainedAfterTwoSecondsAndEndsFourTimesMoreSlowly(t *testing.T) {
	type phase struct {
		demand sharedbucket.TokenDemand
		millis time.Duration
	}
	none, small, large := demand(0, 0), demand(1000, 0), demand(5000, 0)
	for name, test := range map[string]struct {
		phases      []phase
		want        sharedbucket.Urgency
		wantLasting bool // only small calls count for Advice.Lasting
	}{
		"small calls for 1.5 s":          {[]phase{{small, 1500}}, brief, false},
		"small calls for 2.5 s":          {[]phase{{none, 20_000}, {small, 2500}}, sustained, true},
		"large calls for 1.5 s":          {[]phase{{large, 1500}}, brief, false},
		"large calls for 2.5 s":          {[]phase{{large, 2500}}, sustained, false},
		"a small call after large ones":  {[]phase{{large, 3000}, {small, 500}}, brief, false},
		"a small call after a claim":     {[]phase{{demand(0, 5000), 3000}, {small, 500}}, brief, false},
		"clients pause for Retry-After":  {[]phase{{small, 3000}, {none, 3000}, {small, 50}}, sustained, true},
		"a long pause":                   {[]phase{{small, 3000}, {none, 6000}, {small, 50}}, brief, false},
		"a long shortage counts for 4 s": {[]phase{{small, 20_000}, {none, 10_000}, {small, 50}}, brief, false},
	} {
		s := newPeriodNode(t, 2)
		for _, p := range test.phases {
			s.buckets.wants[0] = p.demand
			s.run(p.millis * time.Millisecond)
		}
		s.renewAll()
		s.untilAsked("a")
		wantEqual(t, name, s.sent["a"].Urgency, test.want)
		wantEqual(t, name+": lasting", s.buckets.advice[0].Lasting, test.wantLasting)
	}
}

func TestACallKeepsItsPlaceInTheOrderUntilTheNextCallClaims(t *testing.T) {
	s := newPeriodNode(t, 2)
	s.buckets.wants[0] = demand(0, 31_000)
	first := s.claimTime()
	wantEqual(t, "a new call", first, s.wall)
	s.run(time.Second)
	wantEqual(t, "a second later", s.claimTime(), first)
	s.buckets.wants[0].Claims++
	next := s.claimTime()
	wantEqual(t, "the next call", next, s.wall)
	s.buckets.wants[0] = demand(1000, 0)
	wantEqual(t, "a call that fits", s.claimTime(), 0)
}

func TestAClassBorrowsCapacityForACallThatFitsOnlyIntoTheNodesBucket(t *testing.T) {
	s := newPeriodNode(t, 2)
	s.buckets.wants[0] = demand(0, 12_500)
	s.setTokens(500)
	s.wantRequests("the class has 9,500", fromEach(amounts{tokens: 3000, capacity: 1000}))
	wantEqual(t, "a claim", s.sent["a"].Since != 0, true)

	s = newPeriodNode(t, 2)
	s.buckets.wants[0] = demand(0, 12_500)
	s.setTokens(500)
	s.ask("x", request{since: 1 << 40, urgency: brief})
	s.wantRequests("a peer's call waits for capacity", fromEach(amounts{tokens: 3000}))
}

// newPeriodBorrower returns a node with a claim, which has borrowed an empty capacity of 4,000 from each peer.
func newPeriodBorrower(t *testing.T) *scripted {
	s := newPeriodNode(t, 1)
	s.setTokens(19_000)
	s.buckets.wants[0] = demand(0, 31_000)
	s.wantRequests("borrowing", fromEach(amounts{capacity: 4000}))
	for peer := range s.pending {
		s.grant(peer, 0, 4000)
	}
	return s
}

func TestEmptyCapacityIsKeptOnlyForTheOldestCall(t *testing.T) {
	s := newPeriodBorrower(t)
	s.wantRequests("the peers have just responded", nil)
	s.run(5 * time.Second)
	wantEqual(t, "the size while the call waits", s.size(-1), 31_000)

	s = newPeriodBorrower(t)
	s.ask("a", request{since: 1, urgency: brief})
	s.wantRequests("an older call waits at a peer", fromEach(amounts{}))
	s.renewAll()
	s.setTokens(10_000)
	s.sleep(200 * time.Millisecond)
	s.wantRequests("while that call waits", fromEach(amounts{tokens: 3000}))

	s = newPeriodBorrower(t)
	s.buckets.wants[0] = demand(0, 0)
	s.setTokens(25_000)
	s.step()
	wantEqual(t, "the size after the call has given up", s.size(-1), 25_000)
}

func TestCapacityIsKeptForTokensThatAreRequested(t *testing.T) {
	s := newPeriodBorrower(t)
	s.sleep(200 * time.Millisecond)
	s.wantRequests("filling it", fromEach(amounts{tokens: 4000, inUse: 4000}))
	s.buckets.wants[0] = demand(0, 0)
	s.grant("a", 4000, 4000)
	s.wantRequests("the acknowledgement", byPeer{"a": {inUse: 4000}})
	s.grant("a", 0, 4000)
	s.wantRequests("before a renewal is due", nil)
}

func TestAGrantIsAcknowledgedByTheNextRequest(t *testing.T) {
	s := newPeriodNode(t, 1)
	s.buckets.wants[0] = demand(1000, 0)
	s.step()
	s.grant("a", 100, 0)
	s.wantRequests("the node still lacks tokens, and will soon ask again", nil)
	s.buckets.wants[0] = demand(0, 0)
	s.wantRequests("the shortage has ended", byPeer{"a": {}})
}

func TestAnOfferIsTakenUpAsFarAsItFits(t *testing.T) {
	offer := sharedbucket.Message{Kind: sharedbucket.Offer, Class: "bronze"}
	s := newPeriodNode(t, 2)
	s.receive("b", offer)
	s.wantRequests("the offer", byPeer{"b": {tokens: 9500}})
	wantEqual(t, "the class", s.sent["b"].Class, "bronze")
	wantEqual(t, "the urgency", s.sent["b"].Urgency, noShortage)
	// The peer has given only what it had offered, which says nothing about its bucket.
	s.grant("b", 0, 0)
	s.buckets.wants[0] = demand(1000, 0)
	wantEqual(t, "the pause before a fetch", s.untilAsked("b"), 0)

	s = newPeriodNode(t, 2)
	s.receive("b", offer)
	s.config.Classes, s.config.Rates = s.config.Classes[:1], []int64{base}
	s.newLimiter()
	s.wantRequests("the class has been removed", nil)
}

func TestTheAdviceCountsOnlyOnPeersThatRespond(t *testing.T) {
	const own, lendable = 19_000, 14_250
	s := newPeriodNode(t, 1)
	want := func(what string, most int64, dry bool) {
		t.Helper()
		s.step()
		wantEqual(t, what+": the largest bucket", toUnits(s.buckets.advice[0].Most), most)
		wantEqual(t, what+": dry", s.buckets.advice[0].Dry, dry)
	}
	s.buckets.wants[0] = demand(1000, 0)
	want("at first", own+3*lendable, false)
	s.buckets.wants[0] = demand(0, 0)
	s.sleep(1500 * time.Millisecond)
	s.grant("b", 0, 0)
	s.grant("x", 0, 0)
	want("two peers have no tokens", own+3*lendable, false)
	s.sleep(500 * time.Millisecond)
	want("the third has not responded", own+2*lendable, true)
	s.sleep(500 * time.Millisecond)
	want("the others may have earned tokens", own+2*lendable, false)
	s.ask("a", request{urgency: brief})
	want("the third has sent a request", own+3*lendable, false)
}

func TestCapacityLentToAPeerThatLeavesStaysWithheldUntilItExpires(t *testing.T) {
	s := newPeriodNode(t, 1)
	s.ask("x", request{capacity: 4000, since: 1, urgency: brief})
	s.keepPeers(2)
	s.run(2200 * time.Millisecond)
	wantEqual(t, "the size after 2.2 s", s.size(-1), 15_000)
	s.run(50 * time.Millisecond)
	wantEqual(t, "the size after 2.25 s", s.size(-1), 19_000)
}
