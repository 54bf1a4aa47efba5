package enforce

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/bucket"
)

// MaxClasses is the highest number of classes of one budget.
const MaxClasses = 64

// LimiterConfig says how one budget is enforced on one node.
type LimiterConfig struct {
	// Classes is the number of classes, 1..MaxClasses, highest priority first.
	Classes int
	// Burst sizes every bucket: rate x Burst, so that the bursts of all nodes
	// add up to the budget's limit x Burst. 0 means DefaultBurst. Raising it
	// lets the origin see higher peaks.
	Burst time.Duration
	// LargestCost is the minimum size, in units, of a bucket with a positive rate. 0 means
	// 1. Raising it lets expensive requests pass small shares, and widens the bound by that
	// many units per node where rate x Burst is smaller.
	LargestCost int64
	// Revocable lets a class with an empty bucket take another class's tokens, down to half
	// of that bucket. Class buckets then store at least 2 x LargestCost, so that the lender
	// can still pay for a request. So does the budget's, if several classes have a rate.
	Revocable bool
	// Lends[k] and Borrows[k] say whether class k takes part in that, on either
	// side. nil means that every class does.
	Lends, Borrows []bool
	// Shadow decides and counts as usual and lets everything pass.
	Shadow bool
	// Clients is the number of refusals remembered so that a client's retries do
	// not count as demand; rounded up to a power of two. 0 means DefaultClients,
	// negative means none. 8 bytes each.
	Clients int
	// Cores is how many goroutines may decide at the same time without sharing counters:
	// rounded up to a power of two, 128 bytes per core and class. 0 means GOMAXPROCS; at
	// most 64. With 1 no class is ever leased to cores.
	Cores int
	// CoarseClock lets Prepaid admit without a reading of the clock. Buckets that
	// are wide enough for leases then hold 7 units less for each of Cores.
	CoarseClock bool
	// Tenants[k] limits each tenant of class k. nil or a zero entry means no such limit.
	Tenants []TenantConfig
	// Fair[k] makes the tenants of class k share it by weight. nil or a nil entry means that
	// requests are served as they come. A limiter with a fair class ignores CoarseClock.
	Fair []*FairConfig
	// Allowance, if set, must pay for every request too; its refusals are BudgetEmpty. The
	// limiter then ignores Cores and CoarseClock.
	Allowance *Allowance
}

// Defaults of LimiterConfig.
const (
	DefaultBurst   = time.Second
	DefaultClients = 1 << 14
)

// DefaultBurstFor returns the burst that suits a limit per period: a twentieth of
// it, so that a period admits at most 5 % more than the limit; a second to an hour.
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

// TenantConfig bounds each tenant of one class at this node. The zero value means
// that the class has no tenants. Of Share and Rate exactly one is set. A request over the bound
// takes no tokens from others and is not demand.
type TenantConfig struct {
	// Share is each tenant's part, in parts per million, 1..1,000,000, of the
	// class's rate in force at this node or of Base, whichever is more. So over
	// all nodes a tenant has at most that part of the class and of what nodes
	// lent each other.
	Share int64
	// Base is the rate that the class has at this node when nobody borrows. With 0, Share
	// applies only to the rate in force.
	Base allocator.Rate
	// Rate is each tenant's rate at each node.
	Rate allocator.Rate
	// Burst sizes the bucket: the tenant's rate x Burst, at least two requests of
	// LargestCost. A new tenant has rate x Burst at once. 0 means Period, or else the
	// limiter's own, and then in a fair class at least DeepRequests.
	Burst time.Duration
	// Period is the time that Rate was written for, such as a minute; 0 for a second.
	Period time.Duration
	// Keys is how many tenants the table is made for. 0 means DefaultKeys. 64 bytes each.
	// Beyond that, the tenants with the fullest buckets are evicted, and come back as new.
	Keys int
}

// Bounds of TenantConfig.Keys.
const (
	DefaultKeys = 100_000
	MaxKeys     = 1 << 24
)

func (c TenantConfig) validate() error {
	if c == (TenantConfig{}) {
		return nil
	}
	var errs []error
	if c.Share < 0 || c.Share > 1_000_000 || c.Rate < 0 || c.Rate > MaxRate || (c.Share == 0) == (c.Rate == 0) {
		errs = append(errs, fmt.Errorf("share %d and rate %d: want one of them, within 1..1000000 or 1..%d", c.Share, c.Rate, MaxRate))
	}
	if c.Base < 0 || c.Base > MaxRate {
		errs = append(errs, fmt.Errorf("base %d: want 0..%d", c.Base, MaxRate))
	}
	if c.Burst < 0 {
		errs = append(errs, fmt.Errorf("burst %v: want a positive duration", c.Burst))
	}
	if c.Period < 0 || c.Period%time.Second != 0 {
		errs = append(errs, fmt.Errorf("period %v: want whole seconds", c.Period))
	}
	if c.Keys < 0 || c.Keys > MaxKeys {
		errs = append(errs, fmt.Errorf("keys %d: want 1..%d", c.Keys, MaxKeys))
	}
	return errors.Join(errs...)
}

// buckets returns what a valid configuration says about buckets.
func (c *LimiterConfig) buckets() bucket.Config {
	b := bucket.Config{
		Classes: c.Classes, Burst: cmp.Or(c.Burst, DefaultBurst), Largest: max(c.LargestCost, 1),
		Cores: c.Cores, Coarse: c.CoarseClock, Allowance: (*bucket.Allowance)(c.Allowance),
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
