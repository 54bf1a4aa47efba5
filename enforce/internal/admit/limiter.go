package admit

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/adapt"
)

// Limiter combines all the limits that the requests of one budget must pass at this node.
type Limiter struct {
	buckets *bucket.Group
	tenants []*tenant.Table // by class; nil for a class that does not distinguish tenants
	fair    uint64          // bit set of the fair classes
	shadow  bool
	coarse  bool          // copy of buckets.Coarse(), so that Prepaid can fail without a function call
	repeats *repeat.Table // nil when off
	origin  *adapt.Origin

	schedule          *delegation.Schedule
	backoffs          []repeatBackoff // by class
	lastRefusals      []lastRefusals  // by class
	waited            []waited        // by class
	deficits          []deficit       // by class
	overloads         []overload      // by class
	withheld          []*withheld     // by class
	completedCost     []atomic.Int64  // by class: the average cost passed to ChargeCompleted, or 0
	hasCompletedCosts atomic.Bool     // ChargeCompleted has been called for some class
	successor         atomic.Pointer[Limiter]
}

// waited holds the counters for the queued requests of one class.
type waited struct {
	units atomic.Int64 // units admitted after a wait

	backlog, reportedAt, tenantLimitedAt, coldAt atomic.Int64 // see ReportWaiting
}

// New returns a limiter for the buckets of a schedule. tenants has one entry per class, which may be nil.
// repeats may be nil too. In shadow mode the limiter decides as usual but admits every request.
func New(schedule *delegation.Schedule, tenants []*tenant.Table, repeats *repeat.Table, shadow bool) *Limiter {
	buckets := schedule.Buckets()
	l := &Limiter{
		buckets: buckets, schedule: schedule, tenants: tenants, repeats: repeats, shadow: shadow, coarse: buckets.Coarse(),
		backoffs: make([]repeatBackoff, len(tenants)), lastRefusals: make([]lastRefusals, len(tenants)), waited: make([]waited, len(tenants)),
		completedCost: make([]atomic.Int64, len(tenants)), deficits: make([]deficit, len(tenants)), origin: &adapt.Origin{},
		overloads: make([]overload, len(tenants)), withheld: make([]*withheld, len(tenants)),
	}
	l.origin.CountBy(l.admitted)
	for k, table := range tenants {
		l.withheld[k] = new(withheld)
		if table.Fair() != nil {
			l.fair |= 1 << k
		}
	}
	return l
}

// Inherit takes over the tenant and retry state of the previous limiter, before. Call it after
// [bucket.Group.Inherit] has moved the tokens to l's buckets, and with the same class mapping from.
func (l *Limiter) Inherit(before *Limiter, from []int) {
	same := len(from) == len(before.tenants)
	for k, old := range from {
		same = same && k == old
		if old >= 0 {
			l.waited[k].units.Store(before.waited[old].units.Load())
			l.completedCost[k].Store(before.completedCost[old].Load())
			l.deficits[k].advice.Store(before.deficits[old].advice.Load())
			l.deficits[k].standings.Store(before.deficits[old].standings.Load())
			l.overloads[k].from.Store(before.overloads[old].from.Load())
			l.overloads[k].until.Store(before.overloads[old].until.Load())
			l.withheld[k] = before.withheld[old]
			l.tenants[k].Inherit(before.tenants[old])
		}
	}
	if same && l.repeats != nil && before.repeats != nil && l.repeats.Size() == before.repeats.Size() {
		l.repeats = before.repeats // the table's keys depend on the class indexes, so it is reusable only if those are unchanged
	}
	l.hasCompletedCosts.Store(before.hasCompletedCosts.Load())
	l.origin = before.origin
	l.origin.CountBy(l.admitted)
	before.successor.Store(l)
}

// Front is embedded in enforce.Limiter. It lets frontends obtain the internal Limiter with [Of],
// without adding to the public API.
type Front struct{ limiter *Limiter }

// Front returns the Front of l.
func (l *Limiter) Front() Front { return Front{l} }

func (f *Front) behind() *Limiter { return f.limiter }

// Of returns the Limiter behind an *enforce.Limiter.
func Of(front interface{ behind() *Limiter }) *Limiter { return front.behind() }

// Schedule returns the schedule that divides the rates between the buckets and proxies.
func (l *Limiter) Schedule() *delegation.Schedule { return l.schedule }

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

// Quota returns the state of a class's bucket, without regard to any tenant.
func (l *Limiter) Quota(now int64, class int) bucket.Quota {
	if !l.Has(class) {
		return bucket.Quota{}
	}
	return l.buckets.At(now).Quota(class)
}

// Repeats returns the total units of a class's early retries.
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

// repeatKey returns the key by which retries of a request are recognised. In a fair class it
// includes tenant and flow, because tenants often call one URL through one gateway and must not
// count as retries of each other.
func (l *Limiter) repeatKey(r *Request) uint64 {
	if l.Fair(r.Class) {
		return repeat.Mix(r.Client^repeat.Mix(r.Tenant^repeat.Mix(r.Flow, 0), 0), r.Class)
	}
	return repeat.Mix(r.Client, r.Class)
}

// Latest returns the newest successor of l, or l itself, and the index of the class in that
// limiter. The index is -1 if the class was removed.
func (l *Limiter) Latest(class int) (*Limiter, int) {
	for next := l.successor.Load(); next != nil; next = l.successor.Load() {
		l, class = next, l.buckets.Renumbered(class)
	}
	return l, class
}
