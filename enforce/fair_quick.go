package enforce

// quick admits a request in the usual case: a known tenant without a limit, behind the front,
// while tokens are plentiful and the core has a lease. It does what decide would do, or
// nothing. It is for speed only.
//
// Among many tenants, the processor cannot predict which of them has an account. So that
// choice is made by arithmetic, and all loads come before the first compare-and-swap.
func (f *Fair) quick(now int64, r *Request, own *stripe, core int) bool {
	l, b, v := f.owner, f.book, f.front
	lease, leased := own.good(l, now, r.Cost)
	if !leased {
		return false
	}
	tag := f.tags.Find(r.Tenant)
	if s := l.seg.Load(); tag == nil || !f.plenty(s, max(now-s.t0, 0), uint64(r.Cost*unit)) {
		return false
	}
	note, was, front := tag.Note(), tag.Value.Load(), v.at.Load()
	index := uint64(note % accounts)
	none := uint64(int64(index-1) >> 63) // all ones if the tenant has no account
	a := &b.accounts[index|none&uint64(restOf(core))]
	outdated := (a.key.Load()^r.Tenant)&^none | uint64(b.free.Load())&none | uint64(note>>16^b.edition.Load())
	weight := a.weight.Load()
	if outdated != 0 || a.limit.Load() != nil || a.tagWeight.Load() != weight {
		return false
	}
	step, large := min(r.Cost*unitStep, stepMax), min(max(r.Cost, l.shape.largest)*unitStep, stepMax)
	if w := Weight(weight); w != UnitWeight {
		step, large = stepOf(r.Cost, w), stepOf(max(r.Cost, l.shape.largest), w)
	}
	window := v.window(front, large)
	lag := min(int64(front-was), window)
	if lag < 0 || v.claim.key.Load() != 0 && v.claim.tenant.Load() == r.Tenant || !own.pay(lease, r.Cost) {
		return false
	}
	if !tag.Value.CompareAndSwap(was, front+uint64(step-lag)) {
		advance(&tag.Value, front, window, step)
	}
	own.admitted.Add(r.Cost)
	a.admit(r.Cost)
	return true
}

// Fetch prefetches a tenant's tag. Call it just before reading the clock.
func (f *Fair) Fetch(tenant uint64) { f.tags.Fetch(tenant) }
