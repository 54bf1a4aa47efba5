package tenant

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// This file has the fast paths. Each either admits a request exactly as enforce.Ticket would, or
// takes nothing.

// TryAt admits a request of a class that is not fair, in the most common case: p points at the
// tenant's bucket, that bucket has the tokens, and this core has leased tokens of the class. tb may
// be nil.
//
// The function is short and makes almost no calls, so that the processor can already start on the
// cache misses of the caller's next decision. With many tenants, those misses are most of a
// decision's time.
func (tb *Table) TryAt(now, cost int64, key uint64, p *keyed.Place) bool {
	core := bucket.ProcPin()
	bucket.ProcUnpin()
	if tb == nil || tb.fair != nil {
		return false
	}
	own, b := tb.buckets.StripeOf(core, tb.class), tb.bounds.At(p)
	lease, leased := own.CanPay(tb.buckets, now, cost)
	ln, dt := tb.tenantRate.Current(tb.buckets, now)
	credit, size := ln.Credit(dt)
	if !leased || dt < 0 || b == nil || !b.TryTake(key, credit, size, uint64(cost*bucket.Unit)) {
		return false
	}
	if !own.Pay(lease, cost) {
		b.Return(key, uint64(cost*bucket.Unit))
		return false
	}
	return true
}

// Try is like TryAt, but also works if p is out of date or nil, and if this core has no leased
// tokens. The class must not be fair. If p is not nil, Try stores the location of the tenant's
// bucket in it.
func (tb *Table) Try(now, cost int64, key uint64, p *keyed.Place) bool {
	core := bucket.ProcPin()
	bucket.ProcUnpin()
	if !bucket.ValidCost(cost) {
		return false
	}
	var b *keyed.Bucket
	if p != nil {
		b = tb.bounds.At(p)
	} else {
		b = tb.bounds.First(key)
	}
	g, need := tb.buckets, uint64(cost*bucket.Unit)
	own := g.StripeOf(core, tb.class)
	ln, dt := tb.tenantRate.Current(g, now)
	if credit, size := ln.Credit(dt); dt < 0 || b == nil || !b.TryTake(key, credit, size, need) {
		c, out := tb.tenantRate.Terms(g.At(now), cost), keyed.Short
		if c.Need <= c.Cap && own.CachedRefusal(g, now, cost) == cause.None {
			b, out = tb.bounds.Take(key, c)
		}
		if p != nil && tb.bounds.At(p) != b {
			p.Remember(b)
		}
		if out != keyed.Taken {
			return false
		}
	}
	if own.Admit(g, now, cost) {
		return true
	}
	if !g.TryTake(own, now, tb.class, cost) {
		b.Return(key, need)
		return false
	}
	own.CountAdmitted(g, cost, false, false)
	return true
}

// Try is the fast path of a fair class. It admits a request if the bucket is nearly full, and the
// tenant is known, has no limit of its own, and is not ahead of the most-served tenants (the
// front).
//
// With many tenants, the branch predictor cannot guess which of them has an account. So the code
// selects the counters with bit masks instead of a branch, and does all loads before the first
// compare-and-swap.
func (f *Fair) Try(now int64, r *Request) bool {
	core := bucket.ProcPin()
	bucket.ProcUnpin()
	g := f.buckets
	b := f.registry
	v := f.front
	own := g.StripeOf(core, f.class)
	lease, leased := own.CanPay(g, now, r.Cost)
	if !leased && !bucket.ValidCost(r.Cost) { // a cost that the lease covers is valid
		return false
	}
	// Only the slow path merges and limits tenants, tracks clients and flows, and begins a new round.
	if !f.plain || r.Client|uint64(r.Flow) != 0 || now-v.began.Load() >= int64(f.cfg.Burst) {
		return false
	}
	if v.earmark.inForce(now) || !g.NearlyFull(now, f.class, r.Cost) {
		return false
	}
	tag := f.tags.Find(r.Tenant)
	if tag == nil {
		return false
	}
	note := tag.Note()
	was := tag.Value.Load()
	front := v.at.Load()
	index := uint64(note % maxAccounts)
	none := uint64(int64(index-1) >> 63) // all ones if the tenant has no account
	at := index | none&uint64(restEntry(core))
	entries := b.entries.Peek(at / pageEntries)
	if entries == nil {
		return false
	}
	e := &entries[at%pageEntries]
	if (e.key.Load()^r.Tenant)&^none|uint64(b.free.Load())&none|uint64(note>>16^b.version.Load()) != 0 {
		return false
	}
	// Take the slow path if the request may need the finer fairness rules: those among one tenant's
	// keys and addresses, and those for its consecutive requests. Finding out costs a cache miss.
	// Skip the check at rates high enough for per-core token leases, where those rules hardly
	// matter.
	if !leased {
		hasAccount := index != 0
		if g.Deep() || hasAccount && b.account(index).hasSeveralFlows(r) {
			return false
		}
	}
	step, large := min(r.Cost*unitStep, stepMax), min(max(r.Cost, f.largest)*unitStep, stepMax)
	if note&pinnedNote != 0 {
		a := b.account(index)
		w := a.weight.Load()
		if a.limit.Load() != nil || a.tagWeight.Load() != w {
			return false
		}
		step, large = stepOf(r.Cost, Weight(w)), stepOf(max(r.Cost, f.largest), Weight(w))
	}
	maxLag := f.maxLag(front, v.window(front, large), 0)
	lag := min(int64(front-was), maxLag)
	if lag < 0 { // the tenant is ahead of the front
		return false
	}
	if leased {
		if !own.Pay(lease, r.Cost) {
			return false
		}
	} else if !g.TryTake(own, now, f.class, r.Cost) {
		return false
	}
	if !tag.Value.CompareAndSwap(was, front+uint64(step-lag)) {
		advance(&tag.Value, front, maxLag, step)
	}
	if !leased {
		own.CountAdmitted(g, r.Cost, false, false)
	}
	e.requests.Add(1)
	if r.Cost != 1 {
		b.account(index | none&uint64(restOf(core))).extra.Add(r.Cost - 1)
	}
	return true
}

// Fetch prefetches the memory that the fast paths read first. Call it just before reading the
// clock. tb may be nil.
func (tb *Table) Fetch(key uint64) {
	switch {
	case tb == nil:
	case tb.fair != nil:
		tb.fair.tags.Fetch(key)
	default:
		tb.bounds.Fetch(key)
	}
}
