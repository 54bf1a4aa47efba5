package tenant

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Weight is a tenant's weight in thousandths, 1..MaxWeight.
type Weight int64

// Bounds and defaults of a fair class.
const (
	UnitWeight = Weight(1000) // weight of a tenant that has no configured weight
	MaxWeight  = 1000 * UnitWeight
	MaxNamed   = 1000 // maximum entries in FairConfig.Weights
	MaxRules   = 2000 // maximum entries passed to Fair.SetRules

	MinRetryBudget = 2_000_000 // minimum RetryBudget; clients that obey Retry-After stay below it
	MaxRetryBudget = 100_000_000
	MaxCredits     = 24 * time.Hour // maximum time for which a node may keep a tenant's credits
)

// The default and the maximum number of tenants that a table is sized for.
const (
	DefaultKeys = 100_000
	MaxKeys     = 1 << 24
)

// FairConfig configures how the tenants of one class share it. The zero value gives equal shares.
type FairConfig struct {
	// Weights are the weights of the named tenants, by [Request].Name.
	Weights map[string]Weight
	// Together merges all tenants that are not listed in Weights into one tenant, whose name is "".
	// The merged tenant's fair share and its per-tenant limit are divided equally among the
	// original names.
	Together bool
	// RetryBudget limits the rate of refused requests from one sender (a key at a client address),
	// in parts per million of the fair share of the sender's tenant. A sender that exceeds this
	// rate is served last. 0 means no limit.
	RetryBudget int64
	// Burst is the duration for which a tenant can accumulate its unused fair share. 0 means the
	// limiter's burst.
	Burst time.Duration
	// Keys is how many tenants the table is made for, at 28 bytes each. 0 means DefaultKeys.
	Keys int
	// Capacity is the total rate of the resource that the budget limits. enforce.DecideAll divides costs
	// by Capacity, so that costs in different budgets become comparable. 0 means the class's
	// current rate.
	Capacity allocator.Rate
}

// Validate returns every error in the configuration. c may be nil.
func (c *FairConfig) Validate() error {
	if c == nil {
		return nil
	}
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(len(c.Weights) <= MaxNamed, "%d named tenants: want at most %d", len(c.Weights), MaxNamed)
	for name, w := range c.Weights {
		check(w >= 1 && w <= MaxWeight, "weight %d of tenant %q: want 1..%d", w, name, MaxWeight)
	}
	check(c.RetryBudget == 0 || c.RetryBudget >= MinRetryBudget && c.RetryBudget <= MaxRetryBudget,
		"retry budget %d: want 0 or %d..%d", c.RetryBudget, MinRetryBudget, MaxRetryBudget)
	check(c.Burst >= 0, "burst %v: want a positive duration", c.Burst)
	check(c.Keys >= 0 && c.Keys <= MaxKeys, "keys %d: want 1..%d", c.Keys, MaxKeys)
	check(c.Capacity >= 0, "capacity %d: want 0 or more", c.Capacity)
	return errors.Join(errs...)
}

// Equal reports whether c and o are the same configuration. Either may be nil.
func (c *FairConfig) Equal(o *FairConfig) bool {
	if c == nil || o == nil {
		return c == o
	}
	return maps.Equal(c.Weights, o.Weights) && c.Together == o.Together && c.RetryBudget == o.RetryBudget &&
		c.Burst == o.Burst && c.Keys == o.Keys && c.Capacity == o.Capacity
}

// withDefaults returns a valid configuration with the defaults filled in, and Weights by [Label]. burst is
// the limiter's burst.
func (c FairConfig) withDefaults(burst time.Duration) FairConfig {
	c.Weights, c.Burst, c.Keys = byLabel(c.Weights), cmp.Or(c.Burst, burst), cmp.Or(c.Keys, DefaultKeys)
	return c
}

func byLabel[T any](byName map[string]T) map[string]T {
	labeled := make(map[string]T, len(byName))
	for name, v := range byName {
		labeled[Label(name)] = v
	}
	return labeled
}
