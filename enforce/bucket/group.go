package bucket

import (
	"math"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Config is the part of a valid enforce.LimiterConfig that concerns buckets, with the defaults
// filled in.
type Config struct {
	Classes        int
	Burst          time.Duration
	Largest        int64  // units
	Lends, Borrows []bool // by class; nil if classes do not lend
	Cores          int    // 0 means GOMAXPROCS
	Coarse         bool
	Allowance      *Allowance         // may be nil
	TenantRates    []TenantRateConfig // by class, or nil
	Now            func() int64       // see enforce.LimiterConfig
}

// Group holds the token buckets of one budget: one for the budget itself and one for each class.
type Group struct {
	// Read-only after New, apart from seg, which changes with the share, and signal.
	seg            atomic.Pointer[segment]
	spent          []spentCounter                      // [0] the budget, [1+k] class k
	stripes        []Stripe                            // [core<<shift+k]
	mask           int                                 // masks a core's number; one less than a power of two
	shift          uint                                // 1<<shift is at least classes
	signal         atomic.Pointer[sharedbucket.Signal] // see Watch
	classes        int
	lends, borrows []bool
	shape          shape
	allowance      *Allowance
	now            func() int64   // may be nil
	tenantRates    []*TenantRate  // by class; nil for a class without a per-tenant limit
	lendsAfter     []atomic.Int64 // by class; see SuspendLending
	corrections    []correction   // by class
	waiters        []*Waiters     // by class; shared with a successor
	deep           atomic.Bool
	maxWait        atomic.Int64 // enforce.Leeway.Wait
	successor      atomic.Pointer[succession]
	written        atomic.Pointer[Written]
	capacity       atomic.Pointer[sharedbucket.Capacity] // nil unless the budget has a shared bucket

	_       [64]byte
	changes atomic.Uint64 // incremented to invalidate cached refusals; see refusal_cache.go
	lost    atomic.Int64  // units that were still leased to cores when their segment ended, and were not refunded
	_       [64]byte

	setting sync.Mutex // serialises changes of the share and guards what follows
	steps   []Step     // the current schedule
	newest  int64      // the latest timestamp passed to SetSchedule
	last    int64      // the timestamp of the most recent SetSchedule call
	behind  int        // number of consecutive SetSchedule calls whose timestamps ascended but were all earlier than newest
}

// spentCounter counts the credit that one bucket has spent. A group's counters are adjacent, so
// that a decision usually touches one cache line.
type spentCounter struct {
	used atomic.Uint64 // credit spent, micro-units
}

// newSpentCounters returns n counters that share their cache lines with no other data.
func newSpentCounters(n int) []spentCounter {
	const line = 128 / 8
	return make([]spentCounter, (n+line-1)/line*line)[:n:n]
}

// New returns empty buckets without a rate.
func New(cfg Config, now int64) *Group {
	if cfg.Allowance != nil {
		cfg.Cores, cfg.Coarse = 1, false // per-core leases would bypass the allowance
	}
	cores := coresFor(cfg.Cores)
	g := &Group{
		spent: newSpentCounters(1 + cfg.Classes), mask: cores - 1, shift: uint(bits.Len(uint(cfg.Classes - 1))),
		classes: cfg.Classes, lends: cfg.Lends, borrows: cfg.Borrows, allowance: cfg.Allowance, now: cfg.Now,
		shape:       shape{burst: cfg.Burst, largest: cfg.Largest, cores: cores, coarse: cfg.Coarse},
		tenantRates: make([]*TenantRate, cfg.Classes), lendsAfter: make([]atomic.Int64, cfg.Classes),
		corrections: make([]correction, cfg.Classes), newest: now, last: now,
	}
	g.stripes = make([]Stripe, cores<<g.shift)
	for k := range g.lendsAfter {
		g.lendsAfter[k].Store(math.MinInt64)
		g.waiters = append(g.waiters, &Waiters{})
	}
	for k, c := range cfg.TenantRates {
		g.tenantRates[k] = newTenantRate(c, k, g.shape, now)
	}
	g.changes.Store(1) // start at 1, because 0 marks a cached refusal (emptyPeriod) as invalid
	g.seg.Store(g.chain(make([]point, 1+cfg.Classes), now, Clean(now, nil, cfg.Classes)))
	return g
}

// Classes returns the number of classes.
func (g *Group) Classes() int { return g.classes }

// Burst returns the bucket size as a duration: a bucket stores the tokens that it earns in this
// time.
func (g *Group) Burst() time.Duration { return g.shape.burst }

// Largest returns the minimum size, in units, of every bucket with a positive rate.
func (g *Group) Largest() int64 { return g.shape.largest }

// Deep reports whether every bucket holds at least DeepRequests maximum-cost requests.
func (g *Group) Deep() bool { return g.deep.Load() }

// SetLeeway stores the fields of enforce.Leeway for the next schedule.
func (g *Group) SetLeeway(deep bool, reach []allocator.Rate, wait time.Duration) {
	g.deep.Store(deep)
	g.maxWait.Store(int64(wait))
	for k, rate := range copyRates(make([]allocator.Rate, g.classes), reach) {
		if p := g.tenantRates[k]; p != nil {
			p.reach.Store(int64(rate))
		}
	}
}

// SetSchedule applies a schedule returned by [Clean], and returns once every later decision obeys
// it (rule "lower-first"). See enforce.Limiter.SetSchedule for the handling of stale timestamps.
func (g *Group) SetSchedule(now int64, steps []Step) {
	g.setting.Lock()
	defer g.setting.Unlock()
	switch {
	case now >= g.newest:
		g.behind = 0
	case now < g.last:
		g.behind = 1
	default:
		g.behind++
	}
	g.last = now
	g.install(now, steps)
	if now >= g.newest || g.behind >= steppedAfter {
		g.newest, g.behind = now, 0
	}
}

// Amend is SetSchedule for callers other than the control loop. Their timestamps arrive in any
// order, so Amend does not use them to detect a backward clock step.
func (g *Group) Amend(now int64, steps []Step) {
	g.setting.Lock()
	defer g.setting.Unlock()
	g.install(now, steps)
}

// install applies a cleaned schedule. g.setting must be held.
func (g *Group) install(now int64, steps []Step) {
	g.steps = steps
	for {
		s := g.endLeases(now)
		t := max(now, s.t0) // a decision with a later timestamp may already have advanced the segment
		if g.behind >= steppedAfter {
			t = now
		}
		if g.now != nil { // after a pause of the caller, a higher rate must not refill what requests have taken since
			t = max(t, g.now())
		}
		n := g.chain(s.points(t), t, steps)
		g.clamp(s, n)
		if g.seg.CompareAndSwap(s, n) {
			g.changes.Add(1)
			g.advanceTenantRates(n)
			return
		}
	}
}

// steppedAfter is the number of consecutive SetSchedule calls with stale timestamps after which the
// clock is assumed to have stepped back.
const steppedAfter = 3

// advance returns the segment that applies at now, and makes it the current one. A loan from a peer
// therefore expires without help from the control loop (rule "self-expiry").
func (g *Group) advance(now int64) *segment {
	for {
		s := g.seg.Load()
		//mutant:self-expiry set true
		if now < s.until || s.until == math.MaxInt64 {
			return s
		}
		n := s.next
		if n == nil {
			t := s.until
			if len(s.rest) == 1 {
				t = now // the rate is constant from here on, so skip the idle time
			}
			n = g.chain(s.points(t), t, s.rest)
		}
		g.clamp(s, n)
		g.seg.CompareAndSwap(s, n)
	}
}

// clamp runs when the rates change from segment s to its successor n. It caps the tokens that carry
// over at the smaller of the old and the new bucket size. Every goroutine calls clamp before it
// tries to install n; the call is idempotent. See rules "no-fresh-burst" and "scaled-burst".
func (g *Group) clamp(s, n *segment) {
	for b := range g.spent {
		floor := n.lines[b].c0 - min(s.lines[b].cap, n.lines[b].cap)
		for {
			u := g.spent[b].used.Load()
			//mutant:no-fresh-burst set false at 1
			if int64(floor-u) <= 0 || g.spent[b].used.CompareAndSwap(u, floor) {
				break
			}
		}
	}
}

// at returns the segment in force at now.
func (g *Group) at(now int64) *segment {
	if s := g.seg.Load(); now < s.until {
		return s
	}
	return g.advance(now)
}
