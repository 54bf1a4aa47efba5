package share

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/wide"
)

// shed is a second allocation, of the lower rate that the origin can take. A node enforces the
// smaller of its two results, so the bound does not depend on it. Loans go on as before, and the
// full limit is back as soon as the origin is.
//
// The lower rate is reserved from the highest class down: a class loses nothing of its
// reservation while a lower one has some left. The usual rules then share it.
type shed struct {
	steered     allocator.Rate // what steering's backends take, or 0
	adapted     allocator.Rate // what adapt has found, or 0
	pausedUntil int64          // as the origin has asked; 0 unless the node pauses

	alloc                    *allocator.Allocator // of the rate to; nil unless the budget is shed
	to                       allocator.Rate
	ceilings, demand, target []allocator.Rate
}

// Shed lowers what all nodes together admit of a budget to what steering's backends take. 0
// restores the limit.
func (s *Set) Shed(b *Budget, to allocator.Rate) {
	if to >= b.Doc.Spec.Budget {
		to = 0
	}
	if max(to-b.shed.steered, b.shed.steered-to) > to/100 {
		b.shed.steered, b.due = to, true
		s.Mark(b.Index)
	}
}

// Adapt puts a factor on the shares of a budget, in parts per million, and admits nothing
// unless pausedUntil is 0. If steering sheds the budget too, the lower rate counts. b may be a draft.
func (s *Set) Adapt(b *Budget, factor, pausedUntil int64) {
	var to allocator.Rate
	if factor < allocator.Whole {
		to = max(1, scale(b.Doc.Spec.Budget, allocator.Rate(factor), allocator.Rate(allocator.Whole)))
	}
	if sh := &b.shed; to != sh.adapted || pausedUntil != sh.pausedUntil {
		sh.adapted, sh.pausedUntil, b.due = to, pausedUntil, true
		s.Mark(b.Index)
	}
}

// wanted returns the lower of the two rates, or 0 if there is none.
func (sh *shed) wanted() allocator.Rate {
	if sh.steered == 0 || sh.adapted == 0 {
		return max(sh.steered, sh.adapted)
	}
	return min(sh.steered, sh.adapted)
}

func scale(r, part, whole allocator.Rate) allocator.Rate {
	return allocator.Rate(wide.MulDiv(int64(r), int64(part), int64(whole), int64(r)))
}

// lowerSpec returns the specification of the second allocation. It needs no limits on lending and
// borrowing, because no cell asks it for more than the first has given.
func lowerSpec(spec allocator.Spec, to allocator.Rate) allocator.Spec {
	spec.Budget, spec.Classes, spec.Floors = to, slices.Clone(spec.Classes), slices.Clone(spec.Floors)
	for k := range spec.Classes {
		c := &spec.Classes[k]
		kept := min(c.Reservation, to)
		if k < len(spec.Floors) && kept < c.Reservation {
			spec.Floors[k] = slices.Clone(spec.Floors[k])
			for i, floor := range spec.Floors[k] {
				spec.Floors[k][i] = scale(floor, kept, c.Reservation)
			}
		}
		c.Reservation, c.Lend, c.Borrow, to = kept, allocator.Whole, allocator.Unlimited, to-kept
	}
	return spec
}

// allocateShed follows the first allocation.
func (s *Set) allocateShed(b *Budget, ceilings []allocator.Rate, view *ledger.View) {
	sh := &b.shed
	if to := sh.wanted(); to != sh.to {
		if sh.to, sh.alloc = to, nil; to > 0 {
			sh.alloc, _ = allocator.New(lowerSpec(b.Doc.Spec, to)) // as valid as the budget's own
		}
	}
	if sh.alloc == nil {
		return
	}
	sh.ceilings, sh.demand = sh.ceilings[:0], sh.demand[:0]
	for _, c := range ceilings {
		sh.ceilings = append(sh.ceilings, b.scaledDown(c))
	}
	for cell, demand := range view.Demand {
		sh.demand = append(sh.demand, min(demand, b.Target[cell]))
	}
	sh.target = slices.Grow(sh.target[:0], len(b.Target))[:len(b.Target)]
	// The first allocation has accepted larger numbers of the same shape.
	_ = sh.alloc.SetCredits(b.Credits)
	_ = sh.alloc.SetCeilings(sh.ceilings)
	_ = sh.alloc.Allocate(sh.target, sh.demand)
	if len(view.Pressures) > 0 {
		sh.alloc.ShareSpare(sh.target, sh.demand, s.secondDemand(b, 0))
	}
}

// shedTurn gives the lower rate of a scarce budget to the node whose turn it is.
func (b *Budget) shedTurn() {
	if b.shed.alloc != nil && b.Pace().Pooled {
		for i, target := range b.Target {
			b.shed.target[i] = max(b.scaledDown(target), min(target, keepAlive))
		}
	}
}

func (b *Budget) scaledDown(r allocator.Rate) allocator.Rate {
	if b.shed.alloc == nil {
		return r
	}
	return scale(r, b.shed.to, b.Doc.Spec.Budget)
}

// Lowered returns what is left of a rate of the budget, as the origin is at present.
func (b *Budget) Lowered(r allocator.Rate) allocator.Rate {
	if b.Paused() {
		return 0
	}
	return b.scaledDown(r)
}

// ShedTo returns the rate that the budget is shed to, by steering or by adapt, or 0.
func (b *Budget) ShedTo() allocator.Rate {
	if b.shed.alloc == nil {
		return 0
	}
	return b.shed.to
}

// Paused reports whether the node admits nothing because the origin has asked for that.
func (b *Budget) Paused() bool { return b.shed.pausedUntil != 0 }

// ShedTargets returns the second allocation, or Target if the budget is not shed.
func (b *Budget) ShedTargets() []allocator.Rate {
	if b.shed.alloc == nil {
		return b.Target
	}
	return b.shed.target
}

// ShedTarget returns a node's total of ShedTargets, or 0 in a pause.
func (b *Budget) ShedTarget(pos int) (total allocator.Rate) {
	if b.Paused() {
		return 0
	}
	for k := range b.Classes() {
		total += b.ShedTargets()[k*len(b.Total)+pos]
	}
	return total
}

// Split divides a part of a node's share over the classes, by ShedTargets.
func (b *Budget) Split(dst []allocator.Rate, share allocator.Rate, pos int) {
	b.shedAlloc().Split(dst, share, pos, b.ShedTargets())
}

func (b *Budget) shedAlloc() *allocator.Allocator {
	if b.shed.alloc == nil {
		return b.Alloc
	}
	return b.shed.alloc
}

// lowerPlan applies the second allocation to b.plan.
func (s *Set) lowerPlan(now int64, b *Budget) {
	sh, pos := &b.shed, s.node.Pos
	if sh.alloc == nil && !b.Paused() {
		return
	}
	// Quotas cannot be taken back. They are renewed within the lower target.
	maxRate, carved := b.ShedTarget(pos), b.Limiter.Pin(now)
	for i := range b.plan {
		step := &b.plan[i]
		if b.Total[pos] == 0 { // a frozen node has a share without a target
			maxRate = b.Lowered(step.Total)
		}
		step.Total = min(step.Total, max(maxRate, carved))
		if b.sharesTokens() && !b.shedAlloc().Repaid() {
			b.shedAlloc().SplitRevocable(step.Classes, step.Total, pos, b.ShedTargets())
		} else {
			b.Split(step.Classes, step.Total, pos)
		}
	}
}

// sharesTokens reports whether every class can use the tokens that any other leaves.
func (b *Budget) sharesTokens() bool {
	return b.Doc.Revocable && !slices.Contains(b.shape.Lends, false) && !slices.Contains(b.shape.Borrows, false)
}
