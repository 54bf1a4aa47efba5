package tenants

import (
	"maps"
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	fairness "github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/core/share"
)

// effectiveWeight returns the tenant's current cluster-wide weight: its configured weight, adjusted
// for its credit or debt.
func (x *tenant) effectiveWeight() float64 {
	return min(x.weight*(1+x.boost), float64(fairness.MaxWeight/fairness.UnitWeight))
}

// localWeight returns the tenant's weight at this node. The weight is chosen so that the tenant
// gets its fair share minus its use at other nodes. Its demand at each node is capped at the fair
// share, so that the fluctuations of a flood do not shift weight between nodes.
func (c *class) localWeight(x *tenant, m move) float64 {
	part, elsewhere := x.effectiveWeight()*c.level(), 0.0
	for _, r := range x.reports {
		elsewhere += min(r.counted(m.demand(r.requested, r.silent)), part) * c.crowding.discount(r.from)
	}
	if elsewhere == 0 {
		return x.effectiveWeight()
	}
	here := min(x.counted(m.demand(x.requested, x.silent)), part) * c.crowding.discount(c.self)
	return x.effectiveWeight() * (1 - elsewhere/max(here+elsewhere, part))
}

func (c *class) setRules() error {
	rules := make(map[string]fairness.Rule, len(c.rules))
	for name, limit := range c.limits {
		rules[name] = fairness.Rule{Limit: limit.Limiter.Buckets()}
	}
	for _, x := range c.local {
		w := c.localWeight(x, x.move())
		if x.silent {
			w = max(w, x.effectiveWeight()/returning)
		}
		if w != x.weight && len(rules) < fairness.MaxRules {
			rule := rules[x.name]
			rule.Weight = max(fairness.Weight(math.Round(w*float64(fairness.UnitWeight))), 1)
			rules[x.name] = rule
		}
	}
	if c.rules != nil && maps.Equal(rules, c.rules) {
		return nil
	}
	c.rules = rules
	return c.fair.SetRules(rules)
}

// usable estimates the maximum rate that a tenant can use in this budget, given that other budgets
// also refuse its requests. The estimate rises as more of the refusals come from this budget, and
// includes a margin for the error of counting few requests.
func (c *class) usable(x *tenant) float64 {
	if x.blocked <= x.refused/2 {
		return math.Inf(1)
	}
	return x.used*x.refused/x.blocked + min(float64(c.budget.LargestCost())/c.window, x.used/usableErrorParts)
}

// curve summarizes this node's tenants for its peers, by grouping them by demand per weight. One
// group boundary is the current fair share (the level), so the curve is exact there. If the level
// is far from correct, it gets closer with each exchange of rows.
func (c *class) curve() (curve share.Curve) {
	level := c.level()
	around := level
	if level == 0 && len(c.local) > 0 {
		around = c.local[0].requested / c.local[0].weight / edgeFar
	}
	edges := edgesAround(around)
	var demand, weight [groupsMax]float64
	add := func(d, w float64) {
		if d > 0 {
			g, _ := slices.BinarySearch(edges[:], d/w)
			demand[g] = demand[g] + d
			weight[g] = weight[g] + w
		}
	}
	for _, x := range c.local {
		m := x.move()
		requested, w := m.demand(x.requested, x.silent), c.localWeight(x, m)/x.counted(1)
		if usable := c.usable(x); usable < requested {
			requested = usable
			demand[groupsMax-1] += x.blocked
			weight[groupsMax-1] += w / blockedMargin
		}
		add(requested, w)
	}
	add(c.rest.requested, max(c.rest.requests, 1)) // as if each request had a tenant of its own
	for g, d := range demand {
		if d > 0 {
			curve = append(curve, share.Group{
				Demand: allocator.Rate(expand(shortRate(d))), Weight: max(expand(shorten(weight[g]*share.WholeTenant)), 1),
			})
		}
	}
	if len(curve) == 0 {
		return share.Curve{{Weight: 1}} // an empty curve would count as one full tenant
	}
	return curve
}
