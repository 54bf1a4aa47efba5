package enforce

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/tenant"
)

// Binding is the limit that binds one request, as it was written, with what the client has left
// of it and when to come back. Its fields are Name, Unit, Quota, Window, Remaining, Reset,
// Renews and Cause. Package answer renders it.
type Binding = binding.Limit

// Cause says more exactly than a [Reason] why a request was refused. String returns its name,
// Words a clause for people, and Final whether waiting is useless. The zero value is none.
type Cause = cause.Cause

// Written is how the limit of a budget was written. A limiter enforces only its node's share.
type Written struct {
	Limit  allocator.Rate
	Period time.Duration // that it was written for; 0 for a second
	Unit   string        // requests, bytes or another plural
	// Most[k] is the most that class k can get of the limit. nil means all of it.
	Most []allocator.Rate
	// ForTenant marks a [TenantRule].Limit that was written for its tenant. It replaces the bound
	// of the tenant's class, and with a Limit of 0 it blocks the tenant.
	ForTenant bool
}

// SetWritten tells the limiter what to tell clients. Without it, they hear the size of this
// node's bucket. A successor must be told again.
func (l *Limiter) SetWritten(w Written) {
	whole := binding.AsWritten(w.Limit, w.Period)
	classes := make([]binding.Limit, l.Classes())
	for k := range classes {
		if classes[k] = whole; k < len(w.Most) && w.Most[k] < w.Limit {
			classes[k] = binding.About(w.Most[k], whole.Window)
		}
		classes[k].Unit = w.Unit
	}
	l.buckets.SetWritten(&bucket.Written{Classes: classes, Limit: w.Limit, Most: slices.Clone(w.Most), Own: w.ForTenant, Blocked: w.ForTenant && w.Limit == 0})
}

// RefusedSince returns the causes for which a class has refused requests since an instant, or
// would have in shadow mode. It is exact to a second.
func (l *Limiter) RefusedSince(since int64, class int) []Cause {
	if !l.admitter.Has(class) {
		return nil
	}
	return l.admitter.RefusedSince(since, class)
}

// TenantRefusal has the Cause of a tenant's last refusal at this node, and how long Ago that was.
type TenantRefusal = tenant.Refusal

// Refusals returns those of the tenants that [Fair.Collect] tells apart, by [TenantLabel].
func (f *Fair) Refusals(now int64) map[string]TenantRefusal { return f.tenants.Fair().Refusals(now) }
