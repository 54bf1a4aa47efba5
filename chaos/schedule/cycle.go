package schedule

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// cycle runs the part of a node's control loop that precedes publishing a gossip row. After the
// ledger's control step, it computes the target shares of each budget and adjusts the node's loans
// to them.
func (w *world) cycle(p *process) {
	now := p.clock.At(w.t)
	w.control(p)
	e := p.l.Epoch()
	digest := uint32(0)
	for b := range p.l.Budgets() {
		u := budgetOf(e, b)
		parts := w.parts[:e.Budgets[b].Classes]
		left := p.demand[u]
		for k := range parts { // each class gets a third of the remaining demand, and the last class gets the rest
			parts[k] = left / 3
			if k == len(parts)-1 {
				parts[k] = left
			}
			left -= parts[k]
		}
		p.l.SetDemand(b, parts)
		v := &w.view
		p.l.View(now, b, v)
		w.target(e, b, v)
		if w.calm {
			digest ^= allocator.Digest(w.targets, v.Demand)
		}
		if _, released := p.l.Settle(now, b, w.targets); released > 0 {
			w.seen.Released++
		}
	}
	p.digest = digest
	p.l.SetDigest(digest)
}

// target computes each node's target share of budget b from the view v.
func (w *world) target(e *ledger.Epoch, b int, v *ledger.View) {
	if w.exactly {
		w.allocate(e, b, v)
		return
	}
	w.targets = sized(w.targets, v.N)
	var total, ceilings allocator.Rate
	live := allocator.Rate(0)
	for i := range v.N {
		d := allocator.Rate(0)
		for k := range v.K {
			d += v.Demand[k*v.N+i]
		}
		w.targets[i] = d
		total += d
		ceilings += v.Ceilings[i]
		if v.Live[i] {
			live++
		}
	}
	if total <= ceilings { // serve all demand, and divide the spare capacity equally
		spare := (ceilings - total) / max(1, live)
		for i := range w.targets {
			if v.Live[i] {
				w.targets[i] += spare
			}
		}
		return
	}
	// Each node gets its demand up to its own base. The remainder is assigned in roster order.
	left := ceilings
	for i := range w.targets {
		left -= min(w.targets[i], v.Ceilings[i])
	}
	for i, d := range w.targets {
		own := min(d, v.Ceilings[i])
		more := min(left, d-own)
		w.targets[i] = own + more
		left -= more
	}
}

type exactKey struct {
	epoch  *ledger.Epoch
	budget int
}

// allocate computes the target shares with the product's allocator.
func (w *world) allocate(e *ledger.Epoch, b int, v *ledger.View) {
	key := exactKey{e, b}
	a := w.exact[key]
	if a == nil {
		var err error
		if a, err = allocator.New(spec(e, b)); err != nil {
			w.fail("allocator", "epoch %v: %v", e.ID, err)
			return
		}
		w.exact[key] = a
	}
	w.targets, w.cells = sized(w.targets, v.N), sized(w.cells, v.N*v.K)
	if err := a.SetCeilings(v.Ceilings); err != nil {
		w.fail("allocator", "ceilings: %v", err)
		return
	}
	if err := a.Allocate(w.cells, v.Demand); err != nil {
		w.fail("allocator", "demand: %v", err)
		return
	}
	for k := range v.K {
		for i := range v.N {
			w.targets[i] += w.cells[k*v.N+i]
		}
	}
}

// spec returns the allocator's specification for budget b of epoch e. The classes alternate between
// allocation rules.
func spec(e *ledger.Epoch, b int) allocator.Spec {
	x := &e.Budgets[b]
	s := allocator.Spec{Budget: sumOf(x.Base), Weights: slices.Repeat([]int64{1}, len(e.Roster)), Classes: make([]allocator.ClassSpec, x.Classes)}
	left := s.Budget
	for k := range s.Classes {
		c := &s.Classes[k]
		*c = allocator.ClassSpec{Name: string(rune('a' + k)), Reservation: left / 2, Lend: allocator.Unlimited, Borrow: allocator.Unlimited, Protect: allocator.Whole, Rule: allocator.Rule(k % 2)}
		if k == x.Classes-1 {
			c.Reservation = left
		}
		left -= c.Reservation
	}
	return s
}

// sized returns s with length n and zero elements, reusing its memory.
func sized(s []allocator.Rate, n int) []allocator.Rate {
	return append(s[:0], make([]allocator.Rate, n)...)
}
