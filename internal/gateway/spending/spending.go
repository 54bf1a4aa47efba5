// Package spending keeps a cluster's bill for each month: tokens and money, by team and model.
//
// Each process counts its calls in a part of its own, and a bill is the sum of all parts. Package
// parts stores and replicates them.
//
// A [Store] is told the time, and is safe for concurrent use. Add never waits for the disk.
package spending

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/gateway/pricing"
)

// The names of what has no line of its own.
const (
	Other = "(other)"
	None  = "(none)"
)

// Key names a line of a bill.
type Key struct{ Team, Model string }

// Line is what one team has used of one model.
type Line struct {
	Key
	// Of the Calls, some were Guessed, since their answers did not state their tokens. Those that
	// are Unpriced were made without prices, so they have tokens and no money.
	Calls, Estimated, Unpriced int64
	Tokens                     pricing.Tokens
	Costs                      [pricing.Kinds]pricing.Sum
}

// Add adds the counts of o.
func (l *Line) Add(o *Line) {
	l.Calls, l.Estimated, l.Unpriced = pricing.Add(l.Calls, o.Calls), pricing.Add(l.Estimated, o.Estimated), pricing.Add(l.Unpriced, o.Unpriced)
	for k, n := range o.Tokens {
		if n > 0 {
			l.Tokens[k], l.Costs[k] = pricing.Add(l.Tokens[k], n), l.Costs[k].Plus(o.Costs[k])
		}
	}
}

// Cost returns the money for all kinds of tokens.
func (l *Line) Cost() (all pricing.Sum) {
	for _, cost := range l.Costs {
		all = all.Plus(cost)
	}
	return all
}

// lineSet is lines that are being added up.
type lineSet map[Key]*Line

func (s lineSet) add(l *Line) {
	if s[l.Key] == nil {
		s[l.Key] = &Line{Key: l.Key}
	}
	s[l.Key].Add(l)
}

func (s lineSet) sorted() []*Line {
	return slices.SortedFunc(maps.Values(s), func(a, b *Line) int {
		return cmp.Or(cmp.Compare(a.Team, b.Team), cmp.Compare(a.Model, b.Model))
	})
}
