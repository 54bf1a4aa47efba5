package bucket

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/binding"
)

// Written is a group's cluster-wide limit as it was configured. The buckets themselves have only
// this node's share of it.
type Written struct {
	Classes []binding.Limit // the cluster-wide maximum of each class
	// Limit and Most are the same limits as unrounded rates; see enforce.Written.
	Limit allocator.Rate
	Most  []allocator.Rate
	// Own marks a limit that was configured explicitly for one tenant. Blocked marks such a limit
	// that admits nothing.
	Own, Blocked bool
}

// renumbered returns a copy of w in which class k continues the class from[k]. A new class may have the whole limit.
func (w *Written) renumbered(from []int) *Written {
	next := *w
	next.Classes, next.Most = nil, nil
	for _, old := range from {
		most := w.Limit
		if old >= 0 && old < len(w.Most) {
			most = w.Most[old]
		}
		next.Classes = append(next.Classes, w.Classes[max(old, 0)])
		next.Most = append(next.Most, most)
	}
	return &next
}

// SetWritten stores w, which must have an entry for each class and not change afterwards.
func (g *Group) SetWritten(w *Written) { g.written.Store(w) }

// Own reports whether g is a limit that was configured explicitly for one tenant. g may be nil.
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

// asWritten returns the configured limit of the first class. Callers use only its unit and window,
// which are the same for all classes.
func (g *Group) asWritten() binding.Limit {
	if w := g.written.Load(); w != nil {
		return w.Classes[0]
	}
	return binding.Limit{}
}

// Limit describes the per-tenant limit for a tenant whose bucket is in the state q.
func (p *TenantRate) Limit(v View, q Quota) binding.Limit {
	l, budget := p.written, v.g.asWritten()
	if p.cfg.Share > 0 {
		l = binding.About(q.Rate, budget.Window)
	}
	l.Name, l.Unit = binding.Each, budget.Unit
	return l.With(q.Tokens, q.Full)
}

// Allowance describes one window of the group's allowance. If some windows cannot cover cost, it
// chooses the one with the longest wait, and otherwise the one with the fewest units left. It
// returns the zero Limit if there is no allowance.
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

// Whole describes the cluster-wide allowance that a purse belongs to, for use in responses to
// clients.
type Whole struct {
	Per    string // day or month
	Amount int64
	Length time.Duration // length of the window
	// Outside is the number of units that no node has spent and that are not in this purse.
	Outside int64
	// Sure means that Outside is an upper bound, because every node has reported its spending.
	Sure bool
}

// SetWhole stores w if it differs from the current value.
func (p *Purse) SetWhole(w Whole) {
	if was := p.whole.Load(); was == nil || *was != w {
		p.whole.Store(new(w))
	}
}

// limit describes an allowance window that ends after the given duration. It returns the zero Limit
// before SetWhole. p may be nil.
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
