package bucket

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/binding"
)

// Written is how the limit of a group was written. The buckets know only this node's share of it.
type Written struct {
	Classes []binding.Limit // the most that each class can get at all nodes together
	// Limit and Most are enforce.Written's: the same as rates, which are not rounded.
	Limit allocator.Rate
	Most  []allocator.Rate
	// Own marks the limit that was written for a tenant, and Blocked one that admits nothing.
	Own, Blocked bool
}

// SetWritten stores w, which must have an entry for each class and not change afterwards.
func (g *Group) SetWritten(w *Written) { g.written.Store(w) }

// Own reports whether g is the limit that was written for a tenant. g may be nil.
func (g *Group) Own() bool {
	if g == nil {
		return false
	}
	w := g.written.Load()
	return w != nil && w.Own
}

// Blocked reports whether g is the limit of a blocked tenant. g may be nil.
func (g *Group) Blocked() bool { return g.Own() && g.written.Load().Blocked }

// Limit describes a class whose bucket is in the state q.
func (v View) Limit(class int, q Quota) binding.Limit {
	if w := v.g.written.Load(); w != nil {
		return w.Classes[class].With(q.Tokens, q.Full)
	}
	return binding.OfBucket(q.Rate, q.Cap).With(q.Tokens, q.Full)
}

// asWritten returns the limit of the first class, for its unit and window.
func (g *Group) asWritten() binding.Limit {
	if w := g.written.Load(); w != nil {
		return w.Classes[0]
	}
	return binding.Limit{}
}

// Limit describes the bound of a tenant whose bucket is in the state q.
func (p *TenantRate) Limit(v View, q Quota) binding.Limit {
	l, budget := p.written, v.g.asWritten()
	if p.cfg.Share > 0 {
		l = binding.About(q.Rate, budget.Window)
	}
	l.Name, l.Unit = binding.Each, budget.Unit
	return l.With(q.Tokens, q.Full)
}

// Allowance describes the window of the group's allowance that has least left, or else, if
// some lack the cost, the one that makes it wait longest. It is the zero Limit if there is none.
func (v View) Allowance(cost int64) (tightest binding.Limit) {
	if v.g.allowance == nil {
		return tightest
	}
	var longest time.Duration
	for _, w := range v.g.allowance.load() {
		p, until := w.purse(v.now)
		l := p.limit(time.Duration(until - v.now))
		switch wait := p.wait(cost, time.Duration(until-v.now)); {
		case wait > longest:
			l.Reset, l.Renews = wait, l.Exists() && wait == l.Reset
			tightest, longest = l, wait
		case longest == 0:
			tightest.Tighten(l)
		}
	}
	tightest.Unit = v.g.asWritten().Unit
	return tightest
}

// Whole is enforce.Whole: the allowance that a purse is a part of.
type Whole struct {
	Per     string
	Amount  int64
	Length  time.Duration
	Outside int64
	Sure    bool
}

// SetWhole stores w, unless it is there already.
func (p *Purse) SetWhole(w Whole) {
	if was := p.whole.Load(); was == nil || *was != w {
		p.whole.Store(new(w))
	}
}

// limit describes a window that ends after some time. It is the zero Limit before SetWhole. p
// may be nil.
func (p *Purse) limit(ends time.Duration) binding.Limit {
	if p == nil || p.whole.Load() == nil {
		return binding.Limit{}
	}
	w, left := p.whole.Load(), p.Left()
	if !p.final.Load() {
		left += w.Outside
	}
	return binding.Limit{Name: w.Per, Quota: w.Amount, Window: w.Length, Remaining: min(max(left, 0), w.Amount), Reset: ends, Renews: true}
}
