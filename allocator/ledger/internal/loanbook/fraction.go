package loanbook

import (
	"math/bits"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// This file implements rule "own-fraction": a node may use its fraction of a new limit without
// waiting for the other nodes.
//
// Let A be the highest epoch that any node has activated. Every node that can have a base has
// acknowledged A, and so has activated or adopted it. Each book keeps the smallest fraction of the limit
// that its node had in any epoch since the last activation, which is therefore at most its fraction in
// A. Those fractions add up to at most one. So whichever later limits the nodes multiply them by,
// the ceilings add up to at most the largest of those limits and A's.
//
// Only the limit scales in this way. A larger fraction takes capacity from another node, and still
// needs an activation (rule "raise-last").

// Fraction is a node's base divided by the limit. The zero value is 0.
type Fraction struct{ Base, Limit allocator.Rate }

func (f Fraction) of(limit allocator.Rate) allocator.Rate {
	return model.Fraction(limit, f.Base, f.Limit)
}

// Smaller returns the smaller of two fractions. It does not round, so that a limit which falls and
// returns gives exactly the former base.
func Smaller(f, g Fraction) Fraction {
	if f.Base == 0 || g.Base == 0 {
		return Fraction{}
	}
	fHigh, fLow := bits.Mul64(uint64(f.Base), uint64(g.Limit))
	gHigh, gLow := bits.Mul64(uint64(g.Base), uint64(f.Limit))
	if gHigh < fHigh || gHigh == fHigh && gLow < fLow {
		return g
	}
	return f
}

// Fraction returns the smallest fraction of the limit that this node has had in the active epoch and
// in those that it has adopted since.
func (b *Book) Fraction() Fraction { return b.fraction }

// Limit returns the sum of all bases in the current epoch.
func (b *Book) Limit() allocator.Rate { return b.limit }

// CurrentFraction returns this node's fraction of the limit in the current epoch.
func (b *Book) CurrentFraction() Fraction { return Fraction{b.base, b.limit} }

// Scale raises each ceiling to this node's fraction of the current epoch's limit, and reports whether
// any has risen. The ceilings must not be withheld.
func (s *Books) Scale() (raised bool) {
	for _, b := range s.Listed() {
		if scaled := b.fraction.of(b.limit); scaled > b.ceiling {
			b.ceiling = scaled
			b.changed = true
			raised = true
		}
	}
	return raised
}
