package share

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
	waitqueue "github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// burst sends 300 requests in each of some short steps, and returns how many are admitted.
func (n *node) burst(steps int) (admitted int) {
	usual := n.c.step
	n.c.step = usual / 5
	for range steps {
		admitted += n.offer(300)
		n.c.run(n.c.step)
	}
	n.c.step = usual
	return admitted
}

// A node owns three quarters of its base's bucket, and the other quarter follows its rate.
func TestTheSizeOfABucketThatHoldsOneBurst(t *testing.T) {
	lend := func(c *cluster) { c.nodes[1].demands(2000, 0) }
	claim := func(c *cluster) { c.nodes[0].claims.Claim(c.now + int64(time.Hour)); lend(c) }
	for name, x := range map[string]struct {
		options []option
		disturb func(*cluster) // may be nil
		after   time.Duration
		want    int64
	}{
		"idle":                        {nil, nil, 0, 400},
		"a lender":                    {nil, lend, time.Second, 300},
		"a borrower":                  {nil, func(c *cluster) { c.nodes[0].demands(2000, 0) }, time.Second, 600},
		"a lender with a short burst": {[]option{withBurst(250 * time.Millisecond)}, lend, time.Second, 0},
		"a lender whose buckets follow their rate": {[]option{withByRate(0)}, lend, time.Second, 0},
		"a lender to such a node":                  {[]option{withByRate(1)}, lend, time.Second, 0},
		"a lender soon after a proxy's claim":      {nil, claim, 2*term - time.Second, 300},
		"a lender two terms after a proxy's claim": {nil, claim, 2*term + time.Second, 0},
		"a lowered limit":                          {nil, func(c *cluster) { c.lower(600) }, 0, 200},
		"a soft part":                              {[]option{withTakeover(500_000)}, nil, 2 * term, 400},
		"a soft part beside such a node":           {[]option{withTakeover(500_000), withByRate(1)}, nil, 2 * term, 250},
		"a taken-over base":                        {[]option{withTakeover(allocator.Whole)}, func(c *cluster) { c.crash(1) }, 3 * term, 450},
		"soon after a higher weight":               {nil, func(c *cluster) { c.change(withWeight(0, 2)) }, time.Second, 450},
		"once that capacity has settled":           {nil, func(c *cluster) { c.change(withWeight(0, 2)) }, term + time.Second, 600},
		"soon after a restart":                     {nil, func(c *cluster) { c.restart(0) }, time.Second, 100},
		"soon after a restart and an epoch":        {nil, func(c *cluster) { c.restart(0); c.run(time.Second); c.change() }, time.Second / 2, 100},
		"without a base":                           {nil, func(c *cluster) { c.crash(1); c.crash(2); c.restart(0) }, term + time.Second, 0},
	} {
		c := started(t, x.options...)
		if x.disturb != nil {
			x.disturb(c)
		}
		c.run(x.after)
		if _, size := c.nodes[0].level(); size < x.want-1 || size > x.want+1 {
			t.Errorf("%s: the bucket holds %d, want %d", name, size, x.want)
		}
	}
}

func TestTheOnlyMemberGetsItsBucketAtOnceAfterARestart(t *testing.T) {
	c := bootstrapped(t, newConfig(1))
	n := c.restart(0)
	c.within(2*term, "the node has its base", func() bool { return n.total() == limit })
	if _, size := n.level(); size != 1200 {
		t.Errorf("the bucket holds %d, want 1200", size)
	}
}

func TestABurstAtOneNodeGetsTheTokensOfItsPeers(t *testing.T) {
	for name, x := range map[string]struct {
		options []option
		fetches bool
	}{
		"peers keep their buckets": {nil, true},
		"they follow their rates":  {[]option{withByRate(1, 2)}, false},
	} {
		c := started(t, x.options...)
		n := c.nodes[0]
		c.run(term)
		if admitted := n.burst(5); (admitted > 800) != x.fetches || (len(n.sent) > 0) != x.fetches || admitted > 1320 || !n.sampled.Busy {
			t.Errorf("%s: %d requests are admitted, with %d messages", name, admitted, len(n.sent))
		}
	}
}

func TestALoweredBucketGrowsForALargeRequestThatWaits(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	c.lower(300)
	request := n.budget().Limiter.Savings().Arrive(c.now, sharedbucket.Arrival{Cost: 400, Wait: time.Minute, Explicit: true})
	request.Try(c.now)
	c.each = func() { request.Retry(c.now, waitqueue.Depth{InLane: 1, InPool: 1}) }
	c.run(2 * tick)
	wantRates(t, "the rate whose burst the class may claim", rates{n.budget().Supplies[0].Share}, 800)
}

// fetchAndStall makes a node get grants from its peers, which then last for their full term.
func (n *node) fetchAndStall() {
	n.burst(1)
	n.down = true
}

// Rule "capacity-with-rate".
func TestBesideANodeWhoseBucketsFollowTheirRateADonorWaitsForItsGrants(t *testing.T) {
	lowerLimit := withLimit(600, time.Second, 2)
	for name, x := range map[string]struct {
		byRate []int
		change []option
		waits  bool
	}{
		"a lower limit":       {[]int{2}, []option{lowerLimit}, false},
		"a higher limit":      {[]int{2}, []option{withLimit(2400, time.Second, 2)}, true},
		"another weight":      {[]int{2}, []option{lowerLimit, withWeight(2, 2)}, true},
		"a longer burst":      {[]int{2}, []option{withBurst(2 * time.Second)}, true},
		"a soft part":         {[]int{2}, []option{withTakeover(1)}, true},
		"without such a node": {nil, []option{withBurst(2 * time.Second)}, false},
	} {
		c := started(t, withByRate(x.byRate...), withTakeover(0))
		donor := c.nodes[1]
		c.nodes[0].fetchAndStall()
		c.change(x.change...)
		if took := c.within(2*term, "the donor acknowledges", func() bool { return donor.led.Standing().Acked }); (took > 1500*time.Millisecond) != x.waits {
			t.Errorf("%s: the donor acknowledges after %v", name, took)
		}
	}
}

func TestADonorLendsTheRateOfItsGrantsOnlyToNodesThatKeepTheirBuckets(t *testing.T) {
	for _, byRate := range [][]int{nil, {2}} {
		c := started(t, withByRate(byRate...))
		c.nodes[0].fetchAndStall()
		c.each = func() { c.nodes[2].budget().Limiter.Report(0, 0, 5000) }
		c.run(time.Second)
		if donor := c.nodes[1]; (donor.total() > base/2) != (byRate != nil) {
			t.Errorf("beside %v: the donor keeps %d", byRate, donor.total())
		}
	}
}

// withPeriodBucket gives the nodes a bucket of 57 s at 1200/s, of which each has periodPart.
func withPeriodBucket(c *config) { c.size = epoch.Size{Period: time.Minute, SharedBucket: true} }

const periodPart = 400 * 57

// wantTokens checks a node's tokens, allowing for some seconds of its rate.
func wantTokens(n *node, what string, want int64) {
	n.c.t.Helper()
	if tokens, _ := n.level(); tokens < want-10 || tokens > want+2000 {
		n.c.t.Errorf("%s: %d tokens, want %d", what, tokens, want)
	}
}

// Rule "full-once".
func TestABucketThatHoldsAPeriodStartsFullOnlyIfItIsCertainlyNew(t *testing.T) {
	withoutIt := func(c *config) { c.subject().Name = "former" }
	withIt := func(c *config) { c.subject().Name = "b" }
	adoptAll := func(c *cluster) {
		for _, n := range c.nodes {
			n.adopt()
		}
	}
	for name, x := range map[string]struct {
		first   option
		disturb func(*cluster)
		want    int64
	}{
		"at the bootstrap":             {withIt, func(*cluster) {}, periodPart},
		"after a restart":              {withIt, func(c *cluster) { c.restart(0) }, 0},
		"after a restart and an epoch": {withIt, func(c *cluster) { c.restart(0); c.change() }, 0},
		"added":                        {withoutIt, func(c *cluster) { c.change(withIt) }, periodPart},
		"added with new weights":       {withoutIt, func(c *cluster) { c.change(withIt, withWeight(1, 2)) }, periodPart * 3 / 4},
		"added after a missed rival": {withoutIt, func(c *cluster) {
			c.derive(c.record, epoch.Edit{Above: 5}, withIt)
			adoptAll(c)
		}, periodPart},
		"added with new weights after a missed rival": {withoutIt, func(c *cluster) {
			c.derive(c.record, epoch.Edit{Above: 5}, withIt, withWeight(1, 2))
			adoptAll(c)
		}, 0},
		"added by an amendment": {withoutIt, func(c *cluster) {
			active := c.record
			c.change()
			c.derive(active, epoch.Edit{Above: 5}, withIt)
			adoptAll(c)
		}, periodPart},
		"added by a missed epoch": {withoutIt, func(c *cluster) {
			c.derive(c.derive(c.record, epoch.Edit{}, withIt), epoch.Edit{})
			adoptAll(c)
		}, 0},
		"new weights before the first fill": {withoutIt, func(c *cluster) {
			active := c.record
			c.change(withIt)
			c.derive(active, epoch.Edit{Above: 5}, withWeight(1, 2))
			adoptAll(c)
		}, 0},
	} {
		c := started(t, withPeriodBucket, x.first)
		x.disturb(c)
		c.run(time.Second)
		wantTokens(c.nodes[0], name, x.want)
	}
}

func TestAStoppingNodePassesItsTokensOnlyToItsNextProcessUnderTheSameEpoch(t *testing.T) {
	auto := func(c *config) { c.doc.Auto = &epoch.Auto{MaxNodes: 9, JoinsPerSecond: 1} }
	for name, x := range map[string]struct {
		options []option
		edit    func(*Stowed) // may be nil
		want    int64
	}{
		"a listed node":               {nil, nil, periodPart - 5000},
		"another epoch":               {nil, func(s *Stowed) { s.Epoch = "other" }, 0},
		"other classes":               {nil, func(s *Stowed) { s.Tokens["b"] = s.Tokens["b"][:1] }, 0},
		"a node that will be removed": {[]option{auto}, nil, 0},
		"the only member":             {[]option{auto, withNodes(1)}, nil, 3*periodPart - 5000},
	} {
		c := started(t, append(x.options, withPeriodBucket)...)
		n := c.nodes[0]
		n.budget().Limiter.Decide(c.now, 0, 5000)
		stowed := n.Exchange.Stow(c.now)
		if _, ofBurst := stowed.Tokens["a"]; ofBurst {
			t.Errorf("%s: the tokens of a bucket that holds one burst are stowed", name)
		}
		if x.edit != nil {
			x.edit(&stowed)
		}
		n = c.restart(0, func(n *node, budgets []*Budget) { n.Exchange.Unstow(budgets, stowed) })
		c.within(2*term, "the node has its base", func() bool { return n.total() > 0 && n.led.Usable() })
		c.run(tick)
		wantTokens(n, name, x.want)
	}
}

func TestTheSizeOfABucketThatHoldsAPeriodFollowsOnlyTheBase(t *testing.T) {
	for name, x := range map[string]struct {
		options []option
		disturb func(*cluster)
		want    int64
	}{
		"a lowered limit":   {nil, func(c *cluster) { c.lower(600) }, periodPart / 2},
		"a taken-over base": {[]option{withTakeover(allocator.Whole)}, func(c *cluster) { c.run(term); c.crash(1); c.run(2 * term) }, periodPart},
		"without a base":    {nil, func(c *cluster) { c.crash(1); c.crash(2); c.restart(0) }, 0},
	} {
		c := started(t, append(x.options, withPeriodBucket)...)
		x.disturb(c)
		c.run(tick)
		if _, size := c.nodes[0].level(); size < x.want-2 || size > x.want+2 {
			t.Errorf("%s: the bucket holds %d, want %d", name, size, x.want)
		}
	}
}

func TestTheEndOfALoweredRateCanRestoreTheTokensThatItHasCost(t *testing.T) {
	tokens := map[bool]int64{}
	for _, restores := range []bool{false, true} {
		c := started(t, withPeriodBucket)
		c.nodes[0].budget().RestoreTokens(restores)
		c.lower(300)
		c.lower(0)
		tokens[restores], _ = c.nodes[0].level()
	}
	if restored := tokens[true] - tokens[false]; restored != periodPart*3/4 {
		t.Errorf("%d tokens are restored, want the three quarters of the bucket that were given up", restored)
	}
}

func TestALargeCallFetchesTokensOfABucketThatHoldsAPeriod(t *testing.T) {
	c := started(t, withPeriodBucket)
	n := c.nodes[0]
	c.within(time.Second, "the call is admitted", func() bool { return n.budget().Limiter.Decide(c.now, 0, periodPart+5000).OK })
}

func TestANodeKnowsTheStoredTokensOfASlowBudgetOnlyIfAllPeersStateThem(t *testing.T) {
	slow := func(c *config) { withLimit(600, time.Minute, 2)(c); withBurst(time.Minute)(c) }
	for name, x := range map[string]struct {
		options []option
		disturb func(*cluster) // may be nil
		from    []int          // the peers whose tokens count; nil if the stock is unknown
	}{
		"a slow budget":           {[]option{slow}, nil, []int{1, 2}},
		"a fast budget":           {[]option{withBurst(time.Minute)}, nil, nil},
		"a period":                {[]option{withLimit(600, time.Minute, 2), withPeriodBucket}, func(c *cluster) { c.nodes[1].offer(50); c.nodes[2].offer(50) }, nil},
		"a peer is gone":          {[]option{slow}, func(c *cluster) { c.crash(1) }, []int{2}},
		"a peer follows its rate": {[]option{slow, withByRate(1)}, nil, []int{2}},
		"this node does":          {[]option{slow, withByRate(0)}, nil, nil},
		"the buckets are full":    {[]option{slow, withBurst(2 * time.Second)}, nil, nil},
		"an older peer":           {[]option{slow}, func(c *cluster) { c.nodes[1].parts[ledger.TagBuckets] = []byte{1} }, nil},
		"a truncated field":       {[]option{slow}, func(c *cluster) { c.nodes[1].parts[ledger.TagBuckets] = []byte{partVersion, 1, 5} }, nil},
		"a peer has another epoch": {[]option{slow}, func(c *cluster) {
			c.derive(c.record, epoch.Edit{})
			c.nodes[1].adopt()
		}, nil},
	} {
		c := started(t, x.options...)
		if x.disturb != nil {
			x.disturb(c)
		}
		c.run(2 * tick)
		var want int64
		for _, i := range x.from {
			want += c.nodes[i].budget().Limiter.Savings().Grantable(c.now, 0)
		}
		got := c.nodes[0].budget().Stored
		if (got == nil) != (x.from == nil) || got != nil && (got[0] > want || got[0] < want-2e6) {
			t.Errorf("%s: got %v, want %d from the peers %v", name, got, want, x.from)
		}
	}
}

func TestTheExtensionFieldsOfARowAreBoundedHoweverManyBudgetsThereAre(t *testing.T) {
	c := started(t, withLimit(600, time.Minute, 2), withCopies(30), func(cfg *config) { cfg.size.Typical = 1 })
	n := c.nodes[0]
	stocks, traffic := len(n.Exchange.AppendPart(c.now, nil)), len(n.Traffic.AppendPart(c.now, nil))
	if stocks < stocksMax/2 || stocks > 1+stocksMax || traffic < trafficMax || traffic > trafficMax+10 {
		t.Errorf("%d bytes of stocks and %d of traffic", stocks, traffic)
	}
}

func TestPeersSeeTheMeasuredTrafficWhereDemandDoesNotShowIt(t *testing.T) {
	for name, x := range map[string]struct {
		options []option
		shown   bool
	}{
		"steady traffic":           {nil, false},
		"demand follows the level": {[]option{withPeriodBucket}, true},
	} {
		c := started(t, x.options...)
		n, peer := c.nodes[0], c.nodes[1]
		c.each = func() { peer.offer(5) }
		c.run(3 * time.Second)
		got, ok := n.Traffic.OfPeer(peer.local.ID, n.budget(), 0)
		other, _ := n.Traffic.OfPeer(peer.local.ID, n.budget(), 1)
		if ok != x.shown || ok && (got.Admitted < 30*unit || got.Admitted > 60*unit || got.Refused != 0 || other.Admitted != 0) {
			t.Errorf("%s: got %+v, %v", name, got, ok)
		}
		for what, change := range map[string]option{"other classes": withLimit(1200, time.Second, 1), "another name": func(c *config) { c.subject().Name = "c" }} {
			c.derive(c.record, epoch.Edit{}, change)
			n.adopt()
			if _, ok := n.Traffic.OfPeer(peer.local.ID, n.budget(), 0); ok {
				t.Errorf("%s: the peer's traffic is shown for a budget with %s", name, what)
			}
		}
	}
}

func TestPeersSeeTheTrafficOfANodeWhoseDemandIncludesARefill(t *testing.T) {
	c := started(t, withBurst(10*time.Second))
	n, peer := c.nodes[0], c.nodes[1]
	c.each = func() { peer.budget().Limiter.Report(0, 0, 1) }
	peer.budget().Limiter.Savings().Withdraw(c.now, 0, math.MaxInt64, 0) // as for a grant
	c.within(term, "the refused requests are shown", func() bool {
		got, ok := n.Traffic.OfPeer(peer.local.ID, n.budget(), 0)
		return ok && got.Refused > 0
	})
}

func TestRestoredTokensIncludeThoseThatALoweredRateHasNotEarned(t *testing.T) {
	tokens := map[allocator.Rate]int64{}
	for _, lowered := range []allocator.Rate{0, 300} {
		c := started(t, withLimit(1200, time.Second, 1), withPeriodBucket)
		for _, n := range c.nodes {
			n.budget().RestoreTokens(true)
			n.budget().Limiter.Decide(c.now, 0, periodPart-100)
		}
		c.lower(lowered)
		c.run(4 * time.Second)
		c.lower(0)
		tokens[lowered], _ = c.nodes[0].level()
	}
	if lost := tokens[0] - tokens[300]; lost < 0 || lost > 100 {
		t.Errorf("the node has %d tokens, and %d without the lowered rate", tokens[300], tokens[0])
	}
}

// With one class and no tenants, the transfers of tokens divide the rate as well as loans would.
func TestANodeWithEnoughTokensLowersItsDemandOnlyIfClassesOrTenantsCompeteWithAShortPeer(t *testing.T) {
	oneClass := withLimit(1200, time.Second, 1)
	for name, x := range map[string]struct {
		options       []option
		floods, eased bool
	}{
		"two classes":      {nil, true, true},
		"fair tenants":     {[]option{oneClass, withFairClass}, true, true},
		"one class":        {[]option{oneClass}, true, false},
		"no peer is short": {nil, false, false},
	} {
		c := started(t, append(x.options, withPeriodBucket)...)
		n, eased := c.nodes[0], false
		c.each = func() {
			n.offer(1)
			for x.floods && c.nodes[1].budget().Limiter.Decide(c.now, 0, 500).OK {
			}
			eased = eased || n.budget().Eased
		}
		if c.run(6 * time.Second); eased != x.eased || n.budget().shortage != 0 {
			t.Errorf("%s: eased %v, with the short classes %b", name, eased, n.budget().shortage)
		}
	}
}

func TestBesideANodeWhoseBucketsFollowTheirRateADonorHandsOverAfterItsGrants(t *testing.T) {
	for _, byRate := range [][]int{nil, {2}} {
		c := started(t, withByRate(byRate...), func(c *config) {
			for i := range c.doc.Budgets {
				c.doc.Budgets[i].TakeoverPPM = new(int64)
			}
		})
		c.run(term)
		donor := c.nodes[1]
		c.nodes[0].fetchAndStall()
		donor.leaving = true
		donor.led.Leave()
		c.nodes[0].down = false
		c.nodes[0].Exchange.SendMessage = func(string, []byte) {} // its later requests would end the grants
		took := c.within(2*term, "the handover", func() bool {
			left, _ := c.nodes[2].led.HasLeft(donor.local.ID)
			return left
		})
		if (took > 1500*time.Millisecond) != (byRate != nil) {
			t.Errorf("beside %v: the donor hands over after %v", byRate, took)
		}
	}
}
