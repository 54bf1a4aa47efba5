package share

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/core/pace"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// shed is a second allocation of a budget, for the lower rate that an overloaded origin can serve.
// A node enforces the smaller of its two allocations, so the second can never cause the limit to be
// exceeded. Loans continue to follow the first allocation, so the full limit is available as soon
// as the origin recovers.
//
// The lower rate covers the classes' reservations in order of priority: a class loses none of its
// reservation while a lower class has some left. The usual allocation rules then apply.
type shed struct {
	steered     allocator.Rate // the rate that the steered backends can serve, or 0
	adapted     allocator.Rate // the rate that package adapt has estimated, or 0
	pausedUntil int64          // end of a pause that the origin requested; 0 if there is none

	restoresTokens bool // see sharedbucket.Config

	// alloc divides the lowered rate among the nodes and classes. It is nil unless the budget is
	// lowered.
	alloc                    *allocator.Allocator
	to                       allocator.Rate
	ceilings, demand, target []allocator.Rate
}

// Shed lowers the cluster-wide rate of a budget to the rate that the steered backends can serve. A
// rate of 0 restores the limit.
func (b *Budget) Shed(to allocator.Rate) {
	if to >= b.Doc.Spec.Budget {
		to = 0
	}
	if max(to-b.shed.steered, b.shed.steered-to) > to/100 {
		b.shed.steered = to
		b.invalidate()
	}
}

// SetFactor multiplies the shares of a budget by factor, in parts per million. If pausedUntil is not 0,
// the budget admits nothing. If backend steering also lowers the budget, the lower of the two rates
// applies. b may be a budget from [Builder.Draft] that is not in force yet.
func (b *Budget) SetFactor(factor, pausedUntil int64) {
	var to allocator.Rate
	if factor < allocator.Whole {
		to = max(1, scale(b.Doc.Spec.Budget, allocator.Rate(factor), allocator.Rate(allocator.Whole)))
	}
	if sh := &b.shed; to != sh.adapted || pausedUntil != sh.pausedUntil {
		sh.adapted = to
		sh.pausedUntil = pausedUntil
		b.invalidate()
	}
}

// RestoreTokens sets whether the end of a lowered rate also returns the stored tokens that it has cost.
func (b *Budget) RestoreTokens(restore bool) { b.shed.restoresTokens = restore }

// wanted returns the rate to which the budget should be lowered: the smaller of those set by Shed
// and by SetFactor, or 0 if neither is set.
func (sh *shed) wanted() allocator.Rate {
	if sh.steered == 0 || sh.adapted == 0 {
		return max(sh.steered, sh.adapted)
	}
	return min(sh.steered, sh.adapted)
}

func scale(r, part, whole allocator.Rate) allocator.Rate {
	return allocator.Rate(wide.MulDiv(int64(r), int64(part), int64(whole), int64(r)))
}

// lowerSpec returns the budget's specification with its limit lowered to the given rate, for an
// overloaded origin. It drops the classes' limits on lending and borrowing. The allocation of the
// full limit has already applied those, and each demand is capped at that allocation's result.
func lowerSpec(spec allocator.Spec, to allocator.Rate) allocator.Spec {
	spec.Budget = to
	spec.Classes = slices.Clone(spec.Classes)
	spec.Floors = slices.Clone(spec.Floors)
	for k := range spec.Classes {
		c := &spec.Classes[k]
		kept := min(c.Reservation, to)
		if k < len(spec.Floors) && kept < c.Reservation {
			spec.Floors[k] = slices.Clone(spec.Floors[k])
			for i, floor := range spec.Floors[k] {
				spec.Floors[k][i] = scale(floor, kept, c.Reservation)
			}
		}
		c.Reservation = kept
		c.Lend = allocator.Whole
		c.Borrow = allocator.Unlimited
		to = to - kept
	}
	return spec
}

// allocateShed divides the lowered rate of a budget whose origin is overloaded. Call it after
// b.Target has been computed for the full limit.
func (b *Budget) allocateShed(ceilings []allocator.Rate, view *ledger.View, repeats []allocator.Rate) {
	sh := &b.shed
	if to := sh.wanted(); to != sh.to {
		sh.to, sh.alloc = to, nil
		if to > 0 {
			sh.alloc, _ = allocator.New(lowerSpec(b.Spec, to)) // cannot fail, since the budget's own specification is valid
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
	// These calls cannot fail, because the allocator for the full limit has accepted slices of the
	// same lengths with larger values.
	_ = sh.alloc.SetCredits(b.Credits)
	_ = sh.alloc.SetCeilings(sh.ceilings)
	_ = sh.alloc.Allocate(sh.target, sh.demand)
	if len(view.Pressures) > 0 {
		sh.alloc.ShareSpare(sh.target, sh.demand, repeats)
	}
}

// shedTurn gives the entire lowered rate of an overloaded origin to one node. It applies to a limit
// so low that the nodes take turns to use it (turns.go).
func (b *Budget) shedTurn() {
	if b.shed.alloc != nil && b.Pace().Kind == pace.Pooled {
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

// Lowered scales a rate by the fraction of the limit that the origin can currently serve. It
// returns 0 during a pause.
func (b *Budget) Lowered(r allocator.Rate) allocator.Rate {
	if b.Paused() {
		return 0
	}
	return b.scaledDown(r)
}

// ShedTo returns the rate that steering or adapt has lowered the budget to, or 0 if it is not
// lowered.
func (b *Budget) ShedTo() allocator.Rate {
	if b.shed.alloc == nil {
		return 0
	}
	return b.shed.to
}

// Paused reports whether the node admits nothing because the origin has requested a pause.
func (b *Budget) Paused() bool { return b.shed.pausedUntil != 0 }

// ShedTargets returns the targets for the lowered rate if the budget's origin is overloaded, and
// otherwise Target.
func (b *Budget) ShedTargets() []allocator.Rate {
	if b.shed.alloc == nil {
		return b.Target
	}
	return b.shed.target
}

// ShedTarget returns the sum of ShedTargets over all classes of one node, or 0 while the origin has
// requested a pause.
func (b *Budget) ShedTarget(pos int) (total allocator.Rate) {
	if b.Paused() {
		return 0
	}
	for k := range b.Classes() {
		total += b.ShedTargets()[k*len(b.Total)+pos]
	}
	return total
}

// Split divides the rate share among the classes of the node at roster position pos, according to
// ShedTargets.
func (b *Budget) Split(dst []allocator.Rate, share allocator.Rate, pos int) {
	b.shedAlloc().Split(dst, share, pos, b.ShedTargets())
}

func (b *Budget) shedAlloc() *allocator.Allocator {
	if b.shed.alloc == nil {
		return b.Alloc
	}
	return b.shed.alloc
}

// lowerPlan lowers the limiter's schedule in b.plan to the node's part of the rate that an
// overloaded origin can serve.
func (b *Budget) lowerPlan(now int64, pos int) {
	sh := &b.shed
	if sh.alloc == nil && !b.Paused() {
		return
	}
	// Quotas that are delegated to proxies cannot be revoked. They shrink to the lower target when
	// they are renewed.
	maxRate, delegated := b.ShedTarget(pos), b.Limiter.Schedule().Pin(now)
	for i := range b.plan {
		step := &b.plan[i]
		if b.Total[pos] == 0 { // with the kill switch on, a node has a share but no target
			maxRate = b.Lowered(step.Total)
		}
		step.Total = min(step.Total, max(maxRate, delegated))
		if b.sharesTokens() && !b.shedAlloc().Repaid() {
			b.shedAlloc().SplitRevocable(step.Classes, step.Total, pos, b.ShedTargets())
		} else {
			b.Split(step.Classes, step.Total, pos)
		}
	}
}

// lowering returns what the node gives up, according to b.steps and the schedule in force. It allows for the
// watchdog, which may enforce the scaled share in place of that schedule. base is the rate that determines the
// node's capacity at the full limit.
func (b *Budget) lowering(base allocator.Rate) sharedbucket.Lowering {
	if b.shed.alloc == nil || len(b.steps) == 0 || len(b.applied) == 0 {
		return sharedbucket.Lowering{}
	}
	allowed, enforced := b.steps[0].Rate, b.applied[0]
	return sharedbucket.Lowering{
		Unearned:     int64(max(allowed-max(enforced.Total, b.scaledDown(allowed)), 0)),
		Until:        min(b.steps[0].Until, enforced.Until),
		CapacityRate: int64(base - b.scaledDown(base)),
	}
}

// sharesTokens reports whether every class may use the unused tokens of every other class.
func (b *Budget) sharesTokens() bool {
	return b.Doc.Revocable && !slices.Contains(b.shape.Lends, false) && !slices.Contains(b.shape.Borrows, false)
}
