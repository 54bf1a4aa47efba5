package status

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/usage"
)

// Units converts a fixed-point rate to units per second.
func Units(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

// ownCell returns this node's entry in a table indexed by class and roster position, or 0 if the
// node is not in the roster.
func ownCell(table []allocator.Rate, position, class, nodes int) allocator.Rate {
	if position < 0 {
		return 0
	}
	return table[class*nodes+position]
}

func (v *view) budgetStatus(b *core.Budget, withCells bool) api.Budget {
	led := v.ledger.Budgets[b.Index]
	s := api.Budget{
		Name: b.Name, Unit: b.Doc.Unit, Limit: Units(b.Doc.Spec.Budget), BurstSeconds: b.Pace().Saved().Seconds(),
		Mode: epoch.ModeName(b.Spec.Mode), Shadow: b.Doc.Shadow, Base: Units(led.Base), Ceiling: Units(led.Ceiling),
		Target: Units(ownCell(b.Total, v.Core.Position(), 0, 1)), Lent: Units(led.Lent), Borrow: Units(led.Borrowed),
		SumShare: Units(v.enforced(b)), Idle: v.idle(b), Takeover: v.takeoverStatus(b), ShedTo: Units(b.ShedTo()),
		PeriodSeconds: v.periods.Seconds(v.File, b), Refills: b.FollowsLevel(), Blocked: b.Doc.Blocks(), Adapt: v.adaptStatus(b),
	}
	if t := b.Doc.Tenant; t != nil && v.Config.Usage.Names {
		s.Title = t.Budget + "/" + usage.Printable(t.Name)
	}
	if b.LargestCost() > 1 {
		s.LargestCost = b.LargestCost()
	}
	shares := make([]allocator.Rate, b.Classes())
	s.Share = Units(b.Limiter.Schedule().ShareWithDelegated(v.Now, shares))
	counts := make([]enforce.Counts, b.Classes())
	b.Limiter.Counts(counts)
	nodes := len(b.Total)
	for k, c := range b.Doc.Spec.Classes {
		demand, target := b.Demand[k], ownCell(b.Target, v.Core.Position(), k, nodes)
		s.Classes = append(s.Classes, api.Class{
			Name: c.Name, Reservation: Units(c.Reservation), Demand: Units(demand), Target: Units(target), Share: Units(shares[k]),
			Offered: uint64(counts[k].Offered), Admitted: uint64(counts[k].Admitted), Refused: uint64(counts[k].Refused),
			Borrowed: uint64(counts[k].Borrowed), RefusedRate: Units(b.Refused(v.Now, k, counts)), AdmittedRate: Units(b.Admitted(v.Now, k, counts)),
		})
	}
	v.cells(&s, b, counts, withCells)
	return s
}

// loansOf returns a budget's loans (capacity leases), as reported in the nodes' gossip rows.
func (v *view) loansOf(b *core.Budget) []ledger.LoanStatus {
	if v.loans == nil {
		v.loans = make([][]ledger.LoanStatus, len(v.ledger.Budgets))
		for _, loan := range v.ledger.Loans {
			v.loans[loan.Budget] = append(v.loans[loan.Budget], loan)
		}
	}
	return v.loans[b.Index]
}

// shares estimates the share of each roster node from its latest gossip row: its ceiling (the
// capacity that it owns), plus borrowed capacity, minus lent capacity. This node's entry is exact.
// The estimates differ in age, so their sum could count capacity twice; use [view.enforced] for the
// total.
func (v *view) shares(b *core.Budget, unlowered []int) []float64 {
	shares := make([]float64, len(b.Total))
	for _, loan := range v.loansOf(b) {
		amount := Units(loan.Amount)
		if i := v.Core.Epoch().Position(loan.From); i >= 0 {
			shares[i] -= amount
		}
		if i := v.Core.Epoch().Position(loan.To); i >= 0 {
			shares[i] += amount
		}
	}
	for i := range shares {
		shares[i] = max(0, shares[i]+Units(b.View.Ceilings[i]))
		if (b.ShedTo() > 0 || b.Paused()) && !slices.Contains(unlowered, i) {
			shares[i] = min(shares[i], Units(b.ShedTarget(i)))
		}
	}
	if i := v.Core.Position(); i >= 0 {
		shares[i] = Units(b.Limiter.Schedule().ShareWithDelegated(v.Now, nil))
	}
	return shares
}

// repeats returns the rate of early retries (refused requests that are resent too soon) for a class
// at a node. The node's reported demand does not include these retries.
func repeats(v *ledger.View, class, position int) allocator.Rate {
	for _, p := range v.Pressures {
		if p.Position == position && p.Repeats != nil {
			return p.Repeats[class]
		}
	}
	return 0
}

// offered returns what arrives for class k at roster position i. counts is a reading of this node's limiter.
func (v *view) offered(b *core.Budget, i, k int, counts []enforce.Counts) float64 {
	if i == v.Core.Position() {
		return Units(b.Admitted(v.Now, k, counts) + b.Refused(v.Now, k, counts))
	}
	if t, ok := v.Core.PeerTraffic(v.Core.Epoch().Roster[i].ID, b, k); ok && b.View.Live[i] {
		return Units(t.Admitted + t.Refused)
	}
	return Units(b.View.Demand[k*len(b.Total)+i] + repeats(&b.View, k, i))
}

// cells adds the traffic of all roster nodes to the totals in s, from their latest gossip rows. If
// keep is set, it also stores each node's own figures, and the loans, in s.
func (v *view) cells(s *api.Budget, b *core.Budget, counts []enforce.Counts, keep bool) {
	unlowered := slices.Concat(v.nonAdaptingPeers(b))
	shares := v.shares(b, unlowered)
	nodes, classes := len(b.Total), b.Classes()
	kept := 1
	if keep {
		kept = nodes
		s.Cells = make([]api.Location, 0, nodes)
		s.Loans = []api.Loan{}
		for _, loan := range v.loansOf(b) {
			s.Loans = append(s.Loans, api.Loan{From: v.Core.NodeName(loan.From), To: v.Core.NodeName(loan.To), Amount: Units(loan.Amount)})
		}
	}
	figures := make([]float64, 4*kept*classes) // one allocation for the figures of all cells
	for i, m := range v.Core.Epoch().Roster {
		c := api.Location{Node: v.Core.NodeName(m.ID), Live: b.View.Live[i], Ceiling: Units(b.View.Ceilings[i]), Share: shares[i]}
		if i == v.Core.Position() {
			c.Ceiling = s.Ceiling
		}
		own := figures[i%kept*4*classes:]
		c.Demand = own[:classes:classes]
		c.Target = own[classes : 2*classes : 2*classes]
		c.Refused = own[2*classes : 3*classes : 3*classes]
		c.Offered = own[3*classes : 4*classes : 4*classes]
		targets, total := b.ShedTargets(), Units(b.ShedTarget(i))
		if slices.Contains(unlowered, i) {
			targets, total = b.Target, Units(b.Total[i])
		}
		reached := 1.0 // the node's actual share as a fraction of its target; below 1 while it waits for loans
		if c.Share < total {
			reached = c.Share / total
		}
		for k := range classes {
			demand, target := Units(b.View.Demand[k*nodes+i]), Units(targets[k*nodes+i])
			asked := demand + Units(repeats(&b.View, k, i))
			c.Demand[k] = demand
			c.Target[k] = target
			c.Refused[k] = max(0, asked-target*reached)
			if i == v.Core.Position() {
				c.Refused[k] = s.Classes[k].RefusedRate
			} else if t, ok := v.Core.PeerTraffic(m.ID, b, k); ok && c.Live {
				c.Refused[k] = Units(t.Refused)
			} else if asked > demand && asked >= 0.99*s.Limit { // gossip rows cap the retry rate at the limit, so the true rate may be higher
				s.RefusesMore = true
			}
			c.Offered[k] = v.offered(b, i, k, counts)
			s.SumOffered += c.Offered[k]
			s.SumAdmitted += max(0, c.Offered[k]-c.Refused[k])
			s.SumRefused += c.Refused[k]
			s.SumDemand += demand
		}
		if keep {
			s.Cells = append(s.Cells, c)
		}
	}
}

// Shares returns the rates that this node enforces. It reads the limiters directly, so it works
// while the decision loop is stalled.
func Shares(now int64, budgets gate.Budgets) api.Shares {
	s := api.Shares{Time: time.Now(), Budgets: []api.Share{}}
	for _, b := range budgets {
		rates := make([]allocator.Rate, len(b.Classes))
		share := api.Share{Name: b.Name, Total: Units(b.Limiter.Schedule().ShareWithDelegated(now, rates)), Classes: make([]float64, len(rates))}
		for k, r := range rates {
			share.Classes[k] = Units(r)
		}
		s.Budgets = append(s.Budgets, share)
	}
	return s
}
