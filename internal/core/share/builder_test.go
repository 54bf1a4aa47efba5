package share

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Rule "no-fresh-burst".
func TestAnEpochKeepsALimiterOrPassesItsTokensToTheSuccessor(t *testing.T) {
	for name, x := range map[string]struct {
		change option
		keeps  bool
		class  int // the new position of the first class
	}{
		"another budget":  {withCopies(1), true, 0},
		"a longer burst":  {withBurst(2 * time.Second), false, 0},
		"swapped classes": {withBudget(func(b *epoch.Budget) { slices.Reverse(b.Spec.Classes) }), false, 1},
	} {
		c := started(t)
		n := c.nodes[0]
		n.offer(150)
		before := n.budget().Limiter
		c.change(x.change)
		after := n.budget().Limiter
		tokens, _ := after.Savings().Level(c.now, x.class)
		if (after == before) != x.keeps || tokens != 50e6 || after.Burst() != c.config.subject().Burst {
			t.Errorf("%s: the limiter is kept: %v; the class has %d tokens, want 50", name, after == before, tokens)
		}
	}
}

func TestARemovedBudgetAdmitsNothing(t *testing.T) {
	c := started(t, withCopies(1))
	kept, removed := c.nodes[0].budget().Limiter, c.nodes[0].Set.Budgets()[2].Limiter
	c.change(func(cfg *config) { cfg.doc.Budgets = cfg.doc.Budgets[:2] })
	wantRates(t, "shares", rates{kept.Schedule().Share(c.now, nil), removed.Schedule().Share(c.now, nil)}, 400, 0)
	if removed.Decide(c.now, 0, 1).OK {
		t.Error("the removed budget admits a request")
	}
}

func withTenantBudget(rate allocator.Rate, allowances ...epoch.Allowance) option {
	return func(c *config) {
		b := c.subject().ForTenant(epoch.TenantOf{Name: "acme", Classes: []string{"high"}}, rate)
		b.Allowances = allowances
		c.doc.Budgets = append(c.doc.Budgets[:2], b)
	}
}

var daily = epoch.Allowance{Amount: 1000, Per: calendar.Day}

func TestBudgetsAreRebuiltOnlyIfTheNodesFileSizesThemDifferently(t *testing.T) {
	eachTenant := withBudget(func(b *epoch.Budget) { b.Tenants = []epoch.Tenants{{Class: "high", Rate: unit, Keys: 10}} })
	c := started(t, eachTenant, withTenantBudget(limit, daily))
	n := c.nodes[0]
	for name, x := range map[string]struct {
		sizes   epoch.Sizes
		resized bool
	}{
		"the same":             {epoch.Sizes{"b": {Largest: 1}}, false},
		"a cost":               {epoch.Sizes{"a": {Largest: 2}}, true},
		"a period":             {epoch.Sizes{"a": {Period: time.Minute}}, true},
		"a mode":               {epoch.Sizes{"a": {Mode: epoch.PoolFirst}}, true},
		"adapt":                {epoch.Sizes{"a": {Adapt: epoch.Adapt{MinPPM: 1}}}, true},
		"a tenant's period":    {epoch.Sizes{epoch.EachOf("b", "high"): {Period: time.Minute}}, true},
		"a tenant's own limit": {epoch.Sizes{epoch.LimitOf("b", "acme"): {Written: true}}, true},
	} {
		n.local.File = epoch.File{Sizes: x.sizes}
		if got := n.Builder.Resized(c.record.Doc); got != x.resized {
			t.Errorf("%s: resized %v", name, got)
		}
	}
}

func TestAnAllowanceKeepsItsEnforcerAcrossEpochs(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	if n.budget().Allowance() != nil {
		t.Error("a budget without allowances has an enforcer")
	}
	c.change(withBudget(func(b *epoch.Budget) { b.Allowances = []epoch.Allowance{daily} }))
	first := n.budget().Allowance()
	c.change(withBurst(2 * time.Second))
	if first == nil || n.budget().Allowance() != first {
		t.Errorf("the enforcer %p is followed by %p", first, n.budget().Allowance())
	}
}

// A new budget has no capacity until its epoch is active, which would block the tenant for the entire trial.
func TestOnlyAConfirmedCanaryGivesATenantItsWholeFirstLimit(t *testing.T) {
	first := withTenantBudget(90 * unit)
	try := func(c *cluster, parent *epoch.Record, canary string, change option) {
		c.derive(parent, epoch.Edit{Canary: canary, Above: c.record.Epoch.ID.Version}, change)
		c.nodes[0].adopt()
	}
	for name, x := range map[string]struct {
		change func(*cluster)
		want   allocator.Rate
	}{
		"the canary":            {func(c *cluster) { try(c, c.record, "n0", first) }, 90},
		"without a trial":       {func(c *cluster) { try(c, c.record, "", first) }, 0},
		"a budget of no tenant": {func(c *cluster) { try(c, c.record, "n0", withCopies(1)) }, 0},
		"after a missed epoch":  {func(c *cluster) { try(c, c.derive(c.record, epoch.Edit{}), "n0", first) }, 0},
		"a tenant with a limit": {func(c *cluster) {
			c.change(first)
			c.run(time.Second)
			try(c, c.record, "n0", withTenantBudget(30*unit))
		}, 10},
		"an unconfirmed canary": {func(c *cluster) {
			c.restart(0)
			try(c, c.record, "n0", first)
		}, 0},
	} {
		c := started(t)
		x.change(c)
		wantRates(t, name, rates{c.nodes[0].Set.Budgets()[2].Limiter.Schedule().Share(c.now, nil)}, x.want)
	}
}

func TestClientsAreShownALimitAsItWasWritten(t *testing.T) {
	cfg := newConfig(1, withTenantBudget(epoch.BlockedRate), withBudget(func(b *epoch.Budget) { b.Spec.Classes[0].Borrow = allocator.Whole / 2 }))
	for unit, noun := range map[string]string{"/s": "requests", "B/s": "bytes", " tokens/s": "tokens"} {
		cfg.subject().Unit = unit
		got := writtenOf(epoch.File{Sizes: epoch.Sizes{"b": {Period: time.Minute}}}, cfg.doc, cfg.subject())
		if got.Limit != limit || got.Period != time.Minute || got.Unit != noun || !slices.Equal(got.Most, rates{limit * 3 / 4, limit}) {
			t.Errorf("%q: got %+v", unit, got)
		}
	}
	if got := writtenOf(epoch.File{}, cfg.doc, &cfg.doc.Budgets[2]); got.Limit != 0 {
		t.Errorf("a blocked tenant has a limit of %d", got.Limit)
	}
}
