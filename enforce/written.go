package enforce

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/binding"
)

// Written is a budget's cluster-wide limit as it appears in the configuration. A limiter enforces
// only its node's share of that limit.
type Written struct {
	Limit  allocator.Rate
	Period time.Duration // the configured period, such as a minute; 0 means a second
	Unit   string        // requests, bytes or another plural
	// Most[k] is the maximum part of Limit that class k can get, as a rate. If Most is nil, every
	// class can get the entire limit.
	Most []allocator.Rate
	// ForTenant marks a [tenant.Rule].Limit that was configured explicitly for its tenant. Such a
	// limit replaces the class's per-tenant limit, and a Limit of 0 blocks the tenant.
	ForTenant bool
}

// SetWritten sets the configured limit that responses report to clients. By default, they report
// the size of this node's bucket. A limiter created by Succeed does not inherit the setting.
func (l *Limiter) SetWritten(w Written) {
	whole := binding.AsWritten(w.Limit, w.Period)
	classes := make([]binding.Limit, l.Classes())
	for k := range classes {
		classes[k] = whole
		if k < len(w.Most) && w.Most[k] < w.Limit {
			classes[k] = binding.About(w.Most[k], whole.Window)
		}
		classes[k].Unit = w.Unit
	}
	l.buckets.SetWritten(&bucket.Written{Classes: classes, Limit: w.Limit, Most: slices.Clone(w.Most), Own: w.ForTenant, Blocked: w.ForTenant && w.Limit == 0})
}
