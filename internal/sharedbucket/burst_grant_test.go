package sharedbucket_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestADonorGrantsOnlyWhatItsOwnRequestsDoNotNeed(t *testing.T) {
	const older, newer = 1, 1 << 40
	idle, waiting := sharedbucket.Need{}, sharedbucket.Need{Waiting: 10 * unit}
	expects := func(units int64) sharedbucket.Need { return sharedbucket.Need{Expected: units * unit} }
	smallClaim := sharedbucket.Need{Claim: 700 * unit, Share: 4 * base}
	plain := request{tokens: 100, capacity: 300, urgency: brief}
	flood := request{tokens: 400, urgency: sustained}
	claim := func(since uint64, urgency sharedbucket.Urgency) request {
		return request{tokens: 100, capacity: 300, goal: 2000, since: since, urgency: urgency}
	}
	for name, test := range map[string]struct {
		need    sharedbucket.Need
		request request
		want    amounts
	}{
		"an idle donor":                      {idle, plain, amounts{tokens: 400, capacity: 300}},
		"it expects requests":                {expects(600), plain, amounts{tokens: 150, capacity: 50}},
		"it has a queue":                     {waiting, plain, amounts{}},
		"it has a large request":             {smallClaim, plain, amounts{}},
		"the peer lacks nothing":             {idle, request{tokens: 100, urgency: noShortage}, amounts{}},
		"a flood gets the top quarter":       {idle, flood, amounts{tokens: 188}},
		"a flood, and expected requests":     {expects(700), flood, amounts{tokens: 50}},
		"a claim at an idle donor":           {idle, claim(newer, brief), amounts{tokens: 400, capacity: 300}},
		"a claim gets even empty capacity":   {expects(700), claim(newer, brief), amounts{tokens: 50, capacity: 300}},
		"a claim, and a queue":               {waiting, claim(older, brief), amounts{tokens: 300, capacity: 300}},
		"a claim, and a request that fits":   {smallClaim, claim(older, brief), amounts{tokens: 300, capacity: 300}},
		"a flood's claim":                    {idle, claim(older, sustained), amounts{tokens: 188, capacity: 300}},
		"a claim older than the donor's own": {claimOf(1600), claim(older, brief), amounts{tokens: 400, capacity: 300}},
		"a claim newer than the donor's own": {claimOf(1600), claim(newer, brief), amounts{}},
	} {
		s := newBurstNode(t, 1)
		s.setTokens(750)
		s.needs[0] = test.need
		s.step()
		wantEqual(t, name, s.ask("x", test.request), test.want)
	}
}

func TestADonorRenewsNoCapacityForASecondAfterItLackedTokens(t *testing.T) {
	s := newBurstNode(t, 1)
	renewal := request{inUse: 200, urgency: noShortage}
	wantEqual(t, "it has never lacked tokens", s.ask("x", renewal).capacity, 200)
	s.needs[0].Waiting = 10 * unit
	s.step()
	s.needs[0].Waiting = 0
	s.run(900 * time.Millisecond)
	wantEqual(t, "0.9 s later", s.ask("x", renewal).capacity, 0)
	s.run(200 * time.Millisecond)
	wantEqual(t, "1.1 s later", s.ask("x", renewal).capacity, 200)
}

// Rule "capacity-with-rate" depends on both results.
func TestADonorReportsTheRateAndTheEndOfItsGrants(t *testing.T) {
	s := newBurstNode(t, 1)
	s.setTokens(750)
	wantNone := func(when string) {
		wantEqual(t, "the rate "+when, s.account.RateWithheld(s.now), 0)
		wantEqual(t, "the end "+when, s.account.GrantsEnd(s.now), 0)
	}
	wantNone("before any grant")
	s.ask("a", request{tokens: 150, urgency: brief})
	s.sleep(time.Second)
	s.ask("b", request{tokens: 225, urgency: brief})
	end := s.now + int64(2250*time.Millisecond)
	s.sleep(time.Second)
	s.ask("x", request{urgency: noShortage})
	wantEqual(t, "the rate of half of the capacity", toUnits(s.account.RateWithheld(s.now)), 500)
	wantEqual(t, "the end", s.account.GrantsEnd(s.now), end)
	s.now = end
	wantNone("after the grants have expired")
}

func TestRuleGrantOnce_ADuplicateGetsTheSameGrantUntilItExpires(t *testing.T) {
	s := newBurstNode(t, 1)
	s.setTokens(750)
	r := request{tokens: 100, urgency: brief}
	first := s.receive("a", r.message(7))
	s.sleep(2 * time.Second)
	if again := s.receive("a", r.message(7)); len(again) != 1 || again[0] != first[0] {
		t.Errorf("the duplicate got %+v, want %+v", again, first)
	}
	wantEqual(t, "responses to an older request", len(s.receive("a", r.message(6))), 0)
	s.sleep(250 * time.Millisecond)
	wantEqual(t, "responses after the grant has expired", len(s.receive("a", r.message(7))), 0)
	wantEqual(t, "the tokens left", s.tokens(-1), 650)
}

func TestRuleGrantExpires_AGrantIsAcceptedForTwoSeconds(t *testing.T) {
	for delay, want := range map[time.Duration]int64{2*time.Second - 1: 300, 2 * time.Second: 0} {
		s := newBurstNode(t, 1)
		s.needs[0].Expected = 200 * unit
		s.step()
		s.sleep(delay)
		s.grant("a", 300, 0)
		wantEqual(t, "the tokens after "+delay.String(), s.tokens(-1), want)
	}
}

func TestAPendingRequestIsRetransmittedEvery150Milliseconds(t *testing.T) {
	s := newBurstNode(t, 1)
	s.keepPeers(1)
	s.needs[0].Waiting = 100 * unit
	s.step()
	first := s.sent["a"]
	wantEqual(t, "the first retransmission", s.untilAsked("a"), 150*time.Millisecond)
	wantEqual(t, "the retransmitted request", s.sent["a"], first)
	s.grant("a", 0, 0)
	s.needs[0].Waiting = 0
	s.sleep(150 * time.Millisecond)
	s.wantRequests("after the response", nil)
}

func TestMessagesThatDoNotApplyAreIgnored(t *testing.T) {
	valid := request{tokens: 100, urgency: brief}.message(1)
	otherClass, otherKind := valid, valid
	otherClass.Class, otherKind.Kind = "silver", 99
	offer := sharedbucket.Message{Kind: sharedbucket.Offer, Class: "gold"}
	for name, test := range map[string]struct {
		node    *scripted
		from    string
		message sharedbucket.Message
	}{
		"from a node that is no peer":       {newBurstNode(t, 1), "stranger", valid},
		"for an unknown class":              {newBurstNode(t, 1), "a", otherClass},
		"of an unknown kind":                {newPeriodNode(t, 1), "a", otherKind},
		"an offer in a bucket of one burst": {newBurstNode(t, 1), "a", offer},
	} {
		s := test.node
		s.setTokens(500)
		wantEqual(t, name+": responses", len(s.receive(test.from, test.message)), 0)
		wantEqual(t, name+": tokens", s.tokens(-1), 500)
		wantEqual(t, name+": quiet", s.account.Quiet(), true)
	}
}
