package share

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// The expected values follow from the documentation of demand.Supply. Each class has a base of 200/s at each node.
func TestTheSupplyOfAClassSaysWhatItCouldGetAndFromWhom(t *testing.T) {
	type supply = demand.Supply
	demands := func(node int, units ...allocator.Rate) func(*cluster) {
		return func(c *cluster) { c.nodes[node].demands(units...) }
	}
	shortBurst := withBurst(100 * time.Millisecond)
	for name, x := range map[string]struct {
		options []option
		disturb func(*cluster) // may be nil
		edit    func(*supply)  // turns the supply in an idle cluster into the expected one
	}{
		"idle":                 {nil, nil, func(*supply) {}},
		"its own demand":       {nil, demands(0, 500, 0), func(*supply) {}},
		"a satisfied peer":     {nil, demands(1, 500, 0), func(s *supply) { s.Most, s.Reach = 700*unit, 700*unit }},
		"another class":        {nil, demands(1, 0, 500), func(s *supply) { s.Most, s.Reach, s.Share = 700*unit, 700*unit, 700*unit }},
		"a lower class floods": {nil, demands(1, 0, 2000), func(s *supply) { s.Most, s.Reach, s.Share = 600*unit, 600*unit, 600*unit }},
		"it floods itself":     {nil, demands(0, 1200, 0), func(s *supply) { s.Satisfied = false }},
		"a peer floods":        {nil, demands(1, 1200, 0), func(s *supply) { s.Most, s.Stocked, s.Contested = 600*unit, 200*unit, true }},
		"a peer has repeats": {nil, func(c *cluster) { c.nodes[1].presses(ledger.Pressure{Repeats: rates{limit, 0}}) },
			func(s *supply) { s.Most, s.Stocked, s.Contested = 600*unit, 200*unit, true }},
		"all are short": {nil, func(c *cluster) {
			for _, n := range c.nodes {
				n.demands(500, 0)
			}
		}, func(s *supply) { s.Most, s.Stocked, s.Contested, s.Satisfied = 400*unit, 0, true, false }},
		"a peer is gone": {nil, func(c *cluster) { c.crash(1) },
			func(s *supply) { s.Most, s.Reach, s.Share, s.Stocked = 800*unit, 800*unit, 800*unit, 200*unit }},
		"it may not borrow": {[]option{withBudget(func(b *epoch.Budget) { b.Spec.Classes[0].Borrow = 0 })}, nil,
			func(s *supply) { s.Most, s.Reach, s.Share = 600*unit, 600*unit, 600*unit }},
		"it has a cap":     {[]option{withCap(0, 300*unit)}, nil, func(s *supply) { s.Largest, s.Fetches = 300*unit, false }},
		"a peer has a cap": {[]option{withCap(1, 300*unit)}, nil, func(*supply) {}},
		"a lowered limit": {nil, func(c *cluster) { c.lower(900) },
			func(s *supply) { s.Most, s.Reach, s.Share = 900*unit, 900*unit, 900*unit }},
		"a short burst": {[]option{shortBurst}, nil, func(s *supply) { s.Fetches = false }},
		"a short burst and a lowered limit": {[]option{shortBurst}, func(c *cluster) { c.lower(900) },
			func(s *supply) {
				s.Most, s.Reach, s.Share, s.Largest, s.Fetches = 900*unit, 900*unit, 900*unit, 900*unit, false
			}},
		"a short burst and a satisfied peer": {[]option{shortBurst}, demands(1, 500, 0),
			func(s *supply) { s.Most, s.Reach, s.Fetches = 700*unit, 700*unit, false }},
		"both peers are gone": {nil, func(c *cluster) { c.crash(1); c.crash(2) },
			func(s *supply) {
				s.Most, s.Reach, s.Share, s.Stocked, s.Fetches = 400*unit, 400*unit, 400*unit, 0, false
			}},
		"a short burst and a flood": {[]option{shortBurst}, demands(1, 1200, 0),
			func(s *supply) {
				s.Most, s.Largest, s.Stocked, s.Contested, s.Fetches = 600*unit, 600*unit, 200*unit, true, false
			}},
		"a pause without a cap": {nil, func(c *cluster) { c.nodes[0].budget().SetFactor(allocator.Whole, c.now+int64(time.Hour)) }, func(s *supply) { s.Fetches = false }},
		"a pause": {[]option{withCap(0, 300*unit)}, func(c *cluster) { c.nodes[0].budget().SetFactor(allocator.Whole, c.now+int64(time.Hour)) },
			func(s *supply) { s.Fetches = false }},
		"one peer's buckets follow their rate": {[]option{withByRate(1)}, nil, func(s *supply) { s.Collects = false }},
		"both peers' do":                       {[]option{withByRate(1, 2)}, nil, func(s *supply) { s.Collects, s.Fetches = false, false }},
		"its own do":                           {[]option{withByRate(0)}, nil, func(s *supply) { s.Fetches = false }},
		"it stops":                             {nil, func(c *cluster) { c.nodes[0].leaving = true }, func(s *supply) { s.Fetches = false }},
		"it is no member": {nil, func(c *cluster) {
			c.change(func(cfg *config) { cfg.doc = cfg.doc.Without(func(n string) bool { return n == "n0" }) })
		}, func(s *supply) { *s = supply{} }},
	} {
		c := started(t, x.options...)
		if x.disturb != nil {
			x.disturb(c)
		}
		c.run(time.Second)
		want := supply{Base: 200 * unit, Most: limit, Reach: limit, Share: limit, Stocked: 400 * unit, Satisfied: true, Fetches: true, Collects: true}
		x.edit(&want)
		if got := c.nodes[0].budget().Supplies[0]; got != want {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, want)
		}
	}
}

func TestInAnOverloadedFairClassATenantCanExpectLessThanItsShare(t *testing.T) {
	for each, over := range map[allocator.Rate]bool{100: false, 900: true} {
		c := started(t, withFairClass)
		b := c.nodes[0].budget()
		b.SetCurve(0, 0, Curve{{each * unit, WholeTenant}})
		b.SetCurve(0, 1, Curve{{9000 * unit, 3 * WholeTenant}})
		c.nodes[0].demands(each, 0)
		c.nodes[1].demands(9000, 0)
		c.run(time.Second)
		if s := b.Supplies[0]; s.OverShare != over || s.Most == 0 || s.Most >= min(each, 300)*unit {
			t.Errorf("a tenant demands %d/s: got %+v", each, s)
		}
	}
}

func TestANodeRemembersForASecondThatAFloodedPeerHasAskedForTokens(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	c.nodes[1].demands(2000, 0)
	c.run(time.Second)
	for _, x := range []struct {
		what, from string
		edit       func(*sharedbucket.Message)
		after      time.Duration
		floods     bool
	}{
		{"another class", "n1", func(m *sharedbucket.Message) { m.Class = "unknown" }, 0, false},
		{"no request", "n1", func(m *sharedbucket.Message) { m.Kind = sharedbucket.Grant }, 0, false},
		{"a lasting shortage", "n1", func(m *sharedbucket.Message) { m.Urgency = sharedbucket.Sustained }, 0, false},
		{"a quiet peer", "n2", nil, 0, false},
		{"the flooded peer", "n1", nil, 0, true},
		{"the flooded peer again", "n1", nil, 600 * time.Millisecond, true},
		{"a quiet peer within a second", "n2", nil, 600 * time.Millisecond, true},
		{"a quiet peer later", "n2", nil, 600 * time.Millisecond, false},
	} {
		c.run(x.after)
		m := sharedbucket.Message{Kind: sharedbucket.Request, Budget: "b", Class: "high", Urgency: sharedbucket.Brief, ID: sharedbucket.ID{Incarnation: 1, At: c.now}}
		if x.edit != nil {
			x.edit(&m)
		}
		n.Exchange.ReceiveMessage(c.now, x.from, m.Append(nil))
		if got := n.budget().Supplies[0].AskerFloods; got != x.floods {
			t.Errorf("%s: the asker floods: %v", x.what, got)
		}
	}
}

func TestANodeExchangesTokensOnlyWithReachablePeersThatKeepTheirBuckets(t *testing.T) {
	type peer struct {
		name      string
		overflows bool
	}
	first, second := peer{"n1", true}, peer{"n2", true}
	for name, x := range map[string]struct {
		options []option
		disturb func(*cluster) // may be nil
		want    []peer
	}{
		"all":                           {nil, nil, []peer{first, second}},
		"one is gone":                   {nil, func(c *cluster) { c.crash(1) }, []peer{second}},
		"one drifts":                    {nil, func(c *cluster) { c.nodes[0].led.Distrust(1, true) }, []peer{second}},
		"one follows its rate":          {[]option{withByRate(1)}, nil, []peer{second}},
		"one takes all the rate":        {nil, func(c *cluster) { c.nodes[1].demands(0, 2000) }, []peer{{"n1", false}, {"n2", false}}},
		"the kill switch":               {nil, func(c *cluster) { c.nodes[0].led.Freeze(true) }, nil},
		"a period in any bucket":        {[]option{withPeriodBucket, withByRate(1)}, nil, []peer{{"n1", true}, second}},
		"a period, and the kill switch": {[]option{withPeriodBucket}, func(c *cluster) { c.nodes[0].led.Freeze(true) }, nil},
		"a pending change": {nil, func(c *cluster) {
			c.derive(c.record, epoch.Edit{}, withBurst(2*time.Second))
			c.nodes[0].adopt()
			c.nodes[1].adopt()
			c.nodes[2].down = true
			c.run(term)
		}, []peer{first}},
		"a change beside one that follows its rate": {[]option{withByRate(1)}, func(c *cluster) {
			c.derive(c.record, epoch.Edit{}, withBurst(2*time.Second))
			c.nodes[0].adopt()
		}, nil},
	} {
		c := started(t, x.options...)
		n := c.nodes[0]
		n.Exchange.refreshPeers(c.now, n.budget())
		if x.disturb != nil {
			x.disturb(c)
		}
		c.run(time.Second + tick)
		n.Exchange.refreshPeers(c.now, n.budget())
		var got []peer
		for _, p := range n.budget().shared.account.Peers {
			got = append(got, peer{p.Name, p.Overflows})
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, x.want)
		}
	}
}

func TestAMessageThatFitsNoBucketChangesNothing(t *testing.T) {
	c := started(t, withBurst(100*time.Millisecond))
	n := c.nodes[0]
	for _, budget := range []string{"b", "unknown"} {
		m := sharedbucket.Message{Kind: sharedbucket.Request, Budget: budget, Class: "high", Tokens: 1e6, Urgency: sharedbucket.Brief}
		n.Exchange.ReceiveMessage(c.now, "n1", m.Append(nil))
	}
	n.Exchange.ReceiveMessage(c.now, "n1", []byte{1})
	if len(n.sent) > 0 || n.drops["savings-malformed"] != 1 {
		t.Errorf("the node has sent %+v, and counted %v", n.sent, n.drops)
	}
}

func TestWithTheKillSwitchOnANodeFetchesNoTokens(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	n.led.Freeze(true)
	c.run(time.Second)
	if n.budget().Supplies[0].Fetches {
		t.Error("requests may wait for tokens")
	}
}
