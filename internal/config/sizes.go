package config

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Sizes returns each budget's period and adapt, and the costs that the file names for it.
func (c *Config) Sizes() epoch.Sizes {
	sizes := epoch.Sizes{}
	maps.Copy(sizes, c.frontendCosts())
	for _, b := range c.Budgets {
		size := epoch.Size{Typical: b.TypicalCost, Adapt: b.Adapt.inEpoch()}
		if b.Burst != enforce.DefaultBurst { // a budget that asks for a burst of one second is one per second
			size.Period = b.Limit.Period
		}
		size = size.Raised(sizes[b.Name])
		size.SharedBucket = size.SharedBucket && b.canShareBucket()
		sizes[b.Name] = size
		b.addTenantSizes(sizes)
	}
	return sizes
}

// frontendCosts returns the costs that rules and charges name, or nil for a file without doors.
// It also reads listeners that have not been checked.
func (c *Config) frontendCosts() epoch.Sizes {
	if len(c.Listeners)+len(c.Envoy) == 0 {
		return c.droppedCosts
	}
	costs := epoch.Sizes{}
	note := func(budget string, least epoch.Size) { costs[budget] = costs[budget].Raised(least) }
	charge := func(own string, charges []Charge) {
		joint := slices.ContainsFunc(charges, Charge.usesSharedBucket)
		for _, x := range charges {
			note(own, epoch.Size{Typical: 1, SharedBucket: joint})
			note(x.Budget, epoch.Size{Typical: x.effectiveCost(), SharedBucket: x.usesSharedBucket() || joint && x.Measure == "none"})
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

// sizesOver returns the sizes of a file from [ParseChange]. One without doors cannot know what
// their rules cost, so the present costs stay unless it writes a typical_cost.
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
