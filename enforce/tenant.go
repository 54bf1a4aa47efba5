package enforce

import (
	"errors"
	"fmt"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/keyed"
)

// A tenant is an API key, customer or client address within a class. Each has a bucket at
// this node, so that it cannot use up the class. Doors identify it by [keyed.Hash].
//
// A tenant's percentage applies to the largest of the class's share, its base and
// [Leeway].Reach. With the share alone, a lone tenant would cap the class's demand, the
// share would follow that demand, and both would shrink to zero.
//
// A request over its tenant's limit takes no tokens from others and is not demand. Requests
// that the class refuses count as demand up to the tenant's limit.

// TenantConfig bounds each tenant of one class at this node. The zero value means
// that the class has no tenants. Of Share and Rate exactly one is set.
type TenantConfig struct {
	// Share is each tenant's part, in parts per million, 1..1,000,000, of the
	// class's rate in force at this node or of Base, whichever is more. So over
	// all nodes a tenant has at most that part of the class and of what nodes
	// lent each other.
	Share int64
	// Base is the rate that the class has at this node when nobody borrows. With 0, Share
	// applies only to the rate in force.
	Base allocator.Rate
	// Rate is each tenant's rate at each node.
	Rate allocator.Rate
	// Burst sizes the bucket: the tenant's rate x Burst, at least two requests of
	// LargestCost. 0 means the limiter's own, and in a fair class at least DeepRequests.
	Burst time.Duration
	// Keys is how many tenants the table is made for. 0 means DefaultKeys. 64 bytes each.
	// Beyond that, idle tenants are evicted and lose their saved tokens.
	Keys int
}

// Bounds of TenantConfig.Keys.
const (
	DefaultKeys = 100_000
	MaxKeys     = 1 << 24
)

func (c TenantConfig) validate() error {
	if c == (TenantConfig{}) {
		return nil
	}
	var errs []error
	if c.Share < 0 || c.Share > 1_000_000 || c.Rate < 0 || c.Rate > MaxRate || (c.Share == 0) == (c.Rate == 0) {
		errs = append(errs, fmt.Errorf("share %d and rate %d: want one of them, within 1..1000000 or 1..%d", c.Share, c.Rate, MaxRate))
	}
	if c.Base < 0 || c.Base > MaxRate {
		errs = append(errs, fmt.Errorf("base %d: want 0..%d", c.Base, MaxRate))
	}
	if c.Burst < 0 {
		errs = append(errs, fmt.Errorf("burst %v: want a positive duration", c.Burst))
	}
	if c.Keys < 0 || c.Keys > MaxKeys {
		errs = append(errs, fmt.Errorf("keys %d: want 1..%d", c.Keys, MaxKeys))
	}
	return errors.Join(errs...)
}

// tenants is the buckets of one class's tenants.
type tenants struct {
	cfg      TenantConfig
	class    int
	fair     bool
	together bool // FairConfig.Together, which bounds requests without a tenant too
	owner    *Limiter
	shape    shape // of a tenant's bucket
	least    int64 // its smallest size, in units
	table    *keyed.Table
	line     atomic.Pointer[tenantLine] // the newest
	reach    atomic.Int64               // Leeway.Reach of the class

	_       [64]byte
	refused atomic.Int64 // units that were refused and are no demand
	_       [56]byte
}

// tenantLine is each tenant's credit from the start of one segment on.
type tenantLine struct {
	seg *segment // nil for a fixed rate, which counts from time 0
	line
	late uint64 // what is granted in lateMax
}

// lateMax is the longest that a caller may be paused between its reading of the
// clock and its decision without finding a tenant's bucket fuller than it is.
// It is also the most of its rate that a tenant can owe.
const lateMax = time.Hour

// newTenants makes the buckets of every class that has tenants; nil if none has.
func newTenants(l *Limiter, cfg LimiterConfig, now int64) []*tenants {
	var out []*tenants
	for k, c := range cfg.Tenants {
		if c == (TenantConfig{}) {
			continue
		}
		if out == nil {
			out = make([]*tenants, cfg.Classes)
		}
		t := &tenants{cfg: c, class: k, owner: l, shape: shape{burst: c.Burst}, least: 2 * l.shape.largest}
		if c.Burst == 0 {
			t.shape.burst = l.shape.burst
		}
		if cfg.Fair != nil && cfg.Fair[k] != nil {
			t.fair, t.together = true, cfg.Fair[k].Together
			if c.Burst == 0 {
				t.least = min(DeepRequests*l.shape.largest, MaxCost) // room to sort the tenant's flows
			}
		}
		if c.Keys == 0 {
			c.Keys = DefaultKeys
		}
		t.table = keyed.New(c.Keys)
		if c.Rate > 0 {
			t.line.Store(newTenantLine(nil, t.at(c.Rate, point{})))
		} else {
			t.line.Store(newTenantLine(&segment{t0: now, until: now}, line{}))
		}
		out[k] = t
	}
	return out
}

func newTenantLine(s *segment, ln line) *tenantLine {
	return &tenantLine{s, ln, min((&line{mult: ln.mult}).pointAt(int64(lateMax)).credit, keyed.MaxCap)}
}

// at returns the line of a rate, that begins with some credit.
func (t *tenants) at(r allocator.Rate, from point) line {
	return line{c0: from.credit, frac: from.frac, mult: slope(r), cap: max(t.shape.capOf(r, t.least), uint64(t.least*unit)), rate: r}
}

// rate returns a tenant's part when the class has some rate.
func (t *tenants) rate(class allocator.Rate) allocator.Rate {
	if t.cfg.Rate > 0 {
		return t.cfg.Rate
	}
	hi, lo := bits.Mul64(uint64(max(class, t.cfg.Base, allocator.Rate(t.reach.Load()))), uint64(t.cfg.Share))
	q, _ := bits.Div64(hi, lo, 1e6)
	return allocator.Rate(q)
}

// terms returns what a request of some cost, 1..MaxCost, is judged by at an
// instant of segment s, and false when no bucket ever holds that much.
func (t *tenants) terms(s *segment, now, cost int64) (c keyed.Terms, fits bool) {
	ln, t0 := t.line.Load(), int64(0)
	if ln.seg != nil {
		if ln.seg != s {
			ln = t.follow(s)
		}
		t0 = ln.seg.t0
	}
	c = keyed.Terms{Credit: ln.at(max(now-t0, 0)), Cap: ln.cap, Late: ln.late, Need: uint64(cost * unit)}
	return c, c.Need <= c.Cap
}

// follow installs and returns the line of segment s. If s is outdated, it returns the
// current line.
func (t *tenants) follow(s *segment) *tenantLine {
	for {
		old := t.line.Load()
		if old.seg == s || s.t0 < old.seg.t0 && t.owner.seg.Load() != s {
			return old
		}
		p := old.pointAt(min(s.t0, old.seg.until) - old.seg.t0)
		// Segments that passed without a request are credited at the lowest possible rate.
		if gap := s.t0 - old.seg.until; gap > 0 {
			p = (&line{c0: p.credit, frac: p.frac, mult: slope(t.rate(0))}).pointAt(gap)
		}
		class := s.lines[1+t.class].rate
		fresh := newTenantLine(s, t.at(t.rate(class), p))
		if class == 0 {
			fresh.cap = max(fresh.cap, old.cap) // nothing gets in; what was saved stays
		}
		if t.line.CompareAndSwap(old, fresh) {
			return fresh
		}
	}
}

// tenantsOf returns the tenants of r's class, or nil if r is invalid or has no tenant
// limit.
func (l *Limiter) tenantsOf(r *Request) *tenants {
	if uint(r.Class) >= uint(len(l.tenants)) || uint64(r.Cost-1) >= MaxCost {
		return nil
	}
	t := l.tenants[r.Class]
	if r.Tenant == 0 && t != nil && !t.together {
		return nil
	}
	return t
}

// find looks up and charges the tenant's bucket, and stores its location in p.
func (t *tenants) find(r *Request, c keyed.Terms, p *Place) (*keyed.Bucket, keyed.Outcome) {
	b, out := t.table.Take(r.Tenant, c)
	if p != nil {
		(*keyed.Place)(p).Remember(b)
	}
	return b, out
}

// wait returns the nanoseconds after now in which a tenant is granted some
// micro-units by the schedule in force, and false when it never is.
func (t *tenants) wait(s *segment, now, micro int64) (int64, bool) {
	at := max(now, s.t0)
	micro++ // rounding at a segment's start can lose a fraction of a micro-unit
	for ; s != nil; s = s.next {
		ln := t.at(t.rate(s.lines[1+t.class].rate), point{})
		if ln.mult > 0 {
			if d := timeFor(micro, ln.mult); d < s.until-at || s.next == nil {
				return satAdd(at-now, d), true
			}
		}
		micro = max(1, micro-int64(ln.pointAt(s.until-at).credit))
		at = s.until
	}
	return 0, false
}

// timeUntil returns when a tenant's bucket contains c.Need, as RetryAfter does.
func (t *tenants) timeUntil(s *segment, now int64, key uint64, c keyed.Terms) time.Duration {
	short := int64(c.Need) - t.table.Level(key, c)
	if short <= 0 {
		return 0
	}
	ns, ok := t.wait(s, now, short)
	if !ok {
		return NoToken
	}
	return time.Duration(min(ns, int64(time.Hour)))
}

// takeTenant charges the tenant's bucket of r, if it has one: Admitted, or why
// not. It counts nothing. What it took is given back by untakeTenant.
func (l *Limiter) takeTenant(now int64, r Request) Reason {
	t := l.tenantsOf(&r)
	if t == nil {
		return Admitted
	}
	c, fits := t.terms(l.at(now), now, r.Cost)
	if !fits {
		return CostOverBurst
	}
	if _, out := t.table.Take(l.TenantOf(&r), c); out == keyed.Short {
		return TenantEmpty
	}
	return Admitted
}

func (l *Limiter) untakeTenant(r Request) {
	if t := l.tenantsOf(&r); t != nil {
		t.table.Return(l.TenantOf(&r), uint64(r.Cost*unit))
	}
}

// peekTenant is takeTenant without the charge.
func (l *Limiter) peekTenant(now int64, r Request) Reason { return l.peekTenantAfter(now, r, 0) }

// peekTenantAfter is peekTenant after an earlier charge of before units, 0..MaxCost.
func (l *Limiter) peekTenantAfter(now int64, r Request, before int64) Reason {
	t := l.tenantsOf(&r)
	if t == nil {
		return Admitted
	}
	c, fits := t.terms(l.at(now), now, r.Cost)
	if !fits {
		return CostOverBurst
	}
	need, earlier := r.Cost*unit, before*unit
	if before > 0 {
		c.Need = uint64(earlier) // what a new tenant's bucket begins with
	}
	if t.table.Level(l.TenantOf(&r), c)-earlier < need {
		return TenantEmpty
	}
	return Admitted
}

// isDemand reports whether a refused request counts as demand of its class. If not, it
// counts the request as over its tenant's limit.
func (l *Limiter) isDemand(now int64, r *Request, v Verdict) bool {
	t := l.tenantsOf(r)
	if t == nil {
		return true
	}
	c, fits := t.terms(l.at(now), now, r.Cost)
	if fits && v.Reason != TenantEmpty && t.table.Ask(l.TenantOf(r), c) {
		return true
	}
	t.refused.Add(r.Cost)
	return false
}

// TenantCounts are cumulative figures of one class's tenants.
type TenantCounts struct {
	Refused int64 // units refused because of the tenant alone
	Evicted int64 // tenants forgotten because the table was full
}

// TenantCounts returns the figures of class k's tenants; zero where it has none.
func (l *Limiter) TenantCounts(class int) TenantCounts {
	var n TenantCounts
	if f := l.Fair(class); f != nil {
		n = TenantCounts{f.book.excess.Load(), f.tags.Evicted()}
	}
	if uint(class) >= uint(len(l.tenants)) || l.tenants[class] == nil {
		return n
	}
	t := l.tenants[class]
	return TenantCounts{n.Refused + t.refused.Load(), max(n.Evicted, t.table.Evicted())}
}

// followTenants moves the tenants to a segment that replaces another before its end.
func (l *Limiter) followTenants(s *segment) {
	for _, t := range l.tenants {
		if t != nil && t.cfg.Share > 0 {
			t.follow(s)
		}
	}
}

// inheritTenants keeps the predecessor's tenant buckets where their limits are unchanged.
func (l *Limiter) inheritTenants(before *Limiter, from []int) {
	for k, t := range l.tenants {
		if t == nil || from[k] < 0 || from[k] >= len(before.tenants) {
			continue
		}
		old := before.tenants[from[k]]
		if old == nil || old.shape.burst != t.shape.burst || (old.cfg.Rate != t.cfg.Rate) || old.cfg.Share != t.cfg.Share || old.cfg.Keys != t.cfg.Keys {
			continue
		}
		t.table = old.table
		if t.cfg.Share > 0 {
			t.line.Store(old.line.Load())
		}
		t.refused.Store(old.refused.Load())
	}
}
