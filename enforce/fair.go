package enforce

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/tenant"
)

// Weight is a tenant's weight in thousandths, 1..MaxWeight.
type Weight int64

// Bounds and defaults of a fair class.
const (
	UnitWeight = Weight(tenant.UnitWeight) // of a tenant that is not named
	MaxWeight  = Weight(tenant.MaxWeight)
	MaxNamed   = 1000 // entries of FairConfig.Weights
	MaxRules   = 2000 // entries passed to Fair.SetRules

	MinRetryBudget = 2_000_000 // clients that obey Retry-After stay below this
	MaxRetryBudget = 100_000_000
	MaxCredits     = 24 * time.Hour // for how long a node may remember credits
)

// FairConfig says how the tenants of one class share it. The zero value gives equal parts.
type FairConfig struct {
	// Weights are the weights of the named tenants, by [Request].Name.
	Weights map[string]Weight
	// Together makes all other names one tenant, whose name is "". They share its part, and
	// the bound of a TenantConfig, equally.
	Together bool
	// RetryBudget is how much of the work of one key at one address may be refused, in parts
	// per million of its tenant's fair part. Beyond that, it is served last. 0 means no limit.
	RetryBudget int64
	// Burst is how much time's worth of its part a tenant can save up. 0 means the limiter's.
	Burst time.Duration
	// Keys is how many tenants the table is made for, at 28 bytes each. 0 means DefaultKeys.
	Keys int
	// Capacity is the size of the resource, by which [DecideAll] compares costs in different
	// budgets. 0 means the class's rate in force.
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

// Equal reports whether both configure the same. Either may be nil.
func (c *FairConfig) Equal(o *FairConfig) bool {
	if c == nil || o == nil {
		return c == o
	}
	return maps.Equal(c.Weights, o.Weights) && c.Together == o.Together && c.RetryBudget == o.RetryBudget &&
		c.Burst == o.Burst && c.Keys == o.Keys && c.Capacity == o.Capacity
}

// withDefaults returns what a valid configuration means in a limiter of some burst.
func (c *FairConfig) withDefaults(burst time.Duration) *tenant.FairConfig {
	if c == nil {
		return nil
	}
	weights := make(map[string]tenant.Weight, len(c.Weights))
	for name, w := range c.Weights {
		weights[TenantLabel(name)] = tenant.Weight(w)
	}
	return &tenant.FairConfig{
		Weights: weights, Together: c.Together, RetryBudget: c.RetryBudget, Capacity: c.Capacity,
		Burst: cmp.Or(c.Burst, burst), Keys: cmp.Or(c.Keys, DefaultKeys),
	}
}

// Fair is the tenants of one fair class at this node. They share its tokens by weighted
// max-min, without a queue. It is safe for concurrent use.
type Fair struct {
	admitter *admit.Limiter
	tenants  *tenant.Table
}

// Fair returns the tenants of a class, or nil unless the class is fair.
func (l *Limiter) Fair(class int) *Fair {
	if uint(class) >= uint(len(l.fair)) {
		return nil
	}
	return l.fair[class]
}

// Weight returns a tenant's configured weight.
func (f *Fair) Weight(name string) Weight { return Weight(f.tenants.Fair().Weight(name)) }

// Decide is [Limiter.DecideRequest].
func (f *Fair) Decide(now int64, r *Request) Verdict {
	return verdict(f.admitter.DecideRequest(now, r.copyTo(new(admit.Request)), nil))
}

// Fetch prefetches a tenant's tag. Call it just before reading the clock.
func (f *Fair) Fetch(tenant uint64) { f.tenants.Fetch(tenant) }

// TenantOf returns the hash of the tenant that a request counts for. That is r.Tenant, unless
// FairConfig.Together merges it with others.
func (l *Limiter) TenantOf(r *Request) uint64 {
	return l.admitter.Tenants(r.Class).Identify(r.copyTo(new(admit.Request)))
}

// TenantLabel returns the name by which a tenant is reported. A name over 64 bytes is cut,
// and ends in a hash of the whole.
func TenantLabel(name string) string { return tenant.Label(name) }

// TenantRule is what the cluster's view says about one tenant at this node.
type TenantRule struct {
	// Weight replaces the configured weight, unless it is 0.
	Weight Weight
	// Limit, if not nil, is a limiter of one class that the tenant's requests must pass too.
	// It is charged, refunded and adjusted with the class, and counts all those requests.
	Limit *Limiter
}

// SetRules replaces the rules of all tenants, by name. They are in force when it returns,
// also for tenants that have sent nothing yet.
func (f *Fair) SetRules(rules map[string]TenantRule) error {
	if len(rules) > MaxRules {
		return fmt.Errorf("enforce: rules for %d tenants: want at most %d", len(rules), MaxRules)
	}
	byLabel := make(map[string]tenant.Rule, len(rules))
	for name, r := range rules {
		rule := tenant.Rule{Weight: tenant.Weight(r.Weight)}
		if r.Limit != nil {
			rule.Limit = r.Limit.buckets
		}
		byLabel[TenantLabel(name)] = rule
	}
	f.tenants.Fair().SetRules(byLabel)
	return nil
}

// TenantUse is what a tenant did at this node since the last [Fair.Collect].
type TenantUse struct {
	Name     string // its [TenantLabel]; "" for anonymous requests
	Rest     bool   // this is the sum of all tenants that have no account
	Requests int64  // admitted
	Used     int64  // their units, with corrections; negative if refunds outweigh them
	Refusals int64
	Refused  int64 // their units
	Demand   int64 // units offered, without repeats
	Blocked  int64 // the part of Refused that only another charge of the call refused
	// Surcharge is what counting by dominant resource added to Used, in micro-units.
	Surcharge int64
}

// Collect reports what each tenant has done since the last call; a name may come more than
// once. It also frees the accounts of light tenants, so call it about once a second.
// Counts are exact by name up to 3,071 tenants. Beyond that, the heaviest keep their names.
func (f *Fair) Collect(visit func(TenantUse)) {
	for _, use := range f.tenants.Fair().Collect() {
		visit(TenantUse(use))
	}
}

// Report adds what another data plane decided for a tenant to the next [Fair.Collect]. key
// is the hash of its name, as in Request.Tenant. It changes neither the tenant's standing nor
// the counts of the class; use.Demand is ignored.
func (f *Fair) Report(key uint64, use TenantUse) { f.tenants.Report(key, tenant.Use(use)) }
