package share

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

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
		c.run(6 * time.Second)
		if eased != x.eased || n.budget().shortage != 0 {
			t.Errorf("%s: eased %v, with the short classes %b", name, eased, n.budget().shortage)
		}
	}
}
