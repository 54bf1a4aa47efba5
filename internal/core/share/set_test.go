package share

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/model/epoch"
)

// checkFresh compares a node's budget with what a computation without any shortcut gives.
func (n *node) checkFresh() {
	t, b, now := n.c.t, n.budget(), n.c.now
	t.Helper()
	var view ledger.View
	n.led.View(now, 1, &view)
	samePressure := func(a, b ledger.PressureAt) bool { return a.Position == b.Position && a.Equal(b.Pressure) }
	if !slices.Equal(view.Demand, b.View.Demand) || !slices.Equal(view.Live, b.View.Live) || !slices.Equal(view.Ceilings, b.View.Ceilings) ||
		!slices.EqualFunc(view.Pressures, b.View.Pressures, samePressure) {
		t.Fatalf("%s has the view %+v, and its ledger %+v", n.local.Name, b.View, view)
	}
	targets := slices.Clone(b.Target)
	n.Planner.allocate(b)
	if !slices.Equal(targets, b.Target) {
		t.Fatalf("%s has the targets %v, want %v", n.local.Name, targets, b.Target)
	}
	steps := n.led.Steps(now, 1, nil)
	want := make(rates, b.Classes())
	b.Alloc.SplitRevocable(want, steps[0].Rate, n.local.Pos, b.Target)
	if total, classes := n.share(); total != steps[0].Rate || !slices.Equal(classes, want) {
		t.Fatalf("%s enforces %d as %v, want %d as %v", n.local.Name, total, classes, steps[0].Rate, want)
	}
}

func TestSkippingUnchangedAndSleepingBudgetsChangesNoResult(t *testing.T) {
	slept := 0
	for seed := range uint64(tier.Pick(6, 60, 600)) {
		t.Logf("seed %d", seed)
		r := rand.New(rand.NewPCG(seed, 0))
		c := started(t)
		for range 30 {
			n := c.nodes[r.IntN(3)]
			some := func() allocator.Rate { return rates{0, 0, 50, 300, 2000}[r.IntN(5)] }
			switch r.IntN(10) {
			case 0:
				n.down = !n.down
			case 1:
				c.restart(n.local.Pos)
			case 2:
				n.presses(ledger.Pressure{Repeats: rates{(1 + some()) * unit, 0}})
			case 3:
				n.led.Freeze(!n.led.Frozen())
			case 4, 5, 6:
				n.demands(some(), some())
			default:
				for _, n := range c.nodes {
					n.demands(0, 0)
					n.presses(ledger.Pressure{})
				}
			}
			for range 1 + r.IntN(8) {
				c.run(tick - c.step)
				c.now += int64(c.step)
				var sum allocator.Rate
				for _, n := range c.running() { // before the rows of this tick arrive
					n.turn(true)
					n.checkFresh()
					sum += n.total()
					if n.budget().Asleep() {
						slept++
					}
				}
				if sum > limit {
					t.Fatalf("the shares add up to %d", sum)
				}
			}
		}
	}
	if slept == 0 {
		t.Error("no budget has slept")
	}
}

// delegate gives a proxy a quota of the first class, in units per second.
func (n *node) delegate(units allocator.Rate, lasts time.Duration) {
	n.c.t.Helper()
	l, quota := n.budget().Limiter, delegation.Quota{Until: n.c.now + int64(lasts), Rate: units * unit}
	if l.Schedule().Delegable(n.c.now, 0, "proxy", quota.Until) < quota.Rate || !l.Schedule().Delegate(n.c.now, 0, "proxy", []delegation.Quota{quota}) {
		n.c.t.Fatal("the limiter refuses the quota")
	}
}

// everyRate is like noQuotas, but lets proxies have the entire rate.
type everyRate struct{ noQuotas }

func (everyRate) Entitle(_ int64, _ *Budget, plan []bucket.Step) {
	for i := range plan {
		plan[i].Carvable = slices.Clone(plan[i].Classes)
	}
}

func (n *node) allowQuotas() {
	n.Installer.quotas = everyRate{}
	n.Installer.InstallAll(n.c.now)
}

func TestABudgetSleepsOnlyWhileNothingCanChangeIt(t *testing.T) {
	for name, x := range map[string]struct {
		options []option
		disturb func(c *cluster, n *node) // may be nil
		sleeps  bool
	}{
		"unused":                      {sleeps: true},
		"a peer is gone":              {disturb: func(c *cluster, _ *node) { c.crash(1) }, sleeps: true},
		"its buckets follow the rate": {options: []option{withByRate(0)}, sleeps: true},
		"sleeping is off":             {disturb: func(_ *cluster, n *node) { n.Sampler.NeverSleep = true; n.Set.MarkAll() }},
		"a request":                   {disturb: func(_ *cluster, n *node) { n.offer(1) }},
		"a peer has demand":           {disturb: func(c *cluster, _ *node) { c.nodes[1].demands(1, 0) }},
		"a peer refuses requests":     {disturb: func(c *cluster, _ *node) { c.nodes[1].presses(ledger.Pressure{Refusing: true}) }},
		"only handovers":              {options: []option{withTakeover(0)}, sleeps: true},
		"a peer may hand over":        {options: []option{withTakeover(0)}, disturb: func(c *cluster, _ *node) { c.crash(1); c.run(term) }},
		"a soft part":                 {options: []option{withTakeover(1)}},
		"a lowered limit":             {disturb: func(_ *cluster, n *node) { n.budget().Shed(limit / 2) }},
		"a pause":                     {disturb: func(c *cluster, n *node) { n.budget().SetFactor(allocator.Whole, c.now+int64(time.Hour)) }},
		"a proxy's quota":             {disturb: func(_ *cluster, n *node) { n.allowQuotas(); n.delegate(10, time.Hour) }},
		"its buckets are about to follow the rate": {disturb: func(c *cluster, n *node) { n.claims.Claim(c.now + int64(time.Hour)) }},
		"a pending change": {disturb: func(c *cluster, n *node) {
			c.derive(c.record, epoch.Edit{}, withBurst(2*time.Second))
			n.adopt()
		}},
		"an unconfirmed start": {disturb: func(c *cluster, _ *node) {
			c.nodes[1].down, c.nodes[2].down = true, true
			c.restart(0)
		}},
	} {
		c := started(t, x.options...)
		if x.disturb != nil {
			x.disturb(c, c.nodes[0])
		}
		c.run(tick)
		n, slept := c.nodes[0], false
		c.each = func() { slept = slept || n.budget().Asleep() }
		c.run(4 * time.Second)
		if awake := n.Set.Awake(); slept != x.sleeps || (len(awake) == 1) != x.sleeps || awake[0].Index != 0 {
			t.Errorf("%s: the budget has slept: %v; %d budgets are awake", name, slept, len(awake))
		}
	}
}

func TestTheActivityOfOneBudgetWakesNoOther(t *testing.T) {
	c := started(t, withCopies(1))
	n := c.nodes[0]
	other := n.Set.Budgets()[2]
	c.within(4*time.Second, "the budgets sleep", other.Asleep)
	c.nodes[1].demands(2000, 0)
	c.nodes[2].presses(ledger.Pressure{Refusing: true})
	changes := n.Planner.ViewChanges()
	c.each = func() {
		if !other.Asleep() {
			t.Fatal("the other budget is awake")
		}
	}
	c.run(time.Second)
	c.wantTotals("shares", 0, 1200, 0)
	if n.Planner.ViewChanges() == changes {
		t.Error("the counter of views has not changed")
	}
	changes = n.Planner.ViewChanges()
	c.run(time.Second)
	if n.Planner.ViewChanges() != changes {
		t.Error("the counter of views changes although the views do not")
	}
}

// Rule "lease-expires".
func TestASleepingBudgetFollowsTheMembershipLease(t *testing.T) {
	for name, mark := range map[string]func(*cluster){
		"a renewal":            func(c *cluster) { c.nodes[0].Set.MarkAwake() },
		"the periodic refresh": func(c *cluster) { c.run(time.Second) },
	} {
		c := started(t)
		n := c.nodes[0]
		c.within(4*time.Second, "the budget sleeps", n.budget().Asleep)
		n.local.Until = c.now + int64(5*time.Second)
		mark(c)
		c.run(tick)
		l := n.budget().Limiter
		if before, after := l.Schedule().Share(n.local.Until-1, nil), l.Schedule().Share(n.local.Until, nil); before != base || after != 0 || !n.budget().Asleep() {
			t.Errorf("%s: shares of %d and %d around the expiry, asleep %v", name, before, after, n.budget().Asleep())
		}
	}
}

func TestAClusterIsCalmOnlyWhileNoRequestDependsOnALoan(t *testing.T) {
	for name, x := range map[string]struct {
		options []option
		disturb func(c *cluster, n *node) // may be nil
		calm    bool
	}{
		"under half of a base": {calm: true},
		"a class without a reserve": {calm: true, options: []option{withBudget(func(b *epoch.Budget) {
			b.Spec.Classes[0].Reservation, b.Spec.Classes[1].Reservation = limit, 0
		})}},
		"half of a base":          {disturb: func(c *cluster, _ *node) { c.nodes[2].demands(0, 100) }},
		"a limit per minute":      {options: []option{withLimit(600, time.Minute, 2)}, disturb: func(c *cluster, _ *node) { c.nodes[1].demands(0, 0) }},
		"a soft part":             {options: []option{withTakeover(1)}},
		"a peer refuses requests": {disturb: func(c *cluster, _ *node) { c.nodes[2].presses(ledger.Pressure{Refusing: true}) }},
		"a peer is gone":          {disturb: func(c *cluster, _ *node) { c.crash(2) }},
		"a peer has no base":      {disturb: func(c *cluster, _ *node) { c.nodes[2].led.Freeze(true) }},
		"a lowered limit":         {disturb: func(_ *cluster, n *node) { n.budget().Shed(limit - 100*unit) }},
		"a pause":                 {disturb: func(c *cluster, n *node) { n.budget().SetFactor(allocator.Whole, c.now+int64(time.Hour)) }},
	} {
		c := started(t, x.options...)
		n := c.nodes[0]
		c.nodes[1].demands(99, 0)
		if x.disturb != nil {
			x.disturb(c, n)
		}
		c.run(time.Second)
		if got := n.Set.Calm(c.now); got != x.calm {
			t.Errorf("%s: calm %v", name, got)
		}
	}
}

func TestANodeIsNotCalmUntilItHasHalfOfItsBaseBackAndItsTargetsAreCurrent(t *testing.T) {
	c := started(t)
	n, borrower := c.nodes[0], c.nodes[1]
	borrower.demands(2000, 0)
	c.run(time.Second)
	borrower.demands(0, 0)
	c.each = func() {
		if n.Set.Calm(c.now) && n.total() < base/2 {
			t.Errorf("calm with a share of %d", n.total())
		}
	}
	c.within(time.Second, "calm", func() bool { return n.Set.Calm(c.now) })
	n.budget().Shed(limit / 2)
	if n.Set.Calm(c.now) || n.budget().Allocated() {
		t.Error("calm although the targets are outdated")
	}
}

func TestReadingsAreDeferredOnlyWhileNoMeterHasWork(t *testing.T) {
	for name, x := range map[string]struct {
		disturb func(c *cluster, n *node)
		defers  bool
	}{
		"an earlier request":               {func(c *cluster, n *node) { n.offer(1); c.run(time.Second) }, true},
		"a request in the last reading":    {func(c *cluster, n *node) { n.offer(1); c.run(c.step) }, false},
		"a request since the last reading": {func(c *cluster, n *node) { n.Set.MarkAll(); n.offer(1) }, false},
		"a proxy's quota":                  {func(c *cluster, n *node) { n.allowQuotas(); n.delegate(10, time.Hour); c.run(tick) }, false},
		"the watchdog's share":             {func(c *cluster, n *node) { n.budget().Plane.TakeOver(c.now, func() bool { return true }) }, false},
		"tokens granted to a peer":         {func(c *cluster, _ *node) { c.nodes[1].burst(2) }, false},
		"capacity that settles":            {func(c *cluster, _ *node) { c.change(withWeight(0, 2)); c.run(time.Second) }, false},
	} {
		c := started(t)
		n := c.nodes[0]
		x.disturb(c, n)
		n.Sampler.Defer(c.now)
		if got := n.Sampler.Deferring(); got != x.defers {
			t.Errorf("%s: deferring %v", name, got)
		}
	}
}

func TestADeferralEndsWithARequestToAnyBudgetOrWithNewBudgets(t *testing.T) {
	var c *cluster
	var n *node
	for name, x := range map[string]struct {
		disturb          func()
		keeps, triggered bool
	}{
		"nothing":                        {func() {}, true, false},
		"a budget is woken":              {func() { n.Set.Mark(1) }, true, false},
		"a request to a woken budget":    {func() { n.Set.Mark(1); n.Sampler.KeepDeferring(c.now); n.offer(1) }, true, true},
		"a request to a sleeping budget": {func() { n.offer(1) }, false, true},
		"a proxy's quota":                {func() { n.allowQuotas(); n.Sampler.KeepDeferring(c.now); n.delegate(10, tick) }, false, true},
		"new budgets":                    {func() { c.change() }, false, false},
	} {
		c = started(t, withCopies(1))
		n = c.nodes[0]
		c.within(4*time.Second, "the budgets sleep", n.budget().Asleep)
		n.Sampler.Defer(c.now)
		x.disturb()
		if triggered, keeps := n.Sampler.Used.Triggered(), n.Sampler.KeepDeferring(c.now); keeps != x.keeps || triggered != x.triggered {
			t.Errorf("%s: the deferral continues: %v; the loop is woken: %v", name, keeps, triggered)
		}
	}
}
