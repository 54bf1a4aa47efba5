package bucket

import (
	"cmp"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/base/wide"
)

// TenantRateConfig holds the rate settings of an enforce.TenantConfig. If Share and Rate are both
// 0, the class has no per-tenant limit.
type TenantRateConfig struct {
	Share      int64 // parts per million
	Base, Rate allocator.Rate
	Burst      time.Duration // 0 means Period, or else the group's burst
	Period     time.Duration // the period for which Rate was configured; 0 means a second
	Fair       bool          // the class is fair
}

// TenantRate computes the credit that each tenant of a class is granted: a fixed rate, or a
// percentage of the class's rate. The caller tracks each tenant's spent credit in a [keyed.Table].
//
// A percentage applies to the largest of the class's current share, its base rate and the rate that
// it could obtain (reach). The current share alone would not do. If the class had a single tenant,
// that tenant's limit would cap the class's demand, the share would fall to that demand, and both
// would shrink to zero.
type TenantRate struct {
	line    atomic.Pointer[tenantLine] // the credit function for the newest segment
	reach   atomic.Int64               // enforce.Leeway.Reach of the class
	cfg     TenantRateConfig
	class   int
	shape   shape
	role    role
	written binding.Limit // the limit as configured, for a fixed rate
}

// tenantLine gives the total tokens that each tenant has earned (its credit) as a function of time,
// from the start of one interval of constant rates (a segment).
type tenantLine struct {
	seg *segment // nil for a fixed rate, which counts from time 0
	line
	late  uint64 // the credit granted during lateMax
	start uint64 // the initial tokens of a new tenant
}

// lateMax is the maximum tolerated delay between reading the clock and deciding. With an older
// timestamp, a tenant's empty bucket could be mistaken for a full one. A tenant's debt is also
// limited to the tokens that it earns in lateMax.
const lateMax = time.Hour

func newTenantRate(c TenantRateConfig, class int, sh shape, now int64) *TenantRate {
	if c.Share == 0 && c.Rate == 0 {
		return nil
	}
	burst := cmp.Or(c.Burst, c.Period)
	sh.burst = cmp.Or(burst, sh.burst)
	p := &TenantRate{cfg: c, class: class, shape: sh, role: role{tenant: true, sorts: c.Fair && burst == 0}, written: binding.AsWritten(c.Rate, c.Period)}
	if c.Rate > 0 {
		p.line.Store(p.newLine(nil, p.lineAt(0, point{})))
	} else {
		p.line.Store(p.newLine(&segment{t0: now, until: now}, line{}))
	}
	return p
}

// newLine returns ln together with the initial tokens of a new tenant, which are rate x burst. If
// [shape.depth] made a small bucket larger than that, the extra space starts empty.
func (p *TenantRate) newLine(s *segment, ln line) *tenantLine {
	units, _ := wide.Earned(int64(ln.rate), p.shape.burst)
	start := uint64(min(units, capMax/Unit) * Unit)
	ln.cap = max(ln.cap, start)
	return &tenantLine{s, ln, min((&line{mult: ln.mult}).pointAt(int64(lateMax)).credit, keyed.MaxCap), start}
}

// TenantRate returns the per-tenant rate of a class, or nil if it has none.
func (g *Group) TenantRate(class int) *TenantRate { return g.tenantRates[class] }

// lineAt returns a tenant's credit function while the class has the given rate.
func (p *TenantRate) lineAt(class allocator.Rate, from point) line {
	rate := p.cfg.Rate
	if rate == 0 {
		hi, lo := bits.Mul64(uint64(max(class, p.cfg.Base, allocator.Rate(p.reach.Load()))), uint64(p.cfg.Share))
		q, _ := bits.Div64(hi, lo, 1e6)
		rate = allocator.Rate(q)
	}
	return p.shape.line(rate, from, p.role)
}

// Terms returns the inputs with which a tenant's bucket decides on a valid cost.
func (p *TenantRate) Terms(v View, cost int64) keyed.Terms {
	ln, t0 := p.line.Load(), int64(0)
	if ln.seg != nil {
		if ln.seg != v.s {
			ln = p.follow(v.g, v.s)
		}
		t0 = ln.seg.t0
	}
	return keyed.Terms{Credit: ln.at(max(v.now-t0, 0)), Cap: ln.cap, Late: ln.late, Start: ln.start, Need: uint64(cost * Unit)}
}

// Current returns the tenants' credit function and the time since its start. dt is negative if the
// function does not apply at now. On the fast path, Current and Credit together replace Terms; they
// are separate so that the compiler can inline them.
func (p *TenantRate) Current(g *Group, now int64) (ln *tenantLine, dt int64) {
	if ln = p.line.Load(); ln.seg == nil {
		return ln, now
	}
	if ln.seg != g.seg.Load() || now >= ln.seg.until {
		return ln, -1
	}
	return ln, now - ln.seg.t0
}

// Credit returns the credit dt nanoseconds into the line, and the bucket size. See
// TenantRate.Current.
func (ln *tenantLine) Credit(dt int64) (credit, size uint64) { return ln.at(dt), ln.cap }

// follow installs and returns the tenants' credit function for segment s. If s is outdated, it
// returns the credit function that is already installed.
func (p *TenantRate) follow(g *Group, s *segment) *tenantLine {
	for {
		old := p.line.Load()
		if old.seg == s || s.t0 < old.seg.t0 && g.seg.Load() != s {
			return old
		}
		from := old.pointAt(min(s.t0, old.seg.until) - old.seg.t0)
		// The rates may have changed several times since the last request, and the rates in between
		// are unknown. Credit that gap at the lowest possible rate.
		if gap := s.t0 - old.seg.until; gap > 0 {
			lowest := p.lineAt(0, from)
			from = lowest.pointAt(gap)
		}
		class := s.lines[1+p.class].rate
		fresh := p.newLine(s, p.lineAt(class, from))
		if class == 0 {
			fresh.cap = max(fresh.cap, old.cap) // the class admits nothing, but tenants keep their stored tokens
		}
		if p.line.CompareAndSwap(old, fresh) {
			return fresh
		}
	}
}

// advanceTenantRates switches percentage-based tenant rates to segment s, which replaces the
// current segment before its end.
func (g *Group) advanceTenantRates(s *segment) {
	for _, p := range g.tenantRates {
		if p != nil && p.cfg.Share > 0 {
			p.follow(g, s)
		}
	}
}

// TimeToEarn returns the time in which a tenant earns amount micro-units, or NoToken if it never
// will.
func (p *TenantRate) TimeToEarn(v View, amount int64) time.Duration {
	if amount <= 0 {
		return 0
	}
	at := max(v.now, v.s.t0)
	amount++ // rounding at a segment's start can lose a fraction of a micro-unit
	for s := v.s; s != nil; s = s.next {
		ln := p.lineAt(s.lines[1+p.class].rate, point{})
		if ln.mult > 0 {
			if d := timeFor(amount, ln.mult); d < s.until-at || s.next == nil {
				return min(time.Duration(satAdd(at-v.now, d)), waitMax)
			}
		}
		amount = max(1, amount-int64(ln.pointAt(s.until-at).credit))
		at = s.until
	}
	return NoToken
}

// TimeAtFixedRate is TimeToEarn without an upper bound. It is 0 for a percentage, whose rate
// may rise at any time.
func (p *TenantRate) TimeAtFixedRate(amount int64) time.Duration {
	if p.cfg.Rate == 0 {
		return 0
	}
	return time.Duration(timeFor(amount, p.line.Load().mult))
}

// Quota describes a tenant's bucket. size is the bucket's size and have is its content, both in
// micro-units. The reported tokens are capped at maximum, in units.
func (p *TenantRate) Quota(v View, size uint64, have, maximum int64) Quota {
	ln := p.lineAt(v.Rate(p.class), point{})
	ln.cap = size
	return ln.quota(have, maximum)
}

// Continues reports whether p has the same settings as old, the per-tenant rate of the previous
// limiter. If so, the tenants' buckets stay valid. Either may be nil.
func (p *TenantRate) Continues(old *TenantRate) bool {
	return p != nil && old != nil && p.shape.burst == old.shape.burst && p.cfg.Rate == old.cfg.Rate && p.cfg.Share == old.cfg.Share
}

func (p *TenantRate) inherit(old *TenantRate) {
	if p.Continues(old) && p.cfg.Share > 0 {
		p.line.Store(old.line.Load())
	}
}
