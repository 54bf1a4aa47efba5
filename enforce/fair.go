package enforce

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/tenant"
)

// Weight is a tenant's weight in thousandths, 1..MaxWeight.
type Weight int64

// Bounds and defaults of a fair class.
const (
	UnitWeight = Weight(tenant.UnitWeight) // weight of a tenant that has no configured weight
	MaxWeight  = Weight(tenant.MaxWeight)
	MaxNamed   = 1000 // maximum entries in FairConfig.Weights
	MaxRules   = 2000 // maximum entries passed to Fair.SetRules

	MinRetryBudget = 2_000_000 // minimum RetryBudget; clients that obey Retry-After stay below it
	MaxRetryBudget = 100_000_000
	MaxCredits     = 24 * time.Hour // maximum time for which a node may keep a tenant's credits
)

// FairConfig configures how the tenants of one class share it. The zero value gives equal shares.
type FairConfig struct {
	// Weights are the weights of the named tenants, by [Request].Name.
	Weights map[string]Weight
	// Together merges all tenants that are not listed in Weights into one tenant, whose name is "".
	// The merged tenant's fair share and its TenantConfig limit are divided equally among the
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
	// Capacity is the total rate of the resource that the budget limits. [DecideAll] divides costs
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

// withDefaults converts a valid configuration to its internal form, with defaults applied. burst is
// the limiter's burst.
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

// Fair represents the tenants of one fair class at this node. They share the class's tokens by
// weighted max-min fairness, without a queue. It is safe for concurrent use.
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

// Decide admits or refuses a request.
//
// Deprecated: Use [Limiter.DecideRequest], which does the same.
func (f *Fair) Decide(now int64, r *Request) Verdict {
	return verdict(f.admitter.DecideRequest(now, r.copyTo(new(admit.Request)), nil))
}

// Fetch prefetches a tenant's fair-queueing state into the CPU cache.
//
// Deprecated: Use [Limiter.Fetch], which works for every class.
func (f *Fair) Fetch(tenant uint64) { f.tenants.Fetch(tenant) }

// TenantOf returns the hash of the tenant to which a request is charged. That is r.Tenant, unless
// FairConfig.Together merges the tenant with others.
func (l *Limiter) TenantOf(r *Request) uint64 {
	return l.admitter.Tenants(r.Class).Identify(r.copyTo(new(admit.Request)))
}

// TenantLabel returns the name under which a tenant is reported. A name over 64 bytes is truncated,
// and ends in a hash of the full name.
func TenantLabel(name string) string { return tenant.Label(name) }

// TenantRule holds the settings for one tenant at this node that are derived from cluster-wide
// state.
type TenantRule struct {
	// Weight replaces the configured weight, unless it is 0.
	Weight Weight
	// Limit, if not nil, is a single-class limiter that the tenant's requests must also pass. It is
	// charged, refunded and adjusted together with the class, and counts all of the tenant's
	// requests.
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

// TenantUse is a tenant's usage at this node since the last [Fair.Collect].
type TenantUse struct {
	Name     string // its [TenantLabel]; "" for anonymous requests
	Rest     bool   // this entry is the sum of all tenants that are not tracked by name
	Requests int64  // number of admitted requests
	Used     int64  // admitted units, including corrections; negative if refunds outweigh them
	Refusals int64
	Refused  int64 // units of the refused requests
	Demand   int64 // units offered, excluding early retries
	Blocked  int64 // the part of Refused that failed only because another charge of the same DecideAll call was refused
	// Surcharge is the extra cost, beyond Used, that dominant resource fairness charged to the
	// tenant, in micro-units.
	Surcharge int64
}

// Collect reports each tenant's usage since the last call; a name may be reported more than once.
// It also frees the accounts of tenants with little traffic, so call it about once a second. Counts
// are exact by name for up to 3,071 tenants. Beyond that, only the heaviest tenants are reported by
// name.
func (f *Fair) Collect(visit func(TenantUse)) {
	for _, use := range f.tenants.Fair().Collect() {
		visit(TenantUse(use))
	}
}

// Report adds a tenant's usage at an external proxy, which made the decisions itself, to the next
// [Fair.Collect]. key is the hash of the tenant's name, as in Request.Tenant. Report changes
// neither the tenant's position in the fair order nor the counts of the class; use.Demand is
// ignored.
func (f *Fair) Report(key uint64, use TenantUse) { f.tenants.Report(key, tenant.Use(use)) }
