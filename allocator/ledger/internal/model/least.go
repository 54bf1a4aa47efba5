package model

import "github.com/subak-io/subak/allocator"

// Least is a lower bound for the takeover of one budget in several epochs with the same members (rule
// "least-portions"). Limit is the smallest of their limits. Base and Soft have, by roster position, a part of
// Limit that is at most the member's part of the limit in any of the epochs. It is immutable.
type Least struct {
	Budget string           `json:"budget"`
	Limit  allocator.Rate   `json:"limit"`
	Base   []allocator.Rate `json:"base"`
	Soft   []allocator.Rate `json:"soft"`
}

// LeastOf returns the bound for one epoch, which is exact.
func LeastOf(b *Budget) *Least {
	l := &Least{Budget: b.Name, Limit: b.Limit(), Base: b.Base}
	for i := range b.Base {
		l.Soft = append(l.Soft, b.Soft(i))
	}
	return l
}

// With returns the bound for the epochs of both l and o.
func (l *Least) With(o *Least) Least {
	both := Least{Budget: l.Budget, Limit: min(l.Limit, o.Limit)}
	smaller := func(ours, theirs allocator.Rate) allocator.Rate {
		//mutant:least-portions set #2
		return min(Fraction(both.Limit, ours, l.Limit), Fraction(both.Limit, theirs, o.Limit))
	}
	for i := range l.Base {
		both.Base = append(both.Base, smaller(l.Base[i], o.Base[i]))
		both.Soft = append(both.Soft, smaller(l.Soft[i], o.Soft[i]))
	}
	return both
}

// Valid reports whether l can be the bound for a roster of the given size.
func (l *Least) Valid(members int) bool {
	if len(l.Base) != members || len(l.Soft) != members || l.Limit > MaxRate {
		return false
	}
	rest := l.Limit
	for i, base := range l.Base {
		if l.Soft[i] < 0 || l.Soft[i] > base || base > rest {
			return false
		}
		rest -= base
	}
	return true
}
