package enforce

import "github.com/subak-io/subak/enforce/keyed"

// Request is one piece of work as a door sees it.
type Request struct {
	Class int
	Cost  int64 // units, 1..MaxCost
	// Tenant is the hash of the tenant's name, or 0 for none.
	Tenant uint64
	// Client is a hash that identifies repeats of this request, or 0 for none.
	Client uint64
	// Name is the tenant's name, by which a fair class finds its weight and reports its use.
	// The limiter keeps no reference to it.
	Name string
	// Flow is the request's key, address and priority inside its tenant, for a fair class.
	Flow Flow
}

// DecideRequest is DecideClient for a request that may have a tenant: tenant,
// class and budget are charged, or none of them.
func (l *Limiter) DecideRequest(now int64, r Request) Verdict { return l.DecideAt(now, r, nil) }

// Place caches the location of a tenant's bucket. It is only a hint: with another tenant,
// class or limiter, the bucket is looked up as usual. It keeps the last table that it
// pointed into from being collected. The zero value is ready, and safe for concurrent use.
type Place keyed.Place

// Fetch prefetches the tenant's bucket. Call it just before reading the clock.
func (p *Place) Fetch() { (*keyed.Place)(p).Fetch() }

// Fetch prefetches the bucket of a request's tenant, if it has one. Call it just before reading
// the clock.
func (l *Limiter) Fetch(r *Request) {
	if t := l.tenantsOf(r); t != nil {
		t.table.Fetch(r.Tenant)
	}
}

// DecideAt is DecideRequest for the tenant of p, and faster. p may be nil.
//
// It does its loads before the first compare-and-swap, so that their cache misses overlap.
// With many tenants, those misses are most of a decision's time.
func (l *Limiter) DecideAt(now int64, r Request, p *Place) Verdict {
	if f := l.fairOf(&r); f != nil {
		return f.Decide(now, &r)
	}
	t := l.tenantsOf(&r)
	if t == nil {
		return l.DecideClient(now, r.Class, r.Cost, r.Client)
	}
	core := procPin()
	procUnpin()
	own := l.stripeOf(core, r.Class)
	lease, leased := own.good(l, now, r.Cost)
	c, fits := t.terms(l.at(now), now, r.Cost)
	if !fits {
		return l.refuseTenant(now, r, CostOverBurst)
	}
	var b *keyed.Bucket
	if p != nil {
		b = t.table.At((*keyed.Place)(p))
	} else {
		b = t.table.First(r.Tenant)
	}
	out := b.Take(r.Tenant, c)
	if out == keyed.Gone {
		b, out = t.find(&r, c, p)
	}
	if out == keyed.Short {
		return l.refuseTenant(now, r, TenantEmpty)
	}
	if leased && r.Client == 0 && own.pay(lease, r.Cost) {
		own.admitted.Add(r.Cost)
		return Verdict{true, Admitted, int8(r.Class)}
	}
	return l.decidePaid(now, r, own, b, c.Need)
}

// TryAt admits a request in the usual case of DecideAt: p is up to date, the tenant has the
// tokens, and this core has a lease. False is not a refusal: call DecideAt next.
//
// It is short and calls next to nothing, so that the processor can start on the cache misses
// of the caller's next decision.
func (l *Limiter) TryAt(now int64, class int, cost int64, tenant uint64, p *Place) bool {
	core := procPin()
	procUnpin()
	if uint(class) >= uint(len(l.tenants)) {
		return false
	}
	t, own := l.tenants[class], l.stripeOf(core, class)
	lease, leased := own.good(l, now, cost)
	if !leased || t == nil || t.fair {
		return false
	}
	ln, b := t.line.Load(), t.table.At((*keyed.Place)(p))
	if ln.seg != nil {
		if ln.seg != l.seg.Load() {
			return false
		}
		now -= ln.seg.t0
	}
	need := uint64(cost * unit)
	if b == nil || now < 0 || !b.TryTake(tenant, ln.at(now), ln.cap, need) {
		return false
	}
	if !own.pay(lease, cost) {
		b.Return(tenant, need)
		return false
	}
	own.admitted.Add(cost)
	return true
}

// decidePaid charges class and budget after the tenant's bucket b has paid.
func (l *Limiter) decidePaid(now int64, r Request, own *stripe, b *keyed.Bucket, paid uint64) Verdict {
	m := l.markOf(now, &r)
	v := l.judgeMarked(own, now, &r, m)
	if v.Reason == Admitted {
		own.countAdmitted(now, &r, v, m)
		return v
	}
	b.Return(r.Tenant, paid)
	if l.isDemand(now, &r, v) {
		l.countRefused(own, now, &r, m, -1)
	}
	return v
}

func (l *Limiter) refuseTenant(now int64, r Request, why Reason) Verdict {
	v := l.refuse(why)
	l.count(now, r, v, -1)
	return v
}

// RefundRequest is Refund for a request decided by DecideRequest: its tenant gets
// its tokens back too.
func (l *Limiter) RefundRequest(v Verdict, r Request) {
	RefundAll([]Charge{{Limiter: l, Request: r}}, []Verdict{v})
}

// Handle is one tenant of one class, looked up once: its decisions are faster.
// Safe for concurrent use. It is small, so that many fit into a cache.
type Handle struct {
	l      *Limiter
	tenant uint64
	class  int32
	place  Place
}

// Hold returns a handle on a tenant of class k. It does not keep the tenant's
// bucket from being forgotten. It ends with the limiter: after Succeed everything
// is refused, and the successor must be asked.
func (l *Limiter) Hold(class int, tenant uint64) *Handle {
	if uint(class) >= uint(l.classes) {
		class = -1
	}
	return &Handle{l: l, tenant: tenant, class: int32(class)}
}

// Decide is DecideRequest for the handle's tenant.
func (h *Handle) Decide(now int64, cost int64) Verdict {
	return h.l.DecideAt(now, Request{Class: int(h.class), Cost: cost, Tenant: h.tenant}, &h.place)
}
