package share

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestAReadingSaysWhetherThereIsDemandAndWhetherPeersShouldLearnOfItAtOnce(t *testing.T) {
	for leaving, want := range map[bool]Sampled{false: {Busy: true, Changed: true, Jumped: true}, true: {Busy: true}} {
		c := started(t, withCopies(1), withBurst(100*time.Millisecond))
		n := c.nodes[0]
		n.leaving, n.Sampler.NeverSleep = leaving, true
		c.step = 20 * time.Millisecond
		c.run(time.Second)
		if n.sampled != (Sampled{}) {
			t.Errorf("leaving %v: without requests: got %+v", leaving, n.sampled)
		}
		var got Sampled
		for range 3 {
			n.offer(200)
			n.Set.Budgets()[2].Limiter.Decide(c.now, 0, 1) // a later budget must not hide the jump
			c.run(c.step)
			got = Sampled{n.sampled.Busy, n.sampled.Changed, got.Jumped || n.sampled.Jumped}
		}
		if got != want {
			t.Errorf("leaving %v: got %+v, want %+v", leaving, got, want)
		}
	}
}

func TestANodeCountsThePressuresThatDoNotFitIntoItsRow(t *testing.T) {
	c := bootstrapped(t, newConfig(1, withLimit(60, time.Minute, 1), withCopies(ledger.MaxPressures)))
	n := c.nodes[0]
	for i, b := range n.Set.Budgets()[1:] {
		for b.Limiter.Decide(c.now, 0, 1).OK {
		}
		if i < ledger.MaxPressures-1 {
			continue
		}
		c.run(c.step)
		if (n.drops[PressuresFull] > 0) != (i == ledger.MaxPressures) {
			t.Errorf("%d budgets refuse requests: got the drops %v", i+1, n.drops)
		}
	}
}

func TestOnlyALargeChangeOfLoansIsSentBeforeTheTick(t *testing.T) {
	for name, x := range map[string]struct {
		limit, change allocator.Rate
		urgent        bool
	}{
		"over 1 % of the base":  {12_000, 45, true},
		"under 1 % of the base": {12_000, 35, false},
		"over a unit per tick":  {120, 6, true},
		"under a unit per tick": {120, 4, false},
	} {
		c := started(t, withLimit(x.limit, time.Second, 1))
		for _, n := range c.nodes {
			n.demands(x.limit)
		}
		c.run(time.Second)
		lender := c.nodes[0]
		lender.urgentRows = 0
		lender.demands(x.limit/3 - x.change)
		c.run(time.Second)
		if (lender.urgentRows > 0) != x.urgent {
			t.Errorf("%s: %d urgent rows", name, lender.urgentRows)
		}
		wantRates(t, name, rates{lender.total()}, x.limit/3-x.change)
	}
}

func explain(n *node, class, position int) Explanation {
	n.c.t.Helper()
	e, err := n.Planner.Explain(n.c.now, n.budget(), class, position, false)
	n.c.check(err)
	return e
}

func TestRepeatsGetOnlyWhatNewRequestsLeave(t *testing.T) {
	for name, x := range map[string]struct {
		repeats, least allocator.Rate // they get all but a safety margin
		holds          bool
	}{
		"a flood":             {1200, 750, true},
		"within the headroom": {1, 1, false},
	} {
		c := started(t)
		fresh, retried := c.nodes[0], c.nodes[1]
		fresh.demands(300, 0)
		retried.demands(100, 0)
		c.run(time.Second)
		before := explain(fresh, 0, 0)
		retried.presses(ledger.Pressure{Repeats: rates{x.repeats * unit, 0}})
		c.run(time.Second)

		taker, giver := explain(fresh, 0, 1), explain(fresh, 0, 0)
		if taker.Repeats != x.repeats*unit || taker.ForRepeats < x.least*unit || taker.ForRepeats > taker.Repeats || taker.ToRepeats != 0 {
			t.Errorf("%s: got %+v", name, taker)
		}
		if giver.Target != 300*unit+giver.Headroom || giver.Headroom+giver.ToRepeats != before.Headroom || giver.ForRepeats != 0 ||
			taker.Target != 100*unit+taker.ForRepeats+taker.Headroom || retried.total() < taker.Target {
			t.Errorf("%s: the parts do not add up: %+v and %+v", name, giver, taker)
		}
		if fresh.budget().RepeatsHold != x.holds {
			t.Errorf("%s: repeats hold headroom: %v", name, !x.holds)
		}
	}
}

func TestOnlyARunningNodeExplainsItsOwnDemand(t *testing.T) {
	c := started(t, withLimit(600, time.Minute, 2))
	n := c.nodes[0]
	n.budget().Limiter.Report(0, 0, 1) // after a refusal, a node of a slow budget demands its base
	c.run(tick)
	frozen, err := n.Planner.Explain(c.now, n.budget(), 0, 0, true)
	c.check(err)
	own, peer := explain(n, 0, 0), explain(n, 0, 1)
	if own.DemandReason == nil || peer.DemandReason != nil || frozen.DemandReason != nil {
		t.Errorf("got the reasons %v for itself, %v for a peer, and %v with the kill switch on", own.DemandReason, peer.DemandReason, frozen.DemandReason)
	}
	if b := n.budget(); own.NotNew == 0 || own.NotNew+b.Fresh(0) != b.Demand[0] {
		t.Errorf("%d of the demands %v are not new, with %d of new requests", own.NotNew, b.Demand, b.Fresh(0))
	}
}

func TestATenantThatNeedsMoreGetsItsPartOfWhatTheClassCouldObtain(t *testing.T) {
	for name, x := range map[string]struct {
		peer, reach allocator.Rate
	}{
		"a peer uses a little": {100, 1100},
		"a peer uses all":      {2000, 0},
	} {
		c := started(t, withBudget(func(b *epoch.Budget) {
			b.Tenants = []epoch.Tenants{{Class: "high", SharePPM: 100_000, Keys: 10}}
		}))
		n := c.nodes[0]
		c.nodes[1].demands(x.peer, 0)
		admitted := 0
		c.each = func() {
			for n.budget().Limiter.DecideRequest(c.now, &enforce.Request{Cost: 1, Tenant: 7}, nil).OK {
				admitted++
			}
		}
		c.run(3 * time.Second)
		admitted = 0
		c.run(2 * time.Second)
		if reach := explain(n, 0, 0).Reach; reach > x.reach*unit || reach < x.reach*unit*95/100 || explain(n, 1, 0).Reach != 0 {
			t.Errorf("%s: the class could obtain %d, want %d/s less a safety margin", name, reach, x.reach)
		}
		if want := int(max(x.reach, 200)) / 10 * 2; admitted < want*9/10 || admitted > want*11/10 {
			t.Errorf("%s: the tenant gets %d in two seconds, want %d", name, admitted, want)
		}
	}
}

func TestAnExplanationMentionsOnlyWhatHasHappened(t *testing.T) {
	c := started(t)
	c.nodes[1].demands(100, 0)
	c.run(time.Second)
	plain := explain(c.nodes[0], 0, 1)
	perSecond := func(r allocator.Rate) string { return fmt.Sprintf("%d/s", r/unit) }
	const (
		includes, notNew = "includes repeats", "7/s is not new"
		asked, got, left = "asked for 5/s more", "They got 5/s", "repeats get only what new requests leave"
		took, gave, fair = "It got 3/s from nodes", "It gave 3/s to nodes", "share by weight"
	)
	for name, x := range map[string]struct {
		edit func(*Explanation)
		want []string
	}{
		"nothing":              {func(*Explanation) {}, nil},
		"served repeats":       {func(e *Explanation) { e.Repeats, e.ForRepeats = 5*unit, 5*unit }, []string{includes, asked, got}},
		"refused repeats":      {func(e *Explanation) { e.Repeats, e.NotNew = 5*unit, 7*unit }, []string{notNew, asked, left}},
		"beside unmet demand":  {func(e *Explanation) { e.Repeats, e.Reason = 5*unit, e.Reason+1 }, []string{includes, asked}},
		"a gain for tenants":   {func(e *Explanation) { e.ForTenants = 3 * unit }, []string{took, fair}},
		"a loss to the others": {func(e *Explanation) { e.ForTenants = -3 * unit }, []string{gave, fair}},
	} {
		e := plain
		x.edit(&e)
		words := strings.Join(e.Words(perSecond), "\n")
		for _, phrase := range []string{includes, notNew, asked, got, left, took, gave, fair} {
			if strings.Contains(words, phrase) != strings.Contains(strings.Join(x.want, "\n"), phrase) {
				t.Errorf("%s: the phrase %q is wrong or missing in\n%s", name, phrase, words)
			}
		}
	}
}

func TestTheRateOfAnOverloadedFairClassFollowsItsTenants(t *testing.T) {
	type pair = [2]allocator.Rate // at the first two nodes
	type curves = [2]Curve
	tenants := func(n int64, each allocator.Rate) Group {
		return Group{allocator.Rate(n) * each * unit, n * WholeTenant}
	}
	floor := withBudget(func(b *epoch.Budget) { b.Spec.Floors = []rates{{500 * unit, 0, 0}, nil} })
	for name, x := range map[string]struct {
		options []option
		curves  curves
		demands pair
		shedTo  allocator.Rate
		level   allocator.Rate
		targets pair
		overCap float64 // at the second node
	}{
		"one tenant beside three":        {nil, curves{{tenants(1, 900)}, {tenants(3, 900)}}, pair{900, 2700}, 0, 300, pair{300, 900}, 0},
		"an unknown curve is one tenant": {nil, curves{nil, {tenants(3, 900)}}, pair{900, 2700}, 0, 300, pair{300, 900}, 0},
		"small tenants get their demand": {nil, curves{{tenants(4, 50), tenants(1, 900)}, {tenants(1, 900)}}, pair{1100, 900}, 0, 500, pair{700, 500}, 0},
		"a curve lags behind the demand": {nil, curves{{tenants(1, 10)}, {tenants(1, 900)}}, pair{900, 900}, 0, 600, pair{600, 600}, 0},
		"a node needs less":              {nil, curves{{tenants(3, 50)}, {tenants(1, 2000)}}, pair{150, 2000}, 0, 1050, pair{150, 1050}, 0},
		"one node floods":                {nil, curves{nil, {tenants(2, 2000)}}, pair{0, 4000}, 0, 600, pair{0, 1200}, 0},
		"a floor":                        {[]option{floor}, curves{{tenants(1, 900)}, {tenants(7, 900)}}, pair{900, 2700}, 0, 100, pair{500, 700}, 0},
		"a cap":                          {[]option{withCap(1, 600*unit)}, curves{{tenants(1, 900)}, {tenants(3, 900)}}, pair{900, 2700}, 0, 600, pair{600, 600}, 3},
		"a lowered limit":                {nil, curves{{tenants(1, 900)}, {tenants(2, 900)}}, pair{900, 1800}, 600, 200, pair{200, 400}, 0},
	} {
		c := started(t, append(x.options, withFairClass)...)
		for _, n := range c.nodes {
			n.budget().Shed(x.shedTo * unit)
			for i, curve := range x.curves {
				n.budget().SetCurve(0, i, curve)
			}
		}
		for i, demand := range x.demands {
			c.nodes[i].demands(demand, 0)
		}
		c.run(time.Second)
		c.wantTotals(name, x.targets[0], x.targets[1], 0)
		b := c.nodes[0].budget()
		wantRates(t, name+": level", rates{b.Divisions[0].Level, b.Supplies[0].Level}, x.level, x.level)
		if got := b.Divisions[0].OverCap(1); got < x.overCap-0.01 || got > x.overCap+0.01 {
			t.Errorf("%s: the tenants' shares are %v times the cap, want %v", name, got, x.overCap)
		}
		if e := explain(c.nodes[0], 0, 0); e.ForTenants != -explain(c.nodes[0], 0, 1).ForTenants || e.ToRepeats != 0 || e.ForRepeats != 0 {
			t.Errorf("%s: got %+v", name, e)
		}
		b.SetCurve(0, 0, x.curves[0])
		if !b.Allocated() {
			t.Errorf("%s: the same curve invalidates the targets", name)
		}
	}
}

func TestAFairClassThatIsNotOverloadedHasNoLevel(t *testing.T) {
	c := started(t, withFairClass)
	for _, demand := range []allocator.Rate{0, 500} {
		c.nodes[0].demands(demand, 0)
		c.run(time.Second)
		b := c.nodes[0].budget()
		if d := b.Divisions[0]; d.Level != 0 || d.Moved[0] != 0 || b.Supplies[0].Most != limit {
			t.Errorf("a demand of %d: got %+v and %+v", demand, d, b.Supplies[0])
		}
	}
}

func TestANodeIsBusyIfAnyBudgetHasDemand(t *testing.T) {
	for name, later := range map[string]option{"idle": withCopies(0), "slow": withLimit(600, time.Minute, 2), "a period": withPeriodBucket} {
		c := started(t, later)
		n := c.nodes[0]
		n.Sampler.NeverSleep = true
		n.Set.MarkAll()
		n.Set.Budgets()[0].Limiter.Decide(c.now, 0, 1)
		c.run(c.step)
		if !n.sampled.Busy {
			t.Errorf("a later budget that is %s hides the demand", name)
		}
	}
}
