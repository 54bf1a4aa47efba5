package enforce

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
)

// Leeway relaxes a limiter's configuration, based on the state of the entire cluster. It does not
// change the rate of any class or of the budget. The zero value relaxes nothing.
type Leeway struct {
	// Deep makes every bucket large enough for at least bucket.DeepRequests requests of LargestCost. With
	// random arrivals, a bucket for only one or two requests overflows during long gaps, and so
	// wastes tokens even while half of the requests are refused.
	Deep bool
	// Reach[k] is the rate that class k could obtain at this node if it had more demand.
	// TenantConfig.Share is applied to Reach[k] if Reach[k] exceeds the class's current rate. Reach
	// may be nil.
	Reach []allocator.Rate
	// Wait, unless 0, caps the retry delay reported to clients. It is set when the node expects its
	// rate to rise.
	Wait time.Duration
}

// Equal reports whether w and o have the same settings.
func (w Leeway) Equal(o Leeway) bool {
	return w.Deep == o.Deep && w.Wait == o.Wait && slices.Equal(w.Reach, o.Reach)
}

// SetLeeway replaces the leeway. It takes effect with the next schedule, and adds no tokens to any
// bucket.
func (l *Limiter) SetLeeway(w Leeway) { l.buckets.SetLeeway(w.Deep, w.Reach, w.Wait) }

// Transfer moves tokens into or out of the buckets of a class and of the budget, without counting a
// request. A positive units fills the buckets up to that level, and a negative units removes that
// many tokens. The result is false if the buckets are too small, or hold too few tokens. Added
// tokens let the cluster exceed its limit, unless they were removed at another node.
func (l *Limiter) Transfer(now int64, class int, units int64) bool {
	return uint(class) < uint(l.Classes()) && bucket.ValidCost(max(units, -units)) && l.buckets.Transfer(now, class, units)
}
