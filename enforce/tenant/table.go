package tenant

import (
	"cmp"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/base/paged"
)

// Request describes one piece of work that a frontend wants admitted.
type Request struct {
	Class int
	Cost  int64 // units, 1..bucket.MaxCost
	// Tenant is the hash of the tenant's name, or 0 for none.
	Tenant uint64
	// Client is a hash of the sender and the request, or 0 for none. It identifies early retries
	// ("repeats"): a refused request that is sent again before its Retry-After is counted separately
	// and gets only the tokens that new requests leave. The table of refusals is bounded, and an
	// evicted client counts as new.
	Client uint64
	// Name is the tenant's name. A fair class uses it to look up the tenant's weight and to report
	// usage. The limiter keeps no reference to the string.
	Name string
	// Flow identifies the sender within its tenant, by key and client address, and carries the
	// request's priority. Only a fair class uses it.
	Flow Flow
}

// Table holds the tenants of one class. Its memory grows with use up to a fixed maximum, however
// many names clients invent. A nil Table represents a class that does not distinguish tenants.
type Table struct {
	buckets    *bucket.Group
	class      int
	tenantRate *bucket.TenantRate       // the credit granted to each per-tenant bucket; nil if there is no per-tenant limit
	bounds     *keyed.Table             // the per-tenant buckets: the credit that each tenant has spent
	fair       *Fair                    // nil unless the class is fair
	refused    *paged.Array[refusedSet] // nil if the class is fair

	_      [64]byte
	excess atomic.Int64 // refused units that do not count as demand
	_      [56]byte
}

// NewTable returns the tenant table of a class, or nil if the class has no [bucket.TenantRate] and
// is not fair. keys is the number of per-tenant buckets that the table is sized for; 0 means
// DefaultKeys. fair must be valid, or nil.
func NewTable(buckets *bucket.Group, class, keys int, fair *FairConfig, now int64) *Table {
	tb := &Table{buckets: buckets, class: class, tenantRate: buckets.TenantRate(class)}
	if tb.tenantRate != nil {
		tb.bounds = keyed.New(cmp.Or(keys, DefaultKeys))
	}
	if fair != nil {
		tb.fair = newFair(buckets, class, fair.withDefaults(buckets.Burst()), now)
		return tb
	}
	if tb.tenantRate == nil {
		return nil
	}
	tb.refused = new(paged.Array[refusedSet])
	tb.refused.Init(refusedSets, nil)
	return tb
}

// Inherit takes over the state of the previous limiter's table, wherever the settings are
// unchanged. Either table may be nil.
func (tb *Table) Inherit(old *Table) {
	if tb == nil || old == nil {
		return
	}
	tb.excess.Store(old.excess.Load())
	if tb.tenantRate.Continues(old.tenantRate) && tb.bounds.Bytes() == old.bounds.Bytes() {
		tb.bounds = old.bounds
	}
	if tb.refused != nil && old.refused != nil {
		tb.refused = old.refused
	}
	if tb.fair != nil && old.fair != nil {
		tb.fair.inherit(old.fair)
	}
}

// Fair returns nil unless the class is fair. tb may be nil.
func (tb *Table) Fair() *Fair {
	if tb == nil {
		return nil
	}
	return tb.fair
}

// HasLimits reports whether any tenant has a limit of its own. tb may be nil.
func (tb *Table) HasLimits() bool {
	if tb == nil {
		return false
	}
	return tb.tenantRate != nil || tb.fair.hasLimits()
}

// AdvanceRound starts a new measurement round in a fair class if the current one is over.
func (tb *Table) AdvanceRound(now int64) {
	if tb.fair != nil {
		tb.fair.advanceRound(now)
	}
}

// Counts returns the units refused only because of a tenant's own limit, and the number of tenants
// evicted because the table was full. tb may be nil.
func (tb *Table) Counts() (excess, evicted int64) {
	if tb == nil {
		return 0, 0
	}
	if tb.bounds != nil {
		evicted = tb.bounds.Evicted()
	}
	if tb.fair != nil {
		evicted = max(evicted, tb.fair.tags.Evicted())
	}
	return tb.excess.Load(), evicted
}

// ReportExcess counts units that an external proxy refused because of the per-tenant limit, if the
// class has one. tb may be nil.
func (tb *Table) ReportExcess(units int64) {
	if tb != nil && tb.tenantRate != nil {
		tb.excess.Add(units)
		tb.buckets.Notify()
	}
}
