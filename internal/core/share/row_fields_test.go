package share

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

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
		"a peer without stocks":   {[]option{slow}, func(c *cluster) { c.nodes[1].parts[ledger.TagBuckets] = []byte{1} }, nil},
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
	}
}

func TestAPeersTrafficIsNotShownForABudgetThatHasChanged(t *testing.T) {
	for what, change := range map[string]option{"other classes": withLimit(1200, time.Second, 1), "another name": func(c *config) { c.subject().Name = "c" }} {
		c := started(t, withPeriodBucket)
		n, peer := c.nodes[0], c.nodes[1]
		c.each = func() { peer.offer(5) }
		c.run(3 * time.Second)
		c.derive(c.record, epoch.Edit{}, change)
		n.adopt()
		if _, ok := n.Traffic.OfPeer(peer.local.ID, n.budget(), 0); ok {
			t.Errorf("the peer's traffic is shown for a budget with %s", what)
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

func TestARowHasNoStocksOfAFastBudgetAndNoTurnsWithoutARequest(t *testing.T) {
	c := started(t, withBurst(time.Minute)) // the buckets are not full yet
	n := c.nodes[0]
	n.offer(1)
	c.run(tick)
	if stocks, turns := n.Exchange.AppendPart(c.now, nil), n.Turns.AppendPart(c.now, nil); len(stocks) != 1 || len(turns) != 0 {
		t.Errorf("got the fields %v and %v, want only the version of the first", stocks, turns)
	}
}
