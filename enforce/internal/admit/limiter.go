package admit

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/internal/tenant"
	"github.com/subak-io/subak/internal/adapt"
)

// Limiter is all that the requests of one budget must pass at this node.
type Limiter struct {
	buckets *bucket.Group
	tenants []*tenant.Table // by class; nil for a class that does not tell tenants apart
	fair    uint64          // the set of fair classes
	shadow  bool
	coarse  bool          // as the buckets' own, so that Prepaid fails without a call
	repeats *repeat.Table // nil when off
	origin  *adapt.Origin

	backoffs          []repeatBackoff // by class
	lastRefusals      []lastRefusals  // by class
	waited            []waited        // by class
	deficits          []deficit       // by class
	completedCost     []atomic.Int64  // by class: the usual cost that ChargeCompleted gets, or 0
	hasCompletedCosts atomic.Bool     // some class has one
	successor         atomic.Pointer[Limiter]
}

// waited is what is known of the work of one class that waits.
type waited struct {
	units atomic.Int64 // admitted after a wait

	backlog, reportedAt, tenantLimitedAt, coldAt atomic.Int64 // see Press
}

// New returns the limiter of some buckets. tenants has an entry for each class, which may be
// nil, and so may repeats. In shadow mode it decides as usual and lets everything pass.
func New(buckets *bucket.Group, tenants []*tenant.Table, repeats *repeat.Table, shadow bool) *Limiter {
	l := &Limiter{
		buckets: buckets, tenants: tenants, repeats: repeats, shadow: shadow, coarse: buckets.Coarse(),
		backoffs: make([]repeatBackoff, len(tenants)), lastRefusals: make([]lastRefusals, len(tenants)), waited: make([]waited, len(tenants)),
		completedCost: make([]atomic.Int64, len(tenants)), deficits: make([]deficit, len(tenants)), origin: &adapt.Origin{},
	}
	l.origin.CountBy(l.admitted)
	for k, table := range tenants {
		if table.Fair() != nil {
			l.fair |= 1 << k
		}
	}
	return l
}

// Inherit continues the tenants and repeats of a limiter whose buckets l's have inherited.
// from is as for [bucket.Group.Inherit].
func (l *Limiter) Inherit(before *Limiter, from []int) {
	same := len(from) == len(before.tenants)
	for k, old := range from {
		if same = same && k == old; old >= 0 {
			l.waited[k].units.Store(before.waited[old].units.Load())
			l.completedCost[k].Store(before.completedCost[old].Load())
			l.deficits[k].advice.Store(before.deficits[old].advice.Load())
			l.tenants[k].Inherit(before.tenants[old])
		}
	}
	if same && l.repeats != nil && before.repeats != nil && l.repeats.Size() == before.repeats.Size() {
		l.repeats = before.repeats // its keys depend on the class indexes
	}
	l.hasCompletedCosts.Store(before.hasCompletedCosts.Load())
	l.origin = before.origin
	l.origin.CountBy(l.admitted)
	before.successor.Store(l)
}

// Front is embedded in enforce.Limiter. It lets the doors reach the Limiter behind that by
// [Of], and adds nothing to the public API.
type Front struct{ limiter *Limiter }

// Front returns the Front of l.
func (l *Limiter) Front() Front { return Front{l} }

func (f *Front) behind() *Limiter { return f.limiter }

// Of returns the Limiter behind an *enforce.Limiter.
func Of(front interface{ behind() *Limiter }) *Limiter { return front.behind() }

// Has reports whether there is such a class.
func (l *Limiter) Has(class int) bool { return uint(class) < uint(len(l.tenants)) }

// Fair reports whether a class is fair.
func (l *Limiter) Fair(class int) bool { return l.fair>>uint(class)&1 != 0 }

// Shadow reports whether the limiter lets everything pass.
func (l *Limiter) Shadow() bool { return l.shadow }

// Tenants returns the tenants of a class, or nil.
func (l *Limiter) Tenants(class int) *tenant.Table {
	if !l.Has(class) {
		return nil
	}
	return l.tenants[class]
}

// Quota returns the state of a class's bucket, whoever asks.
func (l *Limiter) Quota(now int64, class int) bucket.Quota {
	if !l.Has(class) {
		return bucket.Quota{}
	}
	return l.buckets.At(now).Quota(class)
}

// Repeats returns the units of all repeats of a class.
func (l *Limiter) Repeats(class int) int64 {
	if !l.Has(class) {
		return 0
	}
	return l.buckets.Exact(class).Retries - l.waited[class].units.Load()
}

func (l *Limiter) markOf(now int64, r *Request) repeat.Mark {
	if r.Client == 0 || l.repeats == nil {
		return repeat.Mark{}
	}
	return l.repeats.Find(now, l.repeatKey(r))
}

// repeatKey identifies the repeats of a request. The tenants of a fair class often call one
// URL through one gateway, and must not count as each other's repeats.
func (l *Limiter) repeatKey(r *Request) uint64 {
	if l.Fair(r.Class) {
		return repeat.Mix(r.Client^repeat.Mix(r.Tenant^repeat.Mix(r.Flow, 0), 0), r.Class)
	}
	return repeat.Mix(r.Client, r.Class)
}

// Latest returns the last of l's successors, or l, and the index that a class has there. That
// is -1 if the class is gone.
func (l *Limiter) Latest(class int) (*Limiter, int) {
	for next := l.successor.Load(); next != nil; next = l.successor.Load() {
		l, class = next, l.buckets.Renumbered(class)
	}
	return l, class
}
