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
	// defaultMaxTokens is the largest context that a model has.
	defaultMaxTokens = 10_000_000
)

func (c *Charge) countsTokens() bool { return enumValue[cost.Measure](c.Measure).CountsTokens() }

// usesSharedBucket reports whether the charge counts a model's tokens, and names no cost. The budgets
// of such a call get a joint bucket.
func (c Charge) usesSharedBucket() bool { return c.Cost == 0 && c.countsTokens() }

// storedDuration returns how much time's worth of a budget's limit all nodes together can store.
func (c *Config) storedDuration(b *Budget) time.Duration {
	if b.canShareBucket() && c.frontendCosts()[b.Name].SharedBucket {
		return sharedbucket.Depth(b.Limit.Period)
	}
	return b.BurstInForce()
}

// canShareBucket reports whether a budget has a period, and does not size its buckets itself.
func (b *Budget) canShareBucket() bool {
	return b.Burst == 0 && b.TypicalCost == 0 && b.Limit.Period != 0
}

// effectiveCost is the cost in force.
func (c *Charge) effectiveCost() int64 {
	if c.usesSharedBucket() {
		return max(min(typicalTokens, c.effectiveMax()), 1)
	}
	return cmp.Or(c.Cost, 1)
}

// effectiveMax is the max in force; 0 if it is missing.
func (c *Charge) effectiveMax() int64 {
	if c.Max == 0 && c.countsTokens() {
		return max(defaultMaxTokens, c.Cost)
	}
	return c.Max
}
