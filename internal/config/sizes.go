package config

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Sizes returns the bucket sizing of each budget: its period, its adapt settings, its mode and the
// costs that the file names.
func (c *Config) Sizes() epoch.Sizes {
	sizes := epoch.Sizes{}
	maps.Copy(sizes, c.frontendCosts())
	for _, b := range c.Budgets {
		size := epoch.Size{Typical: b.TypicalCost, Adapt: b.Adapt.inEpoch()}
		if b.Burst != enforce.DefaultBurst { // an explicit burst of 1s must not be scaled to the limit's period, so omit the period
			size.Period = b.Limit.Period
		}
		if b.Mode != Paper {
			size.Mode = string(b.Mode)
		}
		size = size.Raised(sizes[b.Name])
		size.SharedBucket = size.SharedBucket && b.canShareBucket()
		sizes[b.Name] = size
		b.addTenantSizes(sizes)
	}
	return sizes
}

// AssumeCostsOf makes c size its token buckets for the requests of other's frontends too.
func (c *Config) AssumeCostsOf(other *Config) { c.droppedCosts = other.frontendCosts() }

// frontendCosts returns the costs named by rules and charges, by budget, or nil if the file has no
// frontends. It also works on unvalidated listeners.
func (c *Config) frontendCosts() epoch.Sizes {
	if len(c.Listeners)+len(c.Envoy) == 0 {
		return c.droppedCosts
	}
	costs := epoch.Sizes{}
	maps.Copy(costs, c.droppedCosts)
	note := func(budget string, least epoch.Size) { costs[budget] = costs[budget].Raised(least) }
	charge := func(own string, charges []Charge) {
		shared := slices.ContainsFunc(charges, Charge.usesSharedBucket)
		for _, x := range charges {
			note(own, epoch.Size{Typical: 1, SharedBucket: shared})
			note(x.Budget, epoch.Size{Typical: x.effectiveCost(), SharedBucket: x.usesSharedBucket() || shared && x.Measure == "none"})
		}
	}
	for _, l := range c.Listeners {
		charge(cmp.Or(l.Default.Budget, l.Budget), l.Charges)
		l.backendCosts(charge)
		for _, r := range l.Rules {
			budget := cmp.Or(r.Budget, l.Budget)
			note(budget, epoch.Size{Largest: r.Cost})
			charge(budget, l.Charges)
			charge(budget, r.Charges)
		}
	}
	for _, e := range c.Envoy {
		for _, d := range e.Domains {
			for _, r := range d.Rules {
				note(cmp.Or(r.Budget, d.Budget), epoch.Size{Largest: r.Cost})
			}
		}
	}
	delete(costs, "")
	return costs
}

// sizesOver returns the settings that size the budgets' token buckets after c, which comes from
// [ParseChange], is applied to a running cluster. A file without listeners or Envoy services names
// no request costs, so the present costs are kept unless it sets typical_cost.
func (c *Config) sizesOver(present epoch.Sizes) epoch.Sizes {
	sizes := c.Sizes()
	if c.frontendCosts() == nil {
		for name, s := range sizes {
			s.Typical, s.Largest = cmp.Or(s.Typical, present[name].Typical), present[name].Largest
			if b := c.budget(name); b != nil && b.canShareBucket() {
				s.SharedBucket = present[name].SharedBucket
			}
			sizes[name] = s
		}
	}
	return sizes
}
