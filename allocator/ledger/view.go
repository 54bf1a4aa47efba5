package ledger

import (
	"fmt"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// View is one node's view of all members' ceilings and demand for one budget: the input of the
// allocation. [Ledger.View] fills it and reuses its slices.
type View struct {
	// Self is this node's roster position, -1 if it is not a member.
	Self int
	// N is the number of roster positions, K of classes.
	N, K int
	// Live says, by roster position, which nodes have recently exchanged rows with this node in
	// both directions. This node itself is always live.
	Live []bool
	// Ceilings holds the capacity that each member may use or lend, by roster position. It is 0 for
	// nodes that are not live.
	Ceilings []allocator.Rate
	// Demand is class-major, [k*N+i], and 0 for nodes that are not live. Use Live to distinguish
	// "no report" from "reported 0".
	Demand []allocator.Rate
	// Weights by roster position.
	Weights []int64
	// Pressures lists, in roster order, the Pressure (additional load information) of each live
	// node that reports one.
	Pressures []PressureAt
}

// View fills v with the state of budget b at now, including this node's own entry. While the kill
// switch is on (see Freeze), this node neither lends nor borrows, so its entry has ceiling 0 and no
// demand, as in the rows that it publishes.
func (l *Ledger) View(now int64, b int, v *View) {
	bk := l.book(b)
	v.Self = l.chain.Position()
	v.N = len(l.epoch.Roster)
	v.K = len(bk.Demand)
	v.Live = model.Sized(v.Live, v.N)
	v.Ceilings = model.Sized(v.Ceilings, v.N)
	v.Weights = model.Sized(v.Weights, v.N)
	v.Demand = model.Sized(v.Demand, v.K*v.N)
	v.Pressures = v.Pressures[:0]
	for i, m := range l.epoch.Roster {
		v.Weights[i] = m.Weight
		if i == v.Self {
			v.Live[i], v.Ceilings[i] = true, l.lending.Offered(now, bk)
			if !l.books.Frozen() {
				v.noteDemand(i, bk.Demand)
				v.notePressure(i, bk.Pressure)
			}
		} else if v.Live[i] = l.peers.Live(now, int(m.ID)); v.Live[i] {
			r := l.peers.Row(int(m.ID))
			v.noteRow(i, unwrapRow(r), r.Layout.Section(bk))
		}
	}
}

// PeerSection returns the index of budget b in the Sections of [Ledger.PeerRow], or -1 if there is
// none. That row may belong to another epoch, with other budgets.
func (l *Ledger) PeerSection(k NodeID, b int) int {
	r := l.peers.Row(int(k))
	if r == nil {
		return -1
	}
	return r.Layout.Section(l.book(b))
}

// noteRow copies one budget's data into the view from r, the gossip row of the member at position
// i. section is that budget's index in r, or -1 if r has no data for it.
func (v *View) noteRow(i int, r *Row, section int) {
	if section < 0 {
		return
	}
	s := &r.Sections[section]
	v.Ceilings[i] = s.Ceiling
	if len(s.Demand) != v.K {
		return // another epoch may have other classes
	}
	v.noteDemand(i, s.Demand)
	for _, p := range r.Pressures {
		if p.Section == section {
			v.notePressure(i, p)
			return
		}
	}
}

func (v *View) noteDemand(i int, perClass []allocator.Rate) {
	for k, d := range perClass {
		v.Demand[k*v.N+i] = d
	}
}

// notePressure adds the pressure of the node at roster position i. It skips an entry with a
// different number of classes, which may come from another config epoch.
func (v *View) notePressure(i int, p Pressure) {
	if !p.None() && (p.Repeats == nil || len(p.Repeats) == v.K) {
		v.Pressures = append(v.Pressures, PressureAt{i, p})
	}
}

// SetDemand sets this node's demand for budget b by class, rounded up to [DemandGrain]. View and
// the rows, and therefore every node's allocation, use this value. Negative demand counts as 0. It
// panics if the number of classes differs from the budget's.
func (l *Ledger) SetDemand(b int, perClass []allocator.Rate) {
	bk := l.book(b)
	if len(perClass) != len(bk.Demand) {
		panic(fmt.Sprintf("ledger: demand of %d classes for budget %s of %d", len(perClass), bk.Name(), len(bk.Demand)))
	}
	left := MaxRate
	for k, d := range perClass {
		d = min(max(d, 0), left-left%DemandGrain)
		d = (d + DemandGrain - 1) / DemandGrain * DemandGrain
		bk.Demand[k] = d
		left -= d
	}
}
