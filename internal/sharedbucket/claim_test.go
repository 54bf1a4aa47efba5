package sharedbucket_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// claimOf returns the need of one waiting request in a class that may use the whole bucket.
func claimOf(units int64) sharedbucket.Need {
	return sharedbucket.Need{Waiting: units * unit, Claim: units * unit, Share: 4 * base}
}

// claimTime returns the time of the claim in the node's next requests.
func (s *scripted) claimTime() uint64 {
	s.t.Helper()
	s.renewAll()
	s.sleep(200 * time.Millisecond)
	s.step()
	n, ok := s.sent["a"]
	if !ok {
		s.t.Fatal(`"a" has received no request`)
	}
	return n.Since
}

// The bucket is to be a quarter larger than the cost. An eighth of the cost stays free for what the node earns.
func TestAClaimAsksForTheBucketThatItNeeds(t *testing.T) {
	for cost, want := range map[int64]byPeer{
		800:  {"a": {tokens: 500, capacity: 250}, "b": {tokens: 150}},
		1600: {"a": {tokens: 500, capacity: 500}, "b": {tokens: 50, capacity: 500}, "x": {capacity: 250}},
	} {
		s := newBurstNode(t, 1)
		s.ask("x", request{urgency: noShortage})
		s.needs[0] = claimOf(cost)
		s.wantRequests("at first", want)
		wantEqual(t, "the goal", s.sent["a"].Goal, cost*unit)
		wantEqual(t, "the urgency", s.sent["a"].Urgency, brief)
		s.wantRequests("while those are pending", nil)
	}
}

func TestAFloodedClassSaysSoInItsClaim(t *testing.T) {
	s := newBurstNode(t, 1)
	s.needs[0] = claimOf(800)
	s.needs[0].Waiting = 0
	s.wantRequests("the claim", byPeer{"a": {tokens: 500, capacity: 250}, "b": {tokens: 150}})
	wantEqual(t, "the urgency", s.sent["a"].Urgency, sustained)
}

func TestAClaimKeepsEmptyCapacityUntilItEnds(t *testing.T) {
	s := newBurstNode(t, 2)
	s.needs[1] = claimOf(1200)
	s.step()
	for peer, request := range s.pending {
		s.grant(peer, 0, toUnits(request.Capacity))
	}
	s.step()
	wantEqual(t, "the claiming class's bucket", s.size(1), 1500)
	s.needs[1] = sharedbucket.Need{}
	s.run(100 * time.Millisecond)
	wantEqual(t, "its bucket afterwards", s.size(1), 500)
}

func TestAClaimDoesNotKeepOtherClassesFromFetching(t *testing.T) {
	s := newBurstNode(t, 2)
	s.needs[0].Expected = 100 * unit
	s.needs[1] = claimOf(800)
	s.step()
	wantEqual(t, "the class in the first request", s.sent["a"].Class, "gold")
	wantEqual(t, "the class in the second request", s.sent["b"].Class, "bronze")
}

// Such a request would hold up the claims of other nodes, or would not need their capacity.
func TestOnlyARequestThatNeedsAndCanGetMoreCapacityHasAClaim(t *testing.T) {
	for name, test := range map[string]struct {
		cost, reach, share int64
		obtainable         int64
		claims, whole      bool
	}{
		"it fits":                          {750, 0, 4000, 3000, false, false},
		"it does not fit":                  {751, 0, 4000, 3000, true, false},
		"all own capacities":               {3000, 0, 4000, 3000, true, false},
		"more, and others use their rate":  {4000, 0, 4000, 3000, false, false},
		"more, and the rate can move here": {3500, 2000, 4000, 3500, true, false},
		"the whole bucket":                 {4000, 4000, 4000, 4000, true, true},
		"more than the part of its class":  {2001, 0, 2000, 2000, false, false},
		"as much as the part of its class": {2000, 0, 2000, 2000, true, false},
	} {
		s := newBurstNode(t, 1)
		s.needs[0] = claimOf(test.cost)
		s.needs[0].Reach, s.needs[0].Share = test.reach*unit, test.share*unit
		wantEqual(t, name+": a claim", s.claimTime() != 0, test.claims)
		wantEqual(t, name+": obtainable", toUnits(s.buckets.obtainable[0]), test.obtainable)
		wantEqual(t, name+": rounded up to the whole bucket", s.buckets.capacity.Whole != 0, test.whole)
	}
}

func TestAClaimKeepsItsTimeUntilItsRequestIsServed(t *testing.T) {
	s := newBurstNode(t, 2)
	s.needs[0] = claimOf(1600)
	first := s.claimTime()
	wantEqual(t, "a new claim", first, s.wall)
	s.run(time.Second)
	wantEqual(t, "a second later", s.claimTime(), first)

	wantNew := func(what string) {
		t.Helper()
		got := s.claimTime()
		wantEqual(t, what, got, s.wall)
	}
	s.needs[0] = sharedbucket.Need{}
	s.run(time.Second)
	s.needs[0] = claimOf(1600)
	wantNew("after the queue was empty")
	s.needs[0], s.needs[1] = s.needs[1], s.needs[0]
	wantNew("the claim of another class")
	s.needs[1].Served++
	wantNew("after a request was served")
}

func TestANodeWhoseClockIsBehindDoesNotGoBeforeTheClaimsThatItKnows(t *testing.T) {
	s := newBurstNode(t, 1)
	ahead := s.wall + 60_000
	s.ask("x", request{goal: 1600, since: ahead, urgency: brief})
	s.needs[0] = claimOf(1600)
	if got := s.claimTime(); got <= ahead {
		t.Errorf("its claim has the time %d, and the known claim %d", got, ahead)
	}
}

// Otherwise the peers would keep their capacity for the claim until its last request expires.
func TestThePeersAreNotifiedOnceWhenAClaimEnds(t *testing.T) {
	s := newBurstNode(t, 1)
	s.needs[0] = claimOf(1600)
	s.step()
	s.sleep(1900 * time.Millisecond)
	s.grant("a", 0, 0)
	s.grant("x", 0, 0)
	s.sleep(100 * time.Millisecond)
	s.keepPeers(2)
	s.needs[0] = sharedbucket.Need{}
	s.wantRequests(`"b" has not responded, and "x" has left`, byPeer{"a": {}})
	wantEqual(t, "the claim's time", s.sent["a"].Since, 0)
	s.grant("a", 0, 0)
	s.wantRequests("afterwards", nil)
}

func TestADonorRenewsNoCapacityThatAnOlderClaimNeeds(t *testing.T) {
	for name, test := range map[string]struct {
		since      uint64 // of "b", which has borrowed 600
		rival      string
		rivalSince uint64
		later      time.Duration
		want       int64
	}{
		"an older claim":                 {5, "x", 4, 0, 250},
		"a newer claim":                  {5, "a", 6, 0, 600},
		"a tie goes to the first name":   {5, "a", 5, 0, 250},
		"and not to the last name":       {5, "x", 5, 0, 600},
		"any claim goes before no claim": {0, "x", 6, 0, 250},
		"no claim":                       {5, "a", 0, 0, 600},
		"an older claim has expired":     {5, "x", 4, 2250 * time.Millisecond, 600},
	} {
		s := newBurstNode(t, 1)
		s.setTokens(750)
		s.ask("b", request{capacity: 600, since: test.since, urgency: brief})
		s.ask(test.rival, request{tokens: 100, capacity: 400, since: test.rivalSince, urgency: brief}) // tokens in transit need capacity too
		s.sleep(test.later)
		wantEqual(t, name, s.ask("b", request{inUse: 600, since: test.since, urgency: noShortage}).capacity, test.want)
	}
}

// A lowered budget sizes its buckets by this cost.
func TestTheLargestClaimIncludesThoseOfPeersWhileTheyLast(t *testing.T) {
	s := newBurstNode(t, 1)
	want := func(what string, units int64) {
		t.Helper()
		wantEqual(t, what, s.account.LargestClaim(s.now), units*unit)
	}
	s.ask("a", request{goal: 2000, since: 5, urgency: brief})
	s.ask("b", request{goal: 1800, since: 6, urgency: brief})
	s.needs[0] = claimOf(1600)
	s.step()
	want("three claims", 2000)
	s.ask("a", request{since: 5, urgency: noShortage})
	want("after a renewal, which states no cost", 2000)
	s.ask("a", request{urgency: noShortage})
	want("the largest has ended", 1800)
	s.sleep(2250 * time.Millisecond)
	want("the next has expired", 1600)
}

func TestANodeWithAClaimIsNotQuietEvenWithoutPeers(t *testing.T) {
	s := newBurstNode(t, 1)
	s.keepPeers(0)
	for _, cost := range []int64{700, 0} {
		s.needs[0] = claimOf(cost)
		s.step()
		wantEqual(t, "quiet", s.account.Quiet(), cost == 0)
	}
}

// All own capacities together are 3,000.
func TestAClaimYieldsItsRateOnlyToAnOlderClaimThatNeedsIt(t *testing.T) {
	for name, test := range map[string]struct {
		own   int64
		peer  request
		later time.Duration
		want  bool
	}{
		"an older claim needs it": {1600, request{goal: 3001, since: 1}, 0, true},
		"capacity is enough":      {1600, request{goal: 3000, since: 1}, 0, false},
		"a newer claim":           {1600, request{goal: 3001, since: 1 << 40}, 0, false},
		"it has expired":          {1600, request{goal: 3001, since: 1}, 2250 * time.Millisecond, false},
		"the request fits":        {700, request{goal: 3001, since: 1}, 0, false},
	} {
		s := newBurstNode(t, 2)
		s.needs[0] = claimOf(test.own)
		s.step()
		s.ask("a", test.peer)
		s.sleep(test.later)
		wantEqual(t, name, s.account.YieldsRate(s.now, 0), test.want)
		wantEqual(t, name+": another class", s.account.YieldsRate(s.now, 1), false)
	}
}
