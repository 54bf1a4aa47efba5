package config

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Defaults for charges that count language model tokens.
const (
	// typicalTokens is the charge for a call unless its request or response indicates a higher
	// number of tokens. It is also the typical request size that fair sharing among tenants
	// assumes.
	typicalTokens = 1000
	// defaultMaxTokens is the largest context window of any model.
	defaultMaxTokens = 10_000_000
)

func (c *Charge) countsTokens() bool { return enumValue[cost.Measure](c.Measure).CountsTokens() }

// usesSharedBucket reports whether the charge counts model tokens and sets no cost. The budgets of
// such a request use one bucket shared by all nodes.
func (c Charge) usesSharedBucket() bool { return c.Cost == 0 && c.countsTokens() }

// storedDuration returns how many unused tokens all nodes together can store for a budget,
// expressed as the time in which the budget's rate yields that many.
func (c *Config) storedDuration(b *Budget) time.Duration {
	if b.canShareBucket() && c.frontendCosts()[b.Name].SharedBucket {
		return sharedbucket.Depth(b.Limit.Period)
	}
	return b.BurstInForce()
}

// canShareBucket reports whether the budget may use a shared bucket: its limit has a period above a
// second, and it sets neither burst nor typical_cost.
func (b *Budget) canShareBucket() bool {
	return b.Burst == 0 && b.TypicalCost == 0 && b.Limit.Period != 0
}

// effectiveCost returns the charge's cost, or its default.
func (c *Charge) effectiveCost() int64 {
	if c.usesSharedBucket() {
		return max(min(typicalTokens, c.effectiveMax()), 1)
	}
	return cmp.Or(c.Cost, 1)
}

// effectiveMax returns the charge's max or its default, or 0 if it has neither.
func (c *Charge) effectiveMax() int64 {
	if c.Max == 0 && c.countsTokens() {
		return max(defaultMaxTokens, c.Cost)
	}
	return c.Max
}
