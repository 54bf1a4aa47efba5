package sharedbucket_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// demand returns what the refused calls of a class need, from units.
func demand(short, claim int64) sharedbucket.TokenDemand {
	return sharedbucket.TokenDemand{Short: short * unit, Claim: claim * unit}
}

func TestADonorKeepsTokensForItsOwnCallsUnlessItIsIdle(t *testing.T) {
	const never = -1
	for name, test := range map[string]struct {
		usedAgo time.Duration
		reserve int64
		request request
		kept    int64
	}{
		"it never had a call":        {never, 0, request{urgency: brief}, 0},
		"no call for over a period":  {period + time.Second, 0, request{urgency: brief}, 0},
		"a call within the period":   {period - time.Second, 0, request{urgency: brief}, 2375},
		"fair tenants":               {0, 1000, request{urgency: brief}, 3375},
		"a quarter at most":          {0, 9000, request{urgency: brief}, 4750},
		"a sustained shortage":       {never, 0, request{urgency: sustained}, 2375},
		"a call that needs capacity": {never, 0, request{urgency: brief, since: 1}, 2375},
		"the peer lacks nothing":     {never, 0, request{urgency: noShortage}, 19_000},
	} {
		s := newPeriodNode(t, 1)
		s.config.Reserve = test.reserve * unit
		s.configure()
		s.setTokens(19_000)
		s.used = test.usedAgo != never
		s.step()
		s.sleep(max(test.usedAgo, 0))
		test.request.tokens = 19_000
		wantEqual(t, name, s.ask("a", test.request).tokens, 19_000-test.kept)
	}
}

func TestADonorThatLacksTokensGrantsThemOnlyToCallsThatGoFirst(t *testing.T) {
	const older, newer, allButKept = 1, 1 << 40, 10_000 - 2375
	small := request{goal: 1000, urgency: brief}
	large := func(since uint64) request { return request{goal: 30_000, since: since, urgency: brief} }
	for name, test := range map[string]struct {
		own     sharedbucket.TokenDemand
		lasted  time.Duration
		request request
		want    int64
	}{
		"a small call, and a similar one":         {demand(2000, 0), 0, small, 0},
		"a small call, and a much larger one":     {demand(4000, 0), 0, small, 2000},
		"a small call, and a claim":               {demand(0, 12_000), 0, small, 2000},
		"a small call, and a sustained shortage":  {demand(2000, 0), 3 * time.Second, small, 2000},
		"a small call of a sustained shortage":    {demand(4000, 0), 0, request{goal: 1000, urgency: sustained}, 0},
		"the largest small call":                  {demand(12_000, 0), 0, request{goal: 2375, urgency: brief}, 4750},
		"a call that is not small":                {demand(12_000, 0), 0, request{goal: 2376, urgency: brief}, 0},
		"an older claim":                          {demand(0, 30_000), 0, large(older), allButKept},
		"an older claim, and a large refusal":     {demand(30_000, 30_000), 0, large(older), allButKept},
		"an older claim, and a small refusal":     {demand(1000, 30_000), 0, large(older), 0},
		"a newer claim":                           {demand(0, 30_000), 0, large(newer), 0},
		"a claim, and a call that fits the donor": {demand(0, 12_000), 0, large(older), 0},
	} {
		s := newPeriodNode(t, 1)
		s.setTokens(10_000)
		s.buckets.wants[0] = test.own
		s.step()
		s.run(test.lasted)
		test.request.tokens = 19_000
		wantEqual(t, name, s.ask("a", test.request).tokens, test.want)
	}
}

func TestOnlyTheOldestCallBorrowsCapacity(t *testing.T) {
	for name, test := range map[string]struct {
		since      uint64 // of "b", which asks second
		rival      string
		rivalSince uint64
		later      time.Duration
		want       int64
	}{
		"no other call":                {5, "a", 0, 0, 1000},
		"an older call":                {5, "x", 4, 0, 0},
		"a newer call":                 {5, "a", 6, 0, 1000},
		"a tie goes to the first name": {5, "a", 5, 0, 0},
		"and not to the last name":     {5, "x", 5, 0, 1000},
		"an older call has expired":    {5, "x", 4, 2250 * time.Millisecond, 1000},
		"no call needs the capacity":   {0, "a", 0, 0, 0},
	} {
		s := newPeriodNode(t, 1)
		s.ask(test.rival, request{capacity: 1000, since: test.rivalSince, urgency: brief})
		s.sleep(test.later)
		wantEqual(t, name, s.ask("b", request{capacity: 1000, since: test.since, urgency: brief}).capacity, test.want)
	}
}

// An older call gets its capacity, and a newer one loses no more than that. The donor can lend 14,250 units.
func TestADonorRenewsTheCapacityThatNoOlderCallNeeds(t *testing.T) {
	const older, since, newer = 1, 2000, 3000
	atPeer := func(since uint64, later time.Duration) func(*scripted) {
		return func(s *scripted) {
			s.ask("a", request{tokens: 1000, capacity: 6000, since: since, urgency: brief})
			s.sleep(later)
		}
	}
	atDonor := func(since uint64) func(*scripted) {
		return func(s *scripted) {
			s.wall, s.buckets.wants[0] = since, demand(0, 15_000)
			s.step()
		}
	}
	for name, test := range map[string]struct {
		other func(*scripted)
		want  int64
	}{
		"an older call at a peer":    {atPeer(older, 0), 14_250 - 6000},
		"a newer call at a peer":     {atPeer(newer, 0), 10_000},
		"an older call has expired":  {atPeer(older, 2250*time.Millisecond), 10_000},
		"an older call at the donor": {atDonor(older), 19_000 - 15_000},
		"a newer call at the donor":  {atDonor(newer), 10_000},
	} {
		s := newPeriodNode(t, 1)
		s.ask("b", request{capacity: 10_000, since: since, urgency: brief})
		test.other(s)
		wantEqual(t, name, s.ask("b", request{inUse: 10_000, since: since, urgency: brief}).capacity, test.want)
	}
}

func TestADonorLendsNeitherItsLastQuarterNorCapacityWhoseTokensItKeeps(t *testing.T) {
	all := request{capacity: 19_000, goal: 50_000, since: 1, urgency: brief}
	s := newPeriodNode(t, 1)
	s.setTokens(19_000)
	wantEqual(t, "an idle donor", s.ask("a", all), amounts{tokens: 14_250, capacity: 14_250})

	s = newPeriodNode(t, 1)
	s.setTokens(10_000)
	s.buckets.wants[0] = demand(0, 12_000)
	wantEqual(t, "a donor that needs its tokens", s.ask("a", all), amounts{capacity: 9000})
}

func TestTokensAreSetAsideForALargeCallAtAPartOfTheRate(t *testing.T) {
	for name, test := range map[string]struct{ rate, claim, want int64 }{
		"half of the node's rate":       {1000, 12_000, 1500},
		"a third of the cluster's rate": {4000, 12_000, 4000},
		"no more than the call needs":   {4000, 3000, 3000},
	} {
		s := newPeriodNode(t, 1)
		s.setRate(test.rate)
		s.step()
		s.buckets.wants[0] = demand(0, test.claim)
		s.run(3 * time.Second)
		wantEqual(t, name, toUnits(s.buckets.advice[0].Earmark), test.want)
		s.buckets.wants[0].Claims++
		s.step()
		wantEqual(t, name+": for the next call", s.buckets.advice[0].Earmark, 0)
	}
}

// Small calls would otherwise have to leave tokens that are no longer there.
func TestTokensThatGoToAnOlderCallAreNoLongerSetAside(t *testing.T) {
	for granted, want := range map[int64]int64{1000: 2000, 6625: 1000, 19_000: 0} {
		s := newPeriodNode(t, 1)
		s.setRate(1000)
		s.buckets.wants[0] = demand(0, 30_000)
		s.run(4 * time.Second)
		s.setTokens(10_000)
		s.ask("a", request{tokens: granted, goal: 30_000, since: 1, urgency: brief})
		s.step()
		wantEqual(t, "set aside", toUnits(s.buckets.advice[0].Earmark), want)
	}
}

func TestANodeYieldsItsRateWhileItHasTokensAndAPeerHasASustainedShortage(t *testing.T) {
	s := newPeriodNode(t, 1)
	want := func(what string, tokens int64, yielding bool) {
		t.Helper()
		s.setTokens(tokens)
		s.step()
		wantEqual(t, what, s.account.Yielding(), yielding)
	}
	s.ask("a", request{urgency: brief})
	want("a brief shortage", 2375, false)
	s.ask("a", request{urgency: sustained})
	want("too few tokens to begin", 1500, false)
	want("all that it keeps", 2375, true)
	want("enough tokens to continue", 1500, true)
	want("under half of what it keeps", 1100, false)
	s.buckets.wants[0] = demand(5000, 0)
	want("its own calls are refused", 2375, false)
	s.buckets.wants[0] = demand(0, 0)
	s.sleep(2900 * time.Millisecond)
	want("2.9 s after the peer's request", 2375, true)
	s.sleep(100 * time.Millisecond)
	want("3 s after it", 2375, false)
}

// newSpiller returns a node whose full buckets have no space for a refund of 500 units to the last class.
func newSpiller(t *testing.T, classes int) *scripted {
	s := newPeriodNode(t, classes)
	s.account.Fill(s.now, nil)
	s.buckets.spilled[classes-1] = 500 * unit
	return s
}

func TestARefundThatDoesNotFitIsKeptForThreeSeconds(t *testing.T) {
	for later, want := range map[time.Duration]int64{2900 * time.Millisecond: 500, 3 * time.Second: 0} {
		s := newSpiller(t, 1)
		s.step()
		wantEqual(t, "busy with a refund", s.busy, true)
		s.sleep(later)
		s.setTokens(0)
		s.step()
		wantEqual(t, "the tokens after "+later.String(), s.tokens(-1), want)
		wantEqual(t, "busy after "+later.String(), s.busy, false)
	}
}

func TestARefundStaysWithItsClass(t *testing.T) {
	s := newSpiller(t, 2)
	s.step()
	wantEqual(t, "the offer", s.sent["a"], sharedbucket.Message{Kind: sharedbucket.Offer, Budget: "tokens", Class: "bronze"})
	wantEqual(t, "granted to another class", s.ask("a", request{tokens: 500, urgency: noShortage}).tokens, 0)
}

func TestARefundIsOfferedToEightPeersEvery200Milliseconds(t *testing.T) {
	s := newSpiller(t, 1)
	s.setPeers(16, 1000)
	offered := map[string]bool{}
	for _, want := range []int{8, 0, 8} {
		s.step()
		wantEqual(t, "offers", len(s.sent), want)
		for peer := range s.sent {
			offered[peer] = true
		}
		s.sleep(100 * time.Millisecond)
	}
	wantEqual(t, "the peers that got an offer", len(offered), 16)
}

func TestTheInitialFillCoversEachPartOfTheCapacityOnce(t *testing.T) {
	s := newPeriodNode(t, 1)
	for _, fill := range []struct{ rate, want int64 }{{base / 2, 9500}, {base / 2, 0}, {base, 9500}, {base / 2, 0}, {base, 0}} {
		s.config.Rates = []int64{fill.rate}
		s.configure()
		wantEqual(t, "the result", s.account.Fill(s.now, nil), true)
		wantEqual(t, "the tokens", s.tokens(-1), fill.want)
		s.setTokens(0)
	}
}

func TestARestartedNodeGetsNoMoreThanItsCheckpoint(t *testing.T) {
	s := newPeriodNode(t, 2)
	saved := []int64{4000 * unit, 12_000 * unit}
	s.limiter.Schedule().Set(s.now, nil)
	wantEqual(t, "filled before the node has a rate", s.account.Fill(s.now, saved), false)
	s.setRate(0)
	wantEqual(t, "filled", s.account.Fill(s.now, saved), true)
	wantEqual(t, "the tokens", [2]int64{s.tokens(0), s.tokens(1)}, [2]int64{4000, 9500})
	wantEqual(t, "the rest of the checkpoint", [2]int64(saved), [2]int64{0, 2500 * unit})
}

func TestTokensThatNoLongerFitAreOfferedOnlyIfTheCapacityHasMovedToPeers(t *testing.T) {
	for clusterRate, want := range map[int64]int64{4 * base: 190, 4 * base * 99 / 100: 0} {
		s := newPeriodNode(t, 1)
		s.setTokens(19_000)
		s.config.ClusterRate, s.config.Rates = clusterRate, []int64{base * 99 / 100}
		s.configure()
		wantEqual(t, "kept", s.tokens(-1), 18_810)
		wantEqual(t, "passed on", s.ask("a", request{tokens: 1000, urgency: noShortage}).tokens, want)
	}
}
