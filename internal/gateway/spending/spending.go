// Package spending keeps the cluster's monthly bill for language models: tokens and money, by team
// and model.
//
// Each process counts its own calls in a separate record, called a part, and a bill is the sum of
// all parts of a month. Package parts stores and replicates the parts, and package pricing supplies
// the prices. call.go and media.go turn a request and its usage into a [Call], store.go records
// calls, and jobs.go the work whose usage is known only later. notes.go tracks what has no price.
// part.go has the encoding, and sum.go adds the parts up.
//
// A [Store] takes the current time as an argument, and is safe for concurrent use. [Store.Add]
// never blocks on the disk.
package spending

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// Placeholder names on a bill. Other stands for the teams or models that exceed the bill's size
// limits, and None for a missing name.
const (
	Other = "(other)"
	None  = "(none)"
)

// Key identifies a line of a bill.
type Key struct{ Team, Model string }

// Line is one team's usage of one model.
type Line struct {
	Key
	// Calls counts all calls. Estimated counts those whose responses did not report their tokens.
	// Unpriced counts those that had no price at all, which add tokens but no cost.
	Calls, Estimated, Unpriced int64
	// Pending counts the estimated calls whose usage may still become known; see [Job].
	Pending int64
	Tokens  pricing.Tokens
	Costs   pricing.Costs
	// EstimatedCost is the part of Costs for which the count or the rate is an estimate.
	EstimatedCost money.Sum
	// Reasons says why calls were unpriced, entirely or in part. Ignored has the price fields of the
	// model that had no effect.
	Reasons, Ignored Notes
}

// Add adds the counts of o.
func (l *Line) Add(o *Line) {
	l.Calls = money.Add(l.Calls, o.Calls)
	l.Estimated = money.Add(l.Estimated, o.Estimated)
	l.Unpriced = money.Add(l.Unpriced, o.Unpriced)
	l.Pending, l.EstimatedCost = money.Add(l.Pending, o.Pending), l.EstimatedCost.Plus(o.EstimatedCost)
	l.Reasons.addAll(o.Reasons)
	l.Ignored.addAll(o.Ignored)
	for k, n := range o.Tokens {
		if n > 0 {
			l.Tokens[k], l.Costs[k] = money.Add(l.Tokens[k], n), l.Costs[k].Plus(o.Costs[k])
		}
	}
}

// subtract undoes Add. l may be nil.
func (l *Line) subtract(o *Line) {
	if l == nil {
		return
	}
	l.Calls = max(l.Calls-o.Calls, 0)
	l.Estimated = max(l.Estimated-o.Estimated, 0)
	l.Unpriced = max(l.Unpriced-o.Unpriced, 0)
	l.EstimatedCost = l.EstimatedCost.Minus(o.EstimatedCost)
	l.Reasons.subtract(o.Reasons)
	l.Ignored.subtract(o.Ignored)
	for k, n := range o.Tokens {
		l.Tokens[k], l.Costs[k] = max(l.Tokens[k]-n, 0), l.Costs[k].Minus(o.Costs[k])
	}
}

// Cost returns the total cost over all kinds.
func (l *Line) Cost() money.Sum { return l.Costs.Total() }

// lineSet accumulates bill lines by team and model.
type lineSet map[Key]*Line

func (s lineSet) add(lines ...*Line) {
	for _, l := range lines {
		if l.Calls == 0 { // the line only reserves a name for a pending job
			continue
		}
		if s[l.Key] == nil {
			s[l.Key] = &Line{Key: l.Key}
		}
		s[l.Key].Add(l)
	}
}

func (s lineSet) sorted() []*Line {
	return slices.SortedFunc(maps.Values(s), func(a, b *Line) int {
		return cmp.Or(cmp.Compare(a.Team, b.Team), cmp.Compare(a.Model, b.Model))
	})
}
