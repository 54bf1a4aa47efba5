package enforce

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/tenant"
)

// MaxClasses is the highest number of classes of one budget.
const MaxClasses = 64

// LimiterConfig configures the enforcement of one budget on one node.
type LimiterConfig struct {
	// Classes is the number of classes, 1..MaxClasses, highest priority first.
	Classes int
	// Burst sets the size of every bucket to rate x Burst, so that the bursts of all nodes add up
	// to the budget's limit x Burst. 0 means DefaultBurst. A higher value exposes the origin to
	// higher peaks.
	Burst time.Duration
	// LargestCost is the minimum size, in units, of a bucket with a positive rate. 0 means 1. A
	// higher value lets an expensive request pass on a node with a small share. In exchange, each
	// node whose rate x Burst is smaller than LargestCost may admit a burst of LargestCost units.
	LargestCost int64
	// Revocable lets a class with an empty bucket borrow tokens from another class, as long as the
	// lending class's bucket stays half full. Every class bucket then has a size of at least 2 x
	// LargestCost, so that the remaining half can still pay for a request. The same minimum applies
	// to the budget's bucket if several classes have a rate.
	Revocable bool
	// Lends[k] and Borrows[k] say whether class k may lend and borrow tokens under Revocable. nil
	// means that every class may.
	Lends, Borrows []bool
	// Shadow makes the limiter decide and count as usual, but admit every request.
	Shadow bool
	// Clients is the size of the table of recently refused requests, which keeps a client's early
	// retries from counting as demand. It is rounded up to a power of two, and each entry takes 8
	// bytes. 0 means DefaultClients, and a negative value disables the table.
	Clients int
	// Cores is the number of goroutines that can decide concurrently without sharing counters. It
	// is rounded up to a power of two, at most 64, and costs 128 bytes per core and class. 0 means
	// GOMAXPROCS. With 1, tokens are never leased to individual cores.
	Cores int
	// CoarseClock lets [Limiter.Prepaid] admit requests without reading the clock. To keep the
	// burst bound, each bucket that is large enough to lease tokens to individual cores shrinks by
	// 7 x Cores units.
	CoarseClock bool
	// Tenants[k] limits each tenant of class k. nil or a zero entry means no such limit.
	Tenants []TenantConfig
	// Fair[k] makes the tenants of class k share the class by weight. nil or a nil entry means
	// first come, first served. A limiter with a fair class ignores CoarseClock.
	Fair []*tenant.FairConfig
	// Allowance, if set, is also charged for every request; its refusals have the reason
	// BudgetEmpty. The limiter then ignores Cores and CoarseClock.
	Allowance *bucket.Allowance
	// Now, if set, reads the clock. A new schedule then starts when it is installed, and not at its earlier timestamp.
	Now func() int64
}

// Defaults of LimiterConfig.
const (
	DefaultBurst   = time.Second
	DefaultClients = 1 << 14
)

// DefaultBurstFor returns the default burst for a limit per period: a twentieth of the period, so
// that a period admits at most 5 % more than the limit. The result is clamped to between a second
// and an hour.
func DefaultBurstFor(period time.Duration) time.Duration {
	return min(max(period/20, DefaultBurst), time.Hour)
}

// Validate returns every error in the configuration.
func (c LimiterConfig) Validate() error {
	var errs []error
	if c.Classes < 1 || c.Classes > MaxClasses {
		errs = append(errs, fmt.Errorf("classes %d: want 1..%d", c.Classes, MaxClasses))
	}
	if c.Burst < 0 {
		errs = append(errs, fmt.Errorf("burst %v: want a positive duration", c.Burst))
	}
	if c.LargestCost < 0 || c.LargestCost > MaxCost {
		errs = append(errs, fmt.Errorf("largest cost %d: want 1..%d", c.LargestCost, int64(MaxCost)))
	}
	if c.Cores < 0 {
		errs = append(errs, fmt.Errorf("cores %d: want 0 or more", c.Cores))
	}
	if c.Clients > 1<<26 {
		errs = append(errs, fmt.Errorf("clients %d: want at most %d", c.Clients, 1<<26))
	}
	for _, m := range [][]bool{c.Lends, c.Borrows} {
		if m != nil && len(m) != c.Classes {
			errs = append(errs, fmt.Errorf("lends or borrows has %d entries for %d classes", len(m), c.Classes))
		}
	}
	if c.Tenants != nil && len(c.Tenants) != c.Classes {
		errs = append(errs, fmt.Errorf("tenants has %d entries for %d classes", len(c.Tenants), c.Classes))
	}
	for k, t := range c.Tenants {
		if err := t.validate(); err != nil {
			errs = append(errs, fmt.Errorf("tenants[%d]: %w", k, err))
		}
	}
	if c.Fair != nil && len(c.Fair) != c.Classes {
		errs = append(errs, fmt.Errorf("fair has %d entries for %d classes", len(c.Fair), c.Classes))
	}
	for k, f := range c.Fair {
		if err := f.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("fair[%d]: %w", k, err))
		}
	}
	return errors.Join(errs...)
}

// TenantConfig limits the rate of each tenant of one class at this node. The zero value means no
// per-tenant limit. Otherwise exactly one of Share and Rate must be set. A request over the limit
// takes no tokens from other tenants and does not count as demand.
type TenantConfig struct {
	// Share is each tenant's rate as a fraction, in parts per million (1..1,000,000). The fraction
	// applies to the class's current rate at this node or to Base, whichever is larger. Summed over
	// all nodes, a tenant therefore gets at most that fraction of the sum of the class's rate and
	// the rate that nodes have lent each other.
	Share int64
	// Base is the class's rate at this node when the node neither lends to nor borrows from its
	// peers. If Base is 0, Share applies only to the class's current rate.
	Base allocator.Rate
	// Rate is each tenant's rate at each node.
	Rate allocator.Rate
	// Burst sets the size of a tenant's bucket to its rate x Burst, and at least two requests of
	// LargestCost. A new tenant starts with rate x Burst tokens. 0 means Period. If Period is 0
	// too, the limiter's burst applies, with a minimum of bucket.DeepRequests in a fair class.
	Burst time.Duration
	// Period is the period for which Rate was configured, such as a minute; 0 means a second.
	Period time.Duration
	// Keys is the number of tenants that the table of tenant buckets is sized for, at 64 bytes
	// each. 0 means tenant.DefaultKeys. Beyond that number, the tenants with the fullest buckets are
	// evicted, and are treated as new when they return.
	Keys int
}

func (c TenantConfig) validate() error {
	if c == (TenantConfig{}) {
		return nil
	}
	var errs []error
	if c.Share < 0 || c.Share > 1_000_000 || c.Rate < 0 || c.Rate > bucket.MaxRate || (c.Share == 0) == (c.Rate == 0) {
		errs = append(errs, fmt.Errorf("share %d and rate %d: want one of them, within 1..1000000 or 1..%d", c.Share, c.Rate, bucket.MaxRate))
	}
	if c.Base < 0 || c.Base > bucket.MaxRate {
		errs = append(errs, fmt.Errorf("base %d: want 0..%d", c.Base, bucket.MaxRate))
	}
	if c.Burst < 0 {
		errs = append(errs, fmt.Errorf("burst %v: want a positive duration", c.Burst))
	}
	if c.Period < 0 || c.Period%time.Second != 0 {
		errs = append(errs, fmt.Errorf("period %v: want whole seconds", c.Period))
	}
	if c.Keys < 0 || c.Keys > tenant.MaxKeys {
		errs = append(errs, fmt.Errorf("keys %d: want 1..%d", c.Keys, tenant.MaxKeys))
	}
	return errors.Join(errs...)
}

// buckets extracts the bucket settings from a valid configuration.
func (c *LimiterConfig) buckets() bucket.Config {
	b := bucket.Config{
		Classes: c.Classes, Burst: cmp.Or(c.Burst, DefaultBurst), Largest: max(c.LargestCost, 1),
		Cores: c.Cores, Coarse: c.CoarseClock, Allowance: c.Allowance, Now: c.Now,
	}
	for k := range c.Classes {
		t, fair := entry(c.Tenants, k), entry(c.Fair, k) != nil
		b.TenantRates = append(b.TenantRates, bucket.TenantRateConfig{Share: t.Share, Base: t.Base, Rate: t.Rate, Burst: t.Burst, Period: t.Period, Fair: fair})
		b.Coarse = b.Coarse && !fair // Prepaid would admit without charging a tenant
		if c.Revocable {
			b.Lends, b.Borrows = append(b.Lends, c.Lends == nil || c.Lends[k]), append(b.Borrows, c.Borrows == nil || c.Borrows[k])
		}
	}
	return b
}

// entry returns class k's entry of a setting that may be nil.
func entry[T any](byClass []T, k int) (v T) {
	if byClass != nil {
		v = byClass[k]
	}
	return v
}
