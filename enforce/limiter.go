package enforce

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/adapt"
)

// Limiter enforces one budget on one node. It combines all the limits that the budget's requests must pass.
// The zero value is unusable.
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

// Limits looks up the limiters that a frontend's rules refer to by name.
type Limits interface {
	// Limiter returns a budget's limiter and the index of a class in it; false
	// where there is no such budget or class.
	Limiter(budget, class string) (*Limiter, int, bool)
}

// waited holds the counters for the queued requests of one class.
type waited struct {
	backlog, reportedAt, tenantLimitedAt, coldAt atomic.Int64 // see ReportWaiting
}

// NewLimiter returns a limiter that refuses everything until its first
// schedule is set, and whose buckets begin empty: a restarted node grants no fresh
// burst. It panics where cfg.Validate returns an error.
func NewLimiter(cfg LimiterConfig, now int64) *Limiter {
	if err := cfg.Validate(); err != nil {
		panic("enforce: " + err.Error())
	}
	buckets, n := bucket.New(cfg.buckets(), now), cfg.Classes
	l := &Limiter{
		buckets: buckets, schedule: delegation.New(buckets), tenants: make([]*tenant.Table, n), shadow: cfg.Shadow, coarse: buckets.Coarse(),
		backoffs: make([]repeatBackoff, n), lastRefusals: make([]lastRefusals, n), waited: make([]waited, n),
		completedCost: make([]atomic.Int64, n), deficits: make([]deficit, n), origin: &adapt.Origin{},
		overloads: make([]overload, n), withheld: make([]*withheld, n),
	}
	if cfg.Clients >= 0 {
		l.repeats = repeat.NewTable(cmp.Or(cfg.Clients, DefaultClients))
	}
	l.origin.CountBy(l.admitted)
	for k := range n {
		l.tenants[k] = tenant.NewTable(buckets, k, entry(cfg.Tenants, k).Keys, entry(cfg.Fair, k), now)
		l.withheld[k] = new(withheld)
		if l.tenants[k].Fair() != nil {
			l.fair |= 1 << k
		}
	}
	return l
}

// Succeed retires l and returns its successor, a new limiter with the configuration cfg and the
// schedule steps. Afterwards l refuses everything. Do not set l's schedule again: that would
// grant the share twice.
//
// No token is duplicated, even while requests run. The new budget bucket starts with the tokens
// left in l's budget bucket. Class k starts with the tokens of l's class from[k], or empty if
// from[k] is -1. Tokens beyond a bucket's new size are dropped. Counts carry over in the same way.
//
// Succeed panics if cfg is invalid, if from does not have one entry for each class of cfg, or if
// from names a class of l twice.
func (l *Limiter) Succeed(now int64, cfg LimiterConfig, from []int, steps []bucket.Step) *Limiter {
	checkClassMapping(l.Classes(), cfg.Classes, from)
	remains := l.schedule.Retire(now)
	n := NewLimiter(cfg, remains.At)
	n.schedule.Inherit(l.schedule, remains, from, steps)
	n.inherit(l, from)
	return n
}

func checkClassMapping(before, after int, from []int) {
	ok := len(from) == after
	for k, old := range from {
		if old >= 0 { // the class is not new, so its predecessor must exist and have no other successor
			ok = ok && old < before && slices.Index(from, old) == k
		}
	}
	if !ok {
		panic(fmt.Sprintf("enforce: Succeed: cannot map %d new classes to %d old ones by %v", after, before, from))
	}
}

// inherit takes over the tenant and retry state of the previous limiter, before. Call it after
// [bucket.Group.Inherit] has moved the tokens to l's buckets, and with the same class mapping from.
func (l *Limiter) inherit(before *Limiter, from []int) {
	same := len(from) == len(before.tenants)
	for k, old := range from {
		same = same && k == old
		if old >= 0 {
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

// Schedule returns the schedule that divides the rates between the buckets and proxies.
func (l *Limiter) Schedule() *delegation.Schedule { return l.schedule }

// Buckets returns the token buckets of the budget and its classes.
func (l *Limiter) Buckets() *bucket.Group { return l.buckets }

// Classes returns the number of classes.
func (l *Limiter) Classes() int { return l.buckets.Classes() }

// Burst returns the bucket size as a duration: a bucket stores the tokens that it earns in this
// time.
func (l *Limiter) Burst() time.Duration { return l.buckets.Burst() }

// LargestCost returns the minimum size, in units, of every bucket with a positive rate.
func (l *Limiter) LargestCost() int64 { return l.buckets.Largest() }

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

// Quota describes a class's bucket at this node. Its fields are Rate, Cap, Tokens and Full.
type Quota = bucket.Quota

// Quota returns the state of a class's bucket, without regard to any tenant. It is zero for an unknown class.
func (l *Limiter) Quota(now int64, class int) Quota {
	if !l.Has(class) {
		return Quota{}
	}
	return l.buckets.At(now).Quota(class)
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
		return repeat.Mix(r.Client^repeat.Mix(r.Tenant^repeat.Mix(uint64(r.Flow), 0), 0), r.Class)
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
