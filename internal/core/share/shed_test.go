package share

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// lower lowers the budget at all nodes to a rate in units per second, and waits until that is in force.
func (c *cluster) lower(units allocator.Rate) {
	for _, n := range c.nodes {
		n.budget().Shed(units * unit)
	}
	c.run(time.Second)
}

func TestTheLowerOfSteeringAndAdaptApplies(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	b := n.budget()
	for _, x := range []struct {
		what                   string
		steered, percent, want allocator.Rate
	}{
		{"steering", 600, 100, 600},
		{"a change under 1 %", 603, 100, 600},
		{"a fall over 1 %", 570, 100, 570},
		{"adapt is lower", 570, 25, 300},
		{"steering is lower", 570, 75, 570},
		{"steering at the limit", 1200, 75, 900},
		{"neither", 0, 100, 0},
	} {
		b.Shed(x.steered * unit)
		b.SetFactor(int64(x.percent)*10_000, 0)
		c.run(tick)
		share := base
		if x.want > 0 {
			share = x.want * unit / 3
		}
		if b.ShedTo() != x.want*unit || n.total() != share || b.Lowered(base) != share || b.Limiter.Origin().Lowered() != (x.want > 0) {
			t.Errorf("%s: lowered to %d with a share of %d, want %d/s", x.what, b.ShedTo(), n.total(), x.want)
		}
		b.SetFactor(int64(x.percent)*10_000, 0)
		if !b.Allocated() {
			t.Errorf("%s: the same factor invalidates the targets", x.what)
		}
	}
}

func TestAPausedBudgetAdmitsNothingAndStoresNoTokens(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	b := n.budget()
	b.SetFactor(allocator.Whole, c.now+int64(time.Minute))
	c.run(tick)
	if tokens, _ := n.level(); n.total() != 0 || tokens != 0 || b.ShedTarget(0) != 0 || b.Lowered(base) != 0 || !b.Limiter.Origin().Lowered() {
		t.Errorf("a share of %d, %d tokens and a target of %d", n.total(), tokens, b.ShedTarget(0))
	}
	b.SetFactor(allocator.Whole, 0)
	c.run(tick)
	c.wantTotals("after the pause", 400, 400, 400)
}

func TestALoweredRateServesTheReservesInOrderOfPriority(t *testing.T) {
	floors := withBudget(func(b *epoch.Budget) { b.Spec.Floors = []rates{{0, 0, 60 * unit}, {0, 0, 120 * unit}} })
	for name, x := range map[string]struct {
		options []option
		to      allocator.Rate
		totals  rates // the first node floods the first class, and the second node the second
	}{
		"within the first reserve":  {nil, 300, rates{300, 0, 0}},
		"within the second reserve": {nil, 900, rates{600, 300, 0}},
		"floors shrink with theirs": {[]option{floors}, 900, rates{540, 240, 120}},
	} {
		c := started(t, x.options...)
		c.nodes[0].demands(2000, 0)
		c.nodes[1].demands(0, 2000)
		c.lower(x.to)
		c.wantTotals(name, x.totals...)
	}
}

func TestALoweredRateKeepsTheLimitsOnBorrowingAndServesRepeats(t *testing.T) {
	c := started(t, withBudget(func(b *epoch.Budget) { b.Spec.Classes[0].Borrow = 0 }))
	c.nodes[0].demands(2000, 0)
	c.nodes[1].presses(ledger.Pressure{Repeats: rates{0, limit}})
	c.lower(900)
	if _, flooded := c.nodes[0].share(); flooded[0] > limit/2 || c.nodes[1].total() < 250*unit {
		t.Errorf("the flooded node has %v, and the repeats %d; want at most 600/s, and most of the other 300/s", flooded, c.nodes[1].total())
	}
}

func TestWithTheKillSwitchOnANodeEnforcesItsLoweredBase(t *testing.T) {
	c := started(t)
	c.nodes[0].led.Freeze(true)
	c.lower(600)
	c.wantTotals("shares", 200, 200, 200)
}

func TestALoweredScheduleStillCoversTheQuotasOfProxies(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	n.allowQuotas()
	n.delegate(150, 2*time.Second)
	c.lower(300)
	if l := n.budget().Limiter; l.Schedule().ShareWithDelegated(c.now, nil) != 150*unit || l.Schedule().Short() > 0 {
		t.Errorf("a share of %d, and %d schedules below the quota", l.Schedule().ShareWithDelegated(c.now, nil), l.Schedule().Short())
	}
	c.run(2*time.Second + tick)
	wantRates(t, "after the quota", rates{n.total()}, 100)
}

// A class that may take the unused tokens of another keeps its own part of the base, so that it has tokens when it wakes.
func TestAQuietClassKeepsARateOnlyIfTheOthersCanUseItsTokens(t *testing.T) {
	for name, x := range map[string]struct {
		edit             func(*epoch.Budget)
		keeps, ifLowered bool
	}{
		"revocable":               {func(*epoch.Budget) {}, true, true},
		"not revocable":           {func(b *epoch.Budget) { b.Revocable = false }, false, false},
		"a class does not lend":   {func(b *epoch.Budget) { b.Spec.Classes[1].Lend = 0 }, true, false},
		"a class does not borrow": {func(b *epoch.Budget) { b.Spec.Classes[0].Borrow = 0 }, true, false},
	} {
		for to, want := range map[allocator.Rate]bool{0: x.keeps, 900: x.ifLowered} {
			c := started(t, withBudget(x.edit))
			for _, n := range c.nodes {
				n.demands(0, 2000)
			}
			c.lower(to)
			if _, classes := c.nodes[0].share(); (classes[0] > 0) != want {
				t.Errorf("%s, lowered to %d: the classes have %v", name, to, classes)
			}
		}
	}
}

func TestTheWatchdogRestoresTheBaseOnlyOfAStalledNodeWhoseLoansHaveExpired(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	c.nodes[1].demands(2000, 0)
	c.lower(600)
	n.local.Until = c.now + int64(time.Minute)
	n.Installer.InstallAll(c.now)
	plane := n.budget().Plane
	stalled := func() bool { return true }

	n.down = true
	plane.TakeOver(c.now, stalled)
	wantRates(t, "while the loans last", rates{n.total()}, 0)
	c.run(term + time.Second)
	plane.TakeOver(c.now, func() bool { return false })
	wantRates(t, "while the loop runs", rates{n.total()}, 0)
	plane.TakeOver(c.now, stalled)
	wantRates(t, "now, and after the membership lease", rates{n.total(), n.budget().Limiter.Schedule().Share(n.local.Until, nil)}, 200, 0)

	n.Builder.Retire(c.now)
	n.Installer.InstallAll(c.now)
	n.Builder.Retire(c.now)
	plane.TakeOver(c.now, stalled)
	wantRates(t, "after the budget's end", rates{n.total()}, 0)
}

func TestAResumedLoopReplacesTheWatchdogsScheduleEvenByAnUnchangedOne(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	n.budget().SetFactor(allocator.Whole, c.now+int64(time.Minute))
	c.run(tick)
	n.budget().Plane.TakeOver(c.now, func() bool { return true })
	wantRates(t, "the watchdog ends the pause", rates{n.total()}, 400)
	c.run(time.Second + tick)
	wantRates(t, "after the stall", rates{n.total()}, 0)
}

func TestALenderReportsAWaitThatAllowsForTheReturnOfItsBase(t *testing.T) {
	for peer, bounded := range map[allocator.Rate]bool{0: false, 2000: true} {
		c := started(t, func(c *config) { c.size.Largest = 4 })
		n := c.nodes[0]
		c.nodes[1].demands(peer, 0)
		c.run(time.Second)
		want := time.Duration(0)
		if bounded {
			want = enforce.NoToken + 4*time.Second/400
		}
		if got := n.budget().leeway.Wait; got != want {
			t.Errorf("a peer demands %d/s: the longest wait is %v, want %v", peer, got, want)
		}
	}
}

func TestTakenOverCapacityIsAttributedToNodesThatLackTheirBase(t *testing.T) {
	c := bootstrapped(t, newConfig(4, withTakeover(allocator.Whole))) // each base is 300/s
	b := c.nodes[0].budget()
	for name, x := range map[string]struct {
		ceilings, demands rates
		returning         []int
		want              rates
	}{
		"without demand":          {rates{450, 450, 0, 0}, rates{9, 9, 0, 0}, nil, rates{450, 450, 0, 0}},
		"from two nodes":          {rates{450, 450, 0, 0}, rates{0, 0, 9, 0}, nil, rates{300, 300, 300, 0}},
		"no more than was taken":  {rates{300, 350, 0, 0}, rates{0, 0, 9, 9}, nil, rates{300, 300, 50, 0}},
		"no more than it lacks":   {rates{600, 300, 200, 0}, rates{9, 9, 9, 0}, nil, rates{500, 300, 300, 0}},
		"in advance of the votes": {rates{300, 300, 0, 300}, rates{0, 0, 9, 0}, []int{2}, rates{200, 200, 300, 200}},
		"only to returning nodes": {rates{300, 300, 0, 0}, rates{0, 0, 9, 0}, []int{2}, rates{150, 150, 300, 0}},
		"at most half in advance": {rates{300, 0, 0, 0}, rates{0, 0, 9, 0}, []int{2}, rates{150, 0, 150, 0}},
	} {
		view := &ledger.View{N: 4, K: 1, Demand: x.demands}
		for _, ceiling := range x.ceilings {
			view.Ceilings = append(view.Ceilings, ceiling*unit)
		}
		b.Returning = x.returning
		wantRates(t, name, c.nodes[0].Planner.takeover.entitled(b, view), x.want...)
	}
}

func TestANodeCountsAsReturningOnlyWhileItHasDemandAndAwaitsVotes(t *testing.T) {
	for name, x := range map[string]struct {
		demand     allocator.Rate
		distrusted bool
		returns    bool
	}{
		"with demand":      {400, false, true},
		"without demand":   {0, false, false},
		"a drifting clock": {400, true, false},
	} {
		c := started(t, withTakeover(allocator.Whole))
		n := c.nodes[0]
		n.demands(2000, 0)
		c.crash(2)
		c.run(term + time.Second)
		back := c.restart(2)
		c.run(c.step)
		back.demands(x.demand/2, x.demand/2)
		n.led.Distrust(back.local.ID, x.distrusted)
		returned, least := false, limit
		c.each = func() {
			if len(n.budget().Returning) > 0 {
				returned, least = true, min(least, n.budget().Total[2])
			}
		}
		c.run(2*term + time.Second)
		if returned != x.returns || len(n.budget().Returning) > 0 || least < base {
			t.Errorf("%s: it has counted as returning: %v, with a target of %d; now %v", name, returned, least, n.budget().Returning)
		}
	}
}

func TestTheRateOfAnExpiredQuotaReturnsToTheNode(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	n.allowQuotas()
	n.delegate(150, time.Second)
	c.run(2*time.Second + tick)
	wantRates(t, "the share", rates{n.total()}, 400)
}

// Rules "self-expiry" and "lease-expires".
func TestAStalledBorrowerLosesItsLoansAfterATermAndItsBaseWithItsMembershipLease(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	n.local.Until = c.now + int64(time.Minute)
	n.demands(2000, 0)
	c.run(time.Second)
	l := n.budget().Limiter
	wantRates(t, "now, after a term, and after the lease", rates{l.Schedule().Share(c.now, nil), l.Schedule().Share(c.now+int64(term), nil), l.Schedule().Share(n.local.Until, nil)}, 1200, 400, 0)
}
