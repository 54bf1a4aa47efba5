package enforce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Limiter enforces one budget on one node. The zero value is unusable.
type Limiter struct {
	front
	admitter *admit.Limiter
	buckets  *bucket.Group
	schedule *delegation.Schedule
	fair     []*Fair // by class; nil for one that is not fair
}

type front = admit.Front

// Limits looks up the limiters that a frontend's rules refer to by name.
type Limits interface {
	// Limiter returns a budget's limiter and the index of a class in it; false
	// where there is no such budget or class.
	Limiter(budget, class string) (*Limiter, int, bool)
}

// NewLimiter returns a limiter that refuses everything until its first
// SetSchedule, and whose buckets begin empty: a restarted node grants no fresh
// burst. It panics where cfg.Validate returns an error.
func NewLimiter(cfg LimiterConfig, now int64) *Limiter {
	if err := cfg.Validate(); err != nil {
		panic("enforce: " + err.Error())
	}
	buckets := bucket.New(cfg.buckets(), now)
	l := &Limiter{buckets: buckets, schedule: delegation.New(buckets), fair: make([]*Fair, cfg.Classes)}
	tenants := make([]*tenant.Table, cfg.Classes)
	for k := range tenants {
		fair := entry(cfg.Fair, k).withDefaults(buckets.Burst())
		tenants[k] = tenant.NewTable(buckets, k, cmp.Or(entry(cfg.Tenants, k).Keys, DefaultKeys), fair, now)
	}
	var repeats *repeat.Table
	if cfg.Clients >= 0 {
		repeats = repeat.NewTable(cmp.Or(cfg.Clients, DefaultClients))
	}
	l.admitter = admit.New(l.schedule, tenants, repeats, cfg.Shadow)
	l.front = l.admitter.Front()
	for k, table := range tenants {
		if table.Fair() != nil {
			l.fair[k] = &Fair{admitter: l.admitter, tenants: table}
		}
	}
	return l
}

// Succeed retires l and returns its successor, a new limiter with the configuration cfg and the
// schedule steps. Afterwards l refuses everything. Do not call SetSchedule on l again: that would
// grant the share twice.
//
// No token is duplicated, even while requests run. The new budget bucket starts with the tokens
// left in l's budget bucket. Class k starts with the tokens of l's class from[k], or empty if
// from[k] is -1. Tokens beyond a bucket's new size are dropped. Counts carry over in the same way.
//
// Succeed panics if cfg is invalid, if from does not have one entry for each class of cfg, or if
// from names a class of l twice.
func (l *Limiter) Succeed(now int64, cfg LimiterConfig, from []int, steps []Step) *Limiter {
	checkClassMapping(l.Classes(), cfg.Classes, from)
	remains := l.schedule.Retire(now)
	n := NewLimiter(cfg, remains.At)
	n.schedule.Inherit(l.schedule, remains, from, bucketSteps(steps))
	n.admitter.Inherit(l.admitter, from)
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

// Step is one interval of a step-down schedule: the rates that apply until the time Until (lease
// clock, exclusive). Total limits the node and Classes[k] limits class k; the classes normally add
// up to Total.
type Step struct {
	Until   int64
	Total   allocator.Rate
	Classes []allocator.Rate
	// Carvable[k], if set, replaces Classes[k] as the maximum rate of class k that may be delegated
	// to proxies.
	Carvable []allocator.Rate
}

// convert returns a slice with each element converted, or nil for an empty one.
func convert[A, B any](in []A, to func(A) B) (out []B) {
	out = slices.Grow(out, len(in))
	for _, a := range in {
		out = append(out, to(a))
	}
	return out
}

func bucketSteps(steps []Step) []bucket.Step {
	return convert(steps, func(st Step) bucket.Step {
		return bucket.Step{Until: st.Until, Total: st.Total, Classes: st.Classes, Carvable: st.Carvable}
	})
}

// MaxRate is the highest rate that a bucket supports, 10^11 units per second. Higher rates are
// reduced to MaxRate.
const MaxRate = bucket.MaxRate

// SetSchedule applies a new share from now on. It returns once every later Decide obeys that share,
// so the node may then publish a gossip row that lends the difference to a peer (rule
// "lower-first"). Tokens carry over and are clamped, never topped up. Totals should not rise from
// step to step. Expired steps are skipped, rates are clamped to [0, MaxRate], and after the last
// step nothing is granted.
//
// A time earlier than that of a previous call is treated as stale and replaced by the newest time,
// so that the interval is not credited twice. Three such calls in a row mean that the clock stepped
// back; credit then continues from the new time, with no gain. CLOCK_BOOTTIME never steps back.
func (l *Limiter) SetSchedule(now int64, steps []Step) { l.schedule.Set(now, bucketSteps(steps)) }

// Leeway relaxes a limiter's configuration, based on the state of the entire cluster. It does not
// change the rate of any class or of the budget. The zero value relaxes nothing.
type Leeway struct {
	// Deep makes every bucket large enough for at least DeepRequests requests of LargestCost. With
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

// DeepRequests is the minimum bucket size, in requests, under [Leeway].Deep. If requests arrive at
// random at twice the refill rate, such a bucket loses less than a thousandth of its tokens to
// overflow.
const DeepRequests = bucket.DeepRequests

// Equal reports whether w and o have the same settings.
func (w Leeway) Equal(o Leeway) bool {
	return w.Deep == o.Deep && w.Wait == o.Wait && slices.Equal(w.Reach, o.Reach)
}

// SetLeeway replaces the leeway. It takes effect at the next SetSchedule, and adds no tokens to any
// bucket.
func (l *Limiter) SetLeeway(w Leeway) { l.buckets.SetLeeway(w.Deep, w.Reach, w.Wait) }

// Transfer moves tokens into or out of the buckets of a class and of the budget, without counting a
// request. A positive units fills the buckets up to that level, and a negative units removes that
// many tokens. The result is false if the buckets are too small, or hold too few tokens. Added
// tokens let the cluster exceed its limit, unless they were removed at another node.
func (l *Limiter) Transfer(now int64, class int, units int64) bool {
	return uint(class) < uint(l.Classes()) && bucket.ValidCost(max(units, -units)) && l.buckets.Transfer(now, class, units)
}

// Savings returns the interface through which the node exchanges stored tokens with its peers, for
// a budget whose bucket is shared by the cluster. It is for use by the node only.
func (l *Limiter) Savings() sharedbucket.Buckets { return l.admitter.SharedBuckets() }

// Share returns the total rate enforced at now and puts the class rates in dst.
func (l *Limiter) Share(now int64, dst []allocator.Rate) allocator.Rate {
	return l.schedule.Share(now, dst)
}

// Origin returns the object through which frontends report the origin's responses to the code that
// sets the schedule. It is for use by the node only.
func (l *Limiter) Origin() *adapt.Origin { return l.admitter.Origin() }

// Classes returns the number of classes.
func (l *Limiter) Classes() int { return l.buckets.Classes() }

// Burst returns the bucket size as a duration: a bucket stores the tokens that it earns in this
// time.
func (l *Limiter) Burst() time.Duration { return l.buckets.Burst() }

// Shadow reports whether the limiter lets everything pass.
func (l *Limiter) Shadow() bool { return l.admitter.Shadow() }

// LargestCost returns the minimum size, in units, of every bucket with a positive rate.
func (l *Limiter) LargestCost() int64 { return l.buckets.Largest() }

// Counts are the cumulative counters of one class, in units of cost. Offered is the demand: Offered
// = Admitted + Refused - Retries - Excess.
type Counts struct {
	Offered  int64
	Admitted int64
	Refused  int64 // in shadow mode, the units that would have been refused
	Borrowed int64 // the part of Admitted that another class's tokens paid for
	Retries  int64 // the part of Admitted and Refused that retries work already counted in Offered
	Excess   int64 // the part of Refused that was over a tenant's limit
}

// Counts fills dst, one entry per class. The counters are not read atomically, so a concurrent
// decision may appear in one counter and not yet in another. No counter ever decreases.
func (l *Limiter) Counts(dst []Counts) {
	for k := range min(len(dst), l.Classes()) {
		n, excess := l.buckets.Counts(k), l.TenantCounts(k).Refused
		dst[k] = Counts{n.Offered, n.Admitted, n.Refused + excess, n.Borrowed, n.Retries, excess}
	}
}

// TenantCounts are the cumulative counters of one class's tenants.
type TenantCounts struct {
	Refused int64 // units refused only because of the tenant's own limit
	Evicted int64 // tenants evicted because the table was full
}

// TenantCounts returns the tenant counters of a class; zero if the class does not distinguish
// tenants.
func (l *Limiter) TenantCounts(class int) TenantCounts {
	refused, evicted := l.admitter.Tenants(class).Counts()
	return TenantCounts{refused, evicted}
}

// Repeats returns the total units of a class's early retries (those sent before their Retry-After),
// admitted or not. It equals Counts.Retries minus the queued work admitted through Again, and may
// be briefly too low while queued work is being admitted.
func (l *Limiter) Repeats(class int) (sum int64) { return l.admitter.Repeats(class) }

// Awaited describes the requests that are, or recently were, waiting for a class in a reverse
// proxy's queue. Counts does not include a request until its wait ends.
func (l *Limiter) Awaited(now int64, class int) admit.Queue { return l.admitter.Awaited(now, class) }
