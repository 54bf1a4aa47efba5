package enforce

// quick admits a request in the usual case: a known tenant without a limit, behind the front,
// while tokens are plentiful and the core has a lease. It charges the tenant as decide would,
// or does nothing. It is for speed only.
//
// Among many tenants, the processor cannot predict which of them has an account. So that
// choice is made by arithmetic, and all loads come before the first compare-and-swap.
func (f *Fair) quick(now int64, r *Request) bool {
	core := procPin()
	procUnpin()
	l, b, v := f.owner, f.book, f.front
	own := l.stripeOf(core, f.class)
	lease, leased := own.good(l, now, r.Cost)
	if !leased || !f.plain || r.Client|uint64(r.Flow) != 0 || now-v.began.Load() >= int64(f.cfg.Burst) {
		return false
	}
	if s := l.seg.Load(); !f.plenty(s, max(now-s.t0, 0), uint64(r.Cost*unit)) {
		return false
	}
	tag := f.tags.Find(r.Tenant)
	if tag == nil {
		return false
	}
	note, was, front := tag.Note(), tag.Value.Load(), v.at.Load()
	index := uint64(note % accounts)
	none := uint64(int64(index-1) >> 63) // all ones if the tenant has no account
	e := &b.entries[index|none&uint64(restEntry(core))]
	if (e.key.Load()^r.Tenant)&^none|uint64(b.free.Load())&none|uint64(note>>16^b.edition.Load()) != 0 {
		return false
	}
	step, large := r.Cost*unitStep, min(max(r.Cost, l.shape.largest)*unitStep, stepMax) // a lease bounds the cost
	if note&pinnedNote != 0 {
		a := &b.accounts[index]
		w := a.weight.Load()
		if a.limit.Load() != nil || a.tagWeight.Load() != w {
			return false
		}
		step, large = stepOf(r.Cost, Weight(w)), stepOf(max(r.Cost, l.shape.largest), Weight(w))
	}
	window := v.window(front, large)
	lag := min(int64(front-was), window)
	if lag < 0 || !own.pay(lease, r.Cost) {
		return false
	}
	if !tag.Value.CompareAndSwap(was, front+uint64(step-lag)) {
		advance(&tag.Value, front, window, step)
	}
	own.admitted.Add(r.Cost)
	e.requests.Add(1)
	if r.Cost != 1 {
		b.accounts[index|none&uint64(restOf(core))].extra.Add(r.Cost - 1)
	}
	return true
}

// Fetch prefetches a tenant's tag. Call it just before reading the clock.
func (f *Fair) Fetch(tenant uint64) { f.tags.Fetch(tenant) }
