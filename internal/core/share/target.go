package share

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
)

// Planner computes each budget's target rates, and the loans that move capacity towards them.
type Planner struct {
	node     *local.Node
	set      *Set
	source   Source
	quotas   Quotas
	sizing   *Sizing
	takeover takeover

	viewChanges uint64
	second      []allocator.Rate // buffer for secondDemand
	before      []allocator.Rate // buffer for shareSpare
}

// Settle recomputes the target rates of the budgets whose inputs have changed. It then has the
// ledger lend, recall and release capacity to move towards those targets.
func (p *Planner) Settle(now int64) {
	p.sizing.read(now)
	for n := 0; n < len(p.set.awake); n++ { // noteLive may wake more budgets
		b := p.set.awake[n]
		i := b.Index
		// The first budget is always settled: its view shows whether the live nodes changed.
		if p.node.Ledger.News(i) || i == 0 || p.needsRefresh(now, b) {
			p.set.Mark(i)
		}
		if p.set.isStale(i) {
			p.settleOne(now, b)
		}
		if i == 0 {
			p.set.noteLive(b.View.Live)
		}
	}
}

// needsRefresh reports whether the periodic refresh of all schedules is due, and cannot skip b.
func (p *Planner) needsRefresh(now int64, b *Budget) bool {
	return p.set.aged && !b.atRest(now, p.node.Ledger)
}

func (p *Planner) settleOne(now int64, b *Budget) {
	p.refreshView(now, b)
	if b.due && !p.allocate(b) {
		return
	}
	if p.trade(now, b) > b.negligible(p.node) {
		p.node.Urgent = true
	}
}

// refreshView updates b.View. Usually nothing has changed, and the targets stay valid.
func (p *Planner) refreshView(now int64, b *Budget) {
	b.View, b.previousView = b.previousView, b.View
	p.node.Ledger.View(now, b.Index, &b.View)
	if !sameView(&b.View, &b.previousView) {
		b.due = true
		p.viewChanges++
	}
	p.takeover.findReturning(b)
}

// ViewChanges returns a counter that increases whenever a budget's view changes, for callers that
// cache a result.
func (p *Planner) ViewChanges() uint64 { return p.viewChanges }

func sameView(a, b *ledger.View) bool {
	return a.Self == b.Self && a.N == b.N && a.K == b.K && slices.Equal(a.Live, b.Live) &&
		slices.Equal(a.Ceilings, b.Ceilings) && slices.Equal(a.Demand, b.Demand) && slices.Equal(a.Weights, b.Weights) &&
		slices.EqualFunc(a.Pressures, b.Pressures, func(p, q ledger.PressureAt) bool { return p.Position == q.Position && p.Equal(q.Pressure) })
}

// allocate computes the target of each class at each node from the budget's view of demand. This is
// where a class borrows unused capacity from other classes.
func (p *Planner) allocate(b *Budget) bool {
	view := p.source.View(b)
	ceilings, demand := p.takeover.entitled(b, view), view.Demand
	err := b.Alloc.SetCeilings(ceilings)
	if err == nil {
		err = b.Alloc.Allocate(b.Target, demand)
	}
	if err != nil {
		// The only possible error is an overflowing sum, because each row is validated. The
		// previous targets stay in force.
		p.node.CountDrop("demand-overflow")
		return false
	}
	b.reach, b.RepeatsHold = nil, false
	if len(view.Pressures) > 0 {
		p.shareSpare(b, demand)
	}
	var repeats []allocator.Rate
	if len(view.Pressures) > 0 || len(b.Divisions) > 0 {
		repeats = p.secondDemand(b, 0)
	}
	b.allocateShed(ceilings, view, repeats)
	b.shortage = b.findShortage(view)
	b.divideByTenants(demand, repeats)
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
func (p *Planner) shareSpare(b *Budget, demand []allocator.Rate) {
	if b.Pressure.Tenants != 0 && p.node.Pos >= 0 {
		could := slices.Clone(b.Target)
		b.Alloc.ShareSpare(could, demand, p.secondDemand(b, b.Doc.Spec.Budget))
		b.reach = make([]allocator.Rate, b.Classes())
		for k := range b.reach {
			b.reach[k] = could[k*b.View.N+p.node.Pos]
		}
	}
	p.before = append(p.before[:0], b.Target...)
	b.Alloc.ShareSpare(b.Target, demand, p.secondDemand(b, 0))
	b.RepeatsHold = !slices.Equal(p.before, b.Target)
}

// secondDemand returns the low-priority demand of each class at each node, in a reused buffer. That
// is the demand of repeats (early retries), raised to at least forTenants in a class with a tenant
// that needs more.
func (p *Planner) secondDemand(b *Budget, forTenants allocator.Rate) []allocator.Rate {
	p.second = append(p.second[:0], b.zero...)
	for _, at := range b.View.Pressures {
		for k := range b.Classes() {
			cell := &p.second[k*b.View.N+at.Position]
			if at.Repeats != nil {
				*cell = at.Repeats[k]
			}
			if at.Tenants>>k&1 != 0 {
				*cell = max(*cell, forTenants)
			}
		}
	}
	return p.second
}

func (p *Planner) trade(now int64, b *Budget) allocator.Rate {
	floor, pos := max(p.quotas.Floor(now, b), p.sizing.lendingFloor(now, b)), p.node.Pos
	if pos < 0 {
		return p.source.Trade(now, b)
	}
	target := b.Total[pos]
	b.Total[pos] = max(target, floor)
	moved := p.source.Trade(now, b)
	b.Total[pos] = target
	return moved
}

// negligible returns the largest change in loans that can wait for the next tick: 1 % of the node's
// base share, and at least one unit per tick. Without that minimum, every gossip message about a
// small budget would trigger an immediate message from every peer.
func (b *Budget) negligible(node *local.Node) allocator.Rate {
	if node.Pos < 0 {
		return 0
	}
	return max(node.Base(b.Index)/100, allocator.Unit*allocator.Rate(time.Second)/allocator.Rate(node.Tick))
}

// SetCredits calls [allocator.Allocator.SetCredits] for a budget. It retains credits, which must
// have a rate for each class.
func (b *Budget) SetCredits(credits []allocator.Rate) {
	if !slices.Equal(b.Credits, credits) && b.Alloc.SetCredits(credits) == nil {
		b.Credits = credits
		b.invalidate()
	}
}

// Allocated reports whether the targets reflect all inputs. After a row has arrived, they do so only from the next
// [Planner.Settle] on.
func (b *Budget) Allocated() bool { return !b.due }
