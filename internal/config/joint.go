package config

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/gateway/sharedbucket"
)

// What a charge for the tokens of a language model need not say.
const (
	// typicalTokens is paid where neither request nor answer shows more, and is the unit in
	// which fair tenants leave room for each other.
	typicalTokens = 1000
	// mostTokens is the largest context that a model has.
	mostTokens = 10_000_000
)

func (c *Charge) countsTokens() bool { return numbered[cost.Measure](c.Measure).CountsTokens() }

// sizesItself reports whether the charge counts a model's tokens, and names no cost. The budgets
// of such a call get a joint bucket.
func (c Charge) sizesItself() bool { return c.Cost == 0 && c.countsTokens() }

// saved returns how much time's worth of a budget's limit all nodes together can store.
func (c *Config) saved(b *Budget) time.Duration {
	if b.mayBeJoint() && c.doorCosts()[b.Name].Joint {
		return sharedbucket.Depth(b.Limit.Period)
	}
	return b.BurstInForce()
}

// mayBeJoint reports whether a budget has a period, and does not size its buckets itself.
func (b *Budget) mayBeJoint() bool { return b.Burst == 0 && b.TypicalCost == 0 && b.Limit.Period != 0 }

// typical is the cost in force.
func (c *Charge) typical() int64 {
	if c.sizesItself() {
		return max(min(typicalTokens, c.most()), 1)
	}
	return cmp.Or(c.Cost, 1)
}

// most is the max in force; 0 if it is missing.
func (c *Charge) most() int64 {
	if c.Max == 0 && c.countsTokens() {
		return max(mostTokens, c.Cost)
	}
	return c.Max
}
