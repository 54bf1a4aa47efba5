// Package tenant tells apart those who share a class at this node: API keys, customers or
// client addresses. [Table.Find] looks a request's tenant up once. The [Tenant] then has all
// that concerns it:
//
//   - its bound, a bucket that each tenant has so that it cannot use up the class;
//   - in a [Fair] class, its standing among the others;
//   - there also its account: a name, counters, a weight, and perhaps a limit of its own.
//
// A request over its tenant's bound or limit takes no tokens from others and is not demand.
// Requests that the class refuses count as demand up to the bound.
//
// Start at tenant.go. A Table is safe for concurrent use, and a decision takes no lock. A
// Tenant belongs to one request.
package tenant

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/base/paged"
)

// Request is enforce.Request.
type Request struct {
	Class          int
	Cost           int64
	Tenant, Client uint64
	Name           string
	Flow           uint64 // see FlowOf
}

// Table is the tenants of one class. Its memory follows use up to a bound, however many names
// clients invent. A nil Table is a class that does not tell tenants apart.
type Table struct {
	buckets    *bucket.Group
	class      int
	tenantRate *bucket.TenantRate       // what each bound is granted; nil if there are none
	bounds     *keyed.Table             // what each has spent
	fair       *Fair                    // nil unless the class is fair
	refused    *paged.Array[refusedSet] // nil if it is

	_      [64]byte
	excess atomic.Int64 // units that were refused and are no demand
	_      [56]byte
}

// NewTable returns the table of a class, or nil if it has no [bucket.TenantRate] and is not fair. keys
// is how many bounds it is made for.
func NewTable(buckets *bucket.Group, class, keys int, fair *FairConfig, now int64) *Table {
	tb := &Table{buckets: buckets, class: class, tenantRate: buckets.TenantRate(class)}
	if tb.tenantRate != nil {
		tb.bounds = keyed.New(keys)
	}
	if fair != nil {
		tb.fair = newFair(buckets, class, *fair, now)
		return tb
	}
	if tb.tenantRate == nil {
		return nil
	}
	tb.refused = new(paged.Array[refusedSet])
	tb.refused.Init(refusedSets, nil)
	return tb
}

// Inherit continues a predecessor's table, as far as its settings are unchanged. Either may be nil.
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

// AdvanceRound lets a fair class end its round.
func (tb *Table) AdvanceRound(now int64) {
	if tb.fair != nil {
		tb.fair.advanceRound(now)
	}
}

// Counts returns the units refused because of a tenant alone, and the tenants forgotten because
// the table was full. tb may be nil.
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

// ReportExcess counts units that another data plane refused by the bound, if there is one. tb
// may be nil.
func (tb *Table) ReportExcess(units int64) {
	if tb != nil && tb.tenantRate != nil {
		tb.excess.Add(units)
	}
}
