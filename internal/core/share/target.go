package share

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// Settle recomputes the target rates of the budgets whose inputs have changed. It then has the
// ledger lend, recall and release capacity to move towards those targets.
func (s *Set) Settle(now int64) {
	s.readSizing(now)
	for n := 0; n < len(s.awake); n++ { // the MarkAll below extends s.awake
		b := s.awake[n]
		i := b.Index
		// The first budget is always settled: its view shows whether the live nodes changed.
		if s.node.Ledger.News(i) || i == 0 || s.aged && !s.atRest(now, b) {
			s.Mark(i)
		}
		if s.isStale(i) {
			s.settleOne(now, b)
		}
		if i == 0 && !slices.Equal(s.live, b.View.Live) {
			s.live = append(s.live[:0], b.View.Live...)
			s.MarkAll()
		}
	}
}

func (s *Set) settleOne(now int64, b *Budget) {
	s.refreshView(now, b)
	if b.due && !s.allocate(b) {
		return
	}
	if s.trade(now, b) > s.negligible(b) {
		s.node.Urgent = true
	}
}

// refreshView updates b.View. Usually nothing has changed, and the targets stay valid.
func (s *Set) refreshView(now int64, b *Budget) {
	b.View, b.previousView = b.previousView, b.View
	s.node.Ledger.View(now, b.Index, &b.View)
	if !sameView(&b.View, &b.previousView) {
		b.due = true
		s.viewChanges++
	}
	s.findReturning(b)
}

// ViewChanges returns a counter that increases whenever a budget's view changes, for callers that
// cache a result.
func (s *Set) ViewChanges() uint64 { return s.viewChanges }

func sameView(a, b *ledger.View) bool {
	return a.Self == b.Self && a.N == b.N && a.K == b.K && slices.Equal(a.Live, b.Live) &&
		slices.Equal(a.Ceilings, b.Ceilings) && slices.Equal(a.Demand, b.Demand) && slices.Equal(a.Weights, b.Weights) &&
		slices.EqualFunc(a.Pressures, b.Pressures, func(p, q ledger.PressureAt) bool { return p.Position == q.Position && p.Equal(q.Pressure) })
}

// allocate computes the target of each class at each node from the budget's view of demand. This is
// where a class borrows unused capacity from other classes.
func (s *Set) allocate(b *Budget) bool {
	view := s.source.View(b)
	ceilings, demand := s.entitled(b, view), view.Demand
	err := b.Alloc.SetCeilings(ceilings)
	if err == nil {
		err = b.Alloc.Allocate(b.Target, demand)
	}
	if err != nil {
		// The only possible error is an overflowing sum, because each row is validated. The
		// previous targets stay in force.
		s.node.CountDrop("demand-overflow")
		return false
	}
	b.reach, b.RepeatsHold = nil, false
	if len(view.Pressures) > 0 {
		s.shareSpare(b, demand)
	}
	s.allocateShed(b, ceilings, view)
	b.shortage = b.findShortage(view)
	s.divideByTenants(b, demand)
	b.poolForTurn()
	b.shedTurn()
	n := len(b.Total)
	b.satisfied = true
	for i := range b.Total {
		b.Total[i] = 0
		for k := range b.Classes() {
			b.Total[i] += b.Target[k*n+i]
		}
		b.satisfied = b.satisfied && b.Total[i] <= b.View.Ceilings[i]
	}
	b.due = false
	return true
}

// shareSpare gives unused capacity to repeats (early retries). For a class with a tenant that needs
// more, it also computes b.reach, the rate that the class could obtain at this node. That raises
// only the tenants' own limits and moves no capacity yet. The extra requests that are then admitted
// count as demand, which raises the node's share.
func (s *Set) shareSpare(b *Budget, demand []allocator.Rate) {
	if b.Pressure.Tenants != 0 && s.node.Pos >= 0 {
		could := slices.Clone(b.Target)
		b.Alloc.ShareSpare(could, demand, s.secondDemand(b, b.Doc.Spec.Budget))
		b.reach = make([]allocator.Rate, b.Classes())
		for k := range b.reach {
			b.reach[k] = could[k*b.View.N+s.node.Pos]
		}
	}
	s.before = append(s.before[:0], b.Target...)
	b.Alloc.ShareSpare(b.Target, demand, s.secondDemand(b, 0))
	b.RepeatsHold = !slices.Equal(s.before, b.Target)
}

// secondDemand returns the low-priority demand of each class at each node, in a reused buffer. That
// is the demand of repeats (early retries), raised to at least forTenants in a class with a tenant
// that needs more.
func (s *Set) secondDemand(b *Budget, forTenants allocator.Rate) []allocator.Rate {
	s.second = append(s.second[:0], b.zero...)
	for _, p := range b.View.Pressures {
		for k := range b.Classes() {
			cell := &s.second[k*b.View.N+p.Position]
			if p.Repeats != nil {
				*cell = p.Repeats[k]
			}
			if p.Tenants>>k&1 != 0 {
				*cell = max(*cell, forTenants)
			}
		}
	}
	return s.second
}

func (s *Set) trade(now int64, b *Budget) allocator.Rate {
	floor, pos := max(s.quotas.Floor(now, b), s.lendingFloor(now, b)), s.node.Pos
	if pos < 0 {
		return s.source.Trade(now, b)
	}
	target := b.Total[pos]
	b.Total[pos] = max(target, floor)
	moved := s.source.Trade(now, b)
	b.Total[pos] = target
	return moved
}

// negligible returns the largest change in loans that can wait for the next tick: 1 % of the node's
// base share, and at least one unit per tick. Without that minimum, every gossip message about a
// small budget would trigger an immediate message from every peer.
func (s *Set) negligible(b *Budget) allocator.Rate {
	if s.node.Pos < 0 {
		return 0
	}
	return max(s.node.Base(b.Index)/100, allocator.Unit*allocator.Rate(time.Second)/allocator.Rate(s.node.Tick))
}

// SetCredits calls [allocator.Allocator.SetCredits] for a budget. It retains credits, which must
// have a rate for each class.
func (s *Set) SetCredits(b *Budget, credits []allocator.Rate) {
	if !slices.Equal(b.Credits, credits) && b.Alloc.SetCredits(credits) == nil {
		b.Credits, b.due = credits, true
		s.Mark(b.Index)
	}
}
