package sharedbucket_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestAClassFetchesWhatItLacksFromTheNearestPeers(t *testing.T) {
	for name, test := range map[string]struct {
		tokens int64
		need   sharedbucket.Need
		want   byPeer
	}{
		"nothing is needed":                 {0, sharedbucket.Need{}, nil},
		"the expected requests are covered": {100, sharedbucket.Need{Expected: 100 * unit}, nil},
		"they are not, so with a margin":    {100, sharedbucket.Need{Expected: 200 * unit}, byPeer{"a": {tokens: 200}}},
		"a queue fills the bucket":          {0, sharedbucket.Need{Waiting: 100 * unit}, byPeer{"a": {tokens: 500}, "b": {tokens: 250}}},
		"a long queue borrows capacity": {0, sharedbucket.Need{Waiting: 1200 * unit},
			byPeer{"a": {tokens: 500}, "b": {tokens: 250, capacity: 250}, "x": {capacity: 200}}},
	} {
		s := newBurstNode(t, 1)
		s.setTokens(test.tokens)
		s.needs[0] = test.need
		s.wantRequests(name, test.want)
		wantEqual(t, name+": busy", s.busy, test.want != nil)
		s.wantRequests(name+", while the requests are pending", nil)
	}
}

func TestOnlyPendingRequestsOfTheSameClassReduceAFetch(t *testing.T) {
	s := newBurstNode(t, 2)
	s.needs[0].Expected = 200 * unit
	s.wantRequests("the first class", byPeer{"a": {tokens: 300}})
	s.needs[1].Expected = 100 * unit
	s.wantRequests("the second class", byPeer{"b": {tokens: 150}})
	s.grant("a", 300, 0)
	s.setTokens(0)
	s.wantRequests("the first class has spent its grant", byPeer{"a": {tokens: 300}})
}

func TestTheControlLoopStaysBusyWhileTokensAreLackingOrRequested(t *testing.T) {
	s := newBurstNode(t, 1)
	s.keepPeers(1)
	s.needs[0].Waiting = 100 * unit
	s.step()
	s.grant("a", 0, 0)
	s.step()
	wantEqual(t, "no peer may be asked yet", s.busy, true)
	s.untilAsked("a")
	s.needs[0].Waiting = 0
	s.step()
	wantEqual(t, "a request is pending", s.busy, true)
	wantEqual(t, "quiet with a pending request", s.account.Quiet(), false)
	s.grant("a", 0, 0)
	s.step()
	wantEqual(t, "after the response", s.busy, false)
}

func TestPeersThatCannotHelpAreNotAsked(t *testing.T) {
	for name, test := range map[string]struct {
		nearest sharedbucket.Peer
		asked   bool
	}{
		"a peer without a base": {sharedbucket.Peer{}, false},
		"a peer with one":       {sharedbucket.Peer{Rate: base}, true},
	} {
		s := newBurstNode(t, 1)
		test.nearest.Name, test.nearest.RoundTrip = "a", new(time.Millisecond)
		s.config.Peers[0] = test.nearest
		s.configure()
		s.needs[0] = sharedbucket.Need{Waiting: 100 * unit}
		s.step()
		_, asked := s.sent["a"]
		wantEqual(t, name, asked, test.asked)
	}
}

func TestAPeerThatHadTooFewTokensIsAskedAgainAfterAPause(t *testing.T) {
	const ms = time.Millisecond
	waiting, expected := sharedbucket.Need{Waiting: 100 * unit}, sharedbucket.Need{Expected: 400 * unit}
	flood := sharedbucket.Need{Overflow: true}
	for name, test := range map[string]struct {
		first, then  sharedbucket.Need
		granted      int64
		shortestWait time.Duration
		want         time.Duration
	}{
		"it had enough":                     {waiting, waiting, 500, 0, 0},
		"requests wait":                     {waiting, waiting, 0, 0, 200 * ms},
		"they may wait long":                {waiting, waiting, 0, 2000 * ms, 200 * ms},
		"four times within a short wait":    {waiting, waiting, 0, 120 * ms, 30 * ms},
		"requests are only expected":        {expected, expected, 0, 0, 1000 * ms},
		"a claim":                           {claimOf(1000), claimOf(1000), 0, 0, 50 * ms},
		"a flood asked only for overflow":   {flood, waiting, 0, 0, 0},
		"a flood respects another's pause":  {waiting, flood, 0, 0, 200 * ms},
		"a flood asks ten times per second": {flood, flood, 0, 0, 100 * ms},
	} {
		s := newBurstNode(t, 1)
		s.config.Peers[0].Overflows = true
		s.keepPeers(1)
		s.buckets.shortestWait = test.shortestWait
		s.needs[0] = test.first
		s.step()
		s.grant("a", test.granted, 0)
		s.setTokens(0)
		s.needs[0] = test.then
		wantEqual(t, name, s.untilAsked("a"), test.want)
	}
}

func TestAFloodedClassCollectsWhatFitsFromPeersThatOverflow(t *testing.T) {
	for name, test := range map[string]struct {
		tokens, peerRate int64
		overflows        bool
		want             byPeer
	}{
		"what fits":                      {50, 1000, true, byPeer{"p0": {tokens: 700}}},
		"at most the peer's bucket":      {50, 300, true, byPeer{"p0": {tokens: 300}}},
		"the bucket is over half full":   {400, 1000, true, nil},
		"the peer needs all of its rate": {50, 1000, false, nil},
	} {
		s := newBurstNode(t, 1)
		s.setPeers(1, test.peerRate)
		s.config.Peers[0].Overflows = test.overflows
		s.configure()
		s.setTokens(test.tokens)
		s.needs[0].Overflow = true
		s.wantRequests(name, test.want)
		for _, n := range s.sent {
			wantEqual(t, name+": urgency", n.Urgency, sustained)
		}
		s.sleep(100 * time.Millisecond)
		s.wantRequests(name+", while the request is pending", nil)
	}
}

func TestTheRequestsOfOneStepAreBoundedInALargeCluster(t *testing.T) {
	for name, test := range map[string]struct {
		peers int
		need  sharedbucket.Need
		want  int
	}{
		"a queue":                     {50, sharedbucket.Need{Waiting: 700 * unit}, 16},
		"a flood":                     {50, sharedbucket.Need{Overflow: true}, 16},
		"a flood asks half the peers": {6, sharedbucket.Need{Overflow: true}, 3},
	} {
		s := newBurstNode(t, 1)
		s.setPeers(test.peers, 10)
		s.needs[0] = test.need
		s.step()
		wantEqual(t, name, len(s.sent), test.want)
	}
}

// A slow response may include a retransmission, so it must not make a near peer seem far.
func TestTheRoundTripFollowsFasterResponsesAtOnceAndSlowerOnesInPart(t *testing.T) {
	const ms = time.Millisecond
	s := newBurstNode(t, 1)
	s.keepPeers(1)
	roundTrip := s.config.Peers[0].RoundTrip
	*roundTrip = 0
	s.needs[0].Waiting = 100 * unit
	for _, response := range []struct{ took, want time.Duration }{{40 * ms, 40 * ms}, {200 * ms, 80 * ms}, {10 * ms, 10 * ms}} {
		s.untilAsked("a")
		s.sleep(response.took)
		s.grant("a", 0, 0)
		wantEqual(t, "after a response in "+response.took.String(), *roundTrip, response.want)
	}
}

// newBorrower returns a node whose full bucket includes a capacity of 300 from "a". It has acknowledged the grant.
func newBorrower(t *testing.T) *scripted {
	s := newBurstNode(t, 1)
	s.setTokens(750)
	s.needs[0].Waiting = 300 * unit
	s.wantRequests("borrowing", byPeer{"a": {capacity: 300}})
	s.grant("a", 300, 300)
	s.needs[0].Waiting = 0
	s.wantRequests("the acknowledgement", byPeer{"a": {inUse: 300}})
	s.grant("a", 0, 300)
	return s
}

// The donor cannot refill until it knows that the tokens have arrived.
func TestAGrantOfTokensIsAcknowledgedOnce(t *testing.T) {
	s := newBurstNode(t, 1)
	s.needs[0].Expected = 200 * unit
	s.step()
	s.grant("a", 300, 0)
	s.wantRequests("after the grant", byPeer{"a": {}})
	s.grant("a", 0, 0)
	s.wantRequests("after the response to that", nil)
	wantEqual(t, "quiet", s.account.Quiet(), true)
}

func TestBorrowedCapacityIsRenewedWhileItHoldsTokensForUpToFiveSeconds(t *testing.T) {
	s := newBorrower(t)
	s.sleep(450 * time.Millisecond)
	s.wantRequests("before half a second", nil)
	s.sleep(50 * time.Millisecond)
	s.wantRequests("after half a second", byPeer{"a": {inUse: 300}})
	s.run(4400 * time.Millisecond)
	wantEqual(t, "the tokens after 4.9 s", s.tokens(-1), 1050)
	s.run(200 * time.Millisecond)
	wantEqual(t, "the size after 5.1 s", s.size(-1), 750)
}

func TestBorrowedCapacityIsReturnedAsSoonAsItIsNotNeeded(t *testing.T) {
	s := newBorrower(t)
	s.setTokens(850)
	s.wantRequests("a third holds tokens", byPeer{"a": {inUse: 100}})

	s = newBorrower(t)
	s.setTokens(0)
	s.setRate(2000)
	s.wantRequests("the bucket is smaller than a burst at the node's rate", nil)

	s = newBorrower(t)
	s.setTokens(0)
	s.needs[0].Waiting = 100 * unit
	s.wantRequests("a fetch", byPeer{"a": {tokens: 500, inUse: 300}, "b": {tokens: 500}, "x": {tokens: 50}})
	s.grant("a", 500, 300)
	s.needs[0].Waiting = 0
	s.wantRequests("requested tokens will fill it", byPeer{"a": {inUse: 300}})
}

func TestBorrowedCapacityEndsWhenItMayNotExistAnyMore(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*sharedbucket.Config)
		want   int64
	}{
		"no change":              {func(*sharedbucket.Config) {}, 1050},
		"another burst":          {func(c *sharedbucket.Config) { c.Burst *= 2 }, 750},
		"a lower limit":          {func(c *sharedbucket.Config) { c.Entitled = base * 4 / 5 }, 600},
		"the node has no peers":  {func(c *sharedbucket.Config) { c.Peers = nil }, 750},
		"another peer has left":  {func(c *sharedbucket.Config) { c.Peers = c.Peers[:2] }, 1050},
		"its rate has been lent": {func(c *sharedbucket.Config) { c.LentWithRate = base / 5 }, 900},
	} {
		s := newBorrower(t)
		test.change(&s.config)
		s.configure()
		wantEqual(t, name, s.size(-1), test.want)
	}

	s := newBorrower(t)
	s.config.Peers = slices.Clone(s.config.Peers[1:])
	s.configure()
	s.wantRequests("the donor has left", nil)
	wantEqual(t, "the size after the donor has left", s.size(-1), 750)
}

func TestTheBucketsOfTheClassesFollowTheConfiguration(t *testing.T) {
	s := newBurstNode(t, 2)
	sizes := func() [3]int64 { return [3]int64{s.size(-1), s.size(0), s.size(1)} }
	wantEqual(t, "equal rates", sizes(), [3]int64{750, 500, 500})
	s.config.Rates = []int64{base * 7 / 10, base * 3 / 10}
	s.configure()
	wantEqual(t, "other rates", sizes(), [3]int64{750, 700, 300})
	s.config.Burst = 2 * time.Second
	s.configure()
	wantEqual(t, "a longer burst, at first", sizes(), [3]int64{750, 750, 600})
	wantEqual(t, "settling", s.account.Settling(), true)
	s.sleep(2250 * time.Millisecond)
	s.configure()
	wantEqual(t, "a longer burst, after 2.25 s", sizes(), [3]int64{1500, 1400, 600})
	wantEqual(t, "settling after 2.25 s", s.account.Settling(), false)
	s.newLimiter()
	wantEqual(t, "in a new limiter", sizes(), [3]int64{1500, 1400, 600})
}

func TestAQuarterOfABurstFollowsTheRateButAtLeast250Milliseconds(t *testing.T) {
	const ms = time.Millisecond
	for burst, want := range map[time.Duration]time.Duration{100 * ms: 100 * ms, 250 * ms: 250 * ms, 600 * ms: 250 * ms, 4000 * ms: 1000 * ms} {
		wantEqual(t, "RateDepth of "+burst.String(), sharedbucket.RateDepth(burst), want)
		wantEqual(t, "a quota's depth in "+burst.String(), sharedbucket.QuotaDepth(burst, false), want)
		wantEqual(t, "a whole burst of "+burst.String(), sharedbucket.QuotaDepth(burst, true), burst)
	}
}
