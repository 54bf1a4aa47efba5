package node

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core"
)

// units converts a rate for people.
func units(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

func periodSeconds(b *core.Budget) int64 { return int64(b.Pace().Period / time.Second) }

// shownUnit returns a budget's unit for [api.RateWords].
func shownUnit(b *core.Budget) string { return api.InPeriod(b.Doc.Unit, periodSeconds(b)) }

// ownCell is this node's entry of a table by class and roster position; a node
// outside the roster has none.
func ownCell(table []allocator.Rate, position, class, nodes int) allocator.Rate {
	if position < 0 {
		return 0
	}
	return table[class*nodes+position]
}

func modeName(m allocator.Mode) string {
	if m == allocator.Paper {
		return "paper"
	}
	return "pool-first"
}

func (n *Node) budgetStatus(now int64, b *core.Budget, l *ledger.Status) api.Budget {
	led := l.Budgets[b.Index]
	s := api.Budget{
		Name: b.Name, Unit: b.Doc.Unit, Limit: units(b.Doc.Spec.Budget), BurstSeconds: b.Pace().Burst.Seconds(),
		Mode: modeName(b.Doc.Spec.Mode), Shadow: b.Doc.Shadow, Base: units(led.Base), Ceiling: units(led.Ceiling),
		Target: units(ownCell(b.Total, n.core.Position(), 0, 1)), Lent: units(led.Lent), Borrow: units(led.Borrowed),
		Loans: []api.Loan{}, Idle: n.idle(b, l), Takeover: n.takeoverStatus(now, b), ShedTo: units(b.ShedTo()),
		PeriodSeconds: periodSeconds(b), Refills: b.Refills(),
	}
	shares := make([]allocator.Rate, b.Classes())
	s.Share = units(b.Limiter.ShareWithCarved(now, shares))
	counts := make([]enforce.Counts, b.Classes())
	b.Limiter.Counts(counts)
	nodes := len(b.Total)
	for k, c := range b.Doc.Spec.Classes {
		demand, target := b.Demand[k], ownCell(b.Target, n.core.Position(), k, nodes)
		s.Classes = append(s.Classes, api.Class{
			Name: c.Name, Reservation: units(c.Reservation), Demand: units(demand), Target: units(target), Share: units(shares[k]),
			Offered: uint64(counts[k].Offered), Admitted: uint64(counts[k].Admitted), Refused: uint64(counts[k].Refused),
			Borrowed: uint64(counts[k].Borrowed), RefusedRate: units(b.Refused(now, k, counts)), AdmittedRate: units(b.Admitted(now, k, counts)),
		})
	}
	n.cells(now, &s, b, l)
	return s
}

// shares estimates each roster node's share from the rows: its ceiling, plus loans in,
// less loans out. This node's entry is exact.
func (n *Node) shares(now int64, b *core.Budget, l *ledger.Status) []float64 {
	shares := make([]float64, len(b.Total))
	for _, loan := range l.Loans {
		if loan.Budget != b.Index {
			continue
		}
		amount := units(loan.Amount)
		if i := n.core.Epoch().Position(loan.From); i >= 0 {
			shares[i] -= amount
		}
		if i := n.core.Epoch().Position(loan.To); i >= 0 {
			shares[i] += amount
		}
	}
	for i := range shares {
		shares[i] = max(0, shares[i]+units(b.View.Ceilings[i]))
		if b.ShedTo() > 0 {
			shares[i] = min(shares[i], units(b.ShedTarget(i)))
		}
	}
	if i := n.core.Position(); i >= 0 {
		shares[i] = units(b.Limiter.ShareWithCarved(now, nil))
	}
	return shares
}

// repeats is what repeated requests ask of a cell beyond its demand.
func repeats(v *ledger.View, class, position int) allocator.Rate {
	for _, p := range v.Pressures {
		if p.Position == position && p.Repeats != nil {
			return p.Repeats[class]
		}
	}
	return 0
}

// cells fills the columns of every roster node and the loans, by the rows seen.
func (n *Node) cells(now int64, s *api.Budget, b *core.Budget, l *ledger.Status) {
	for _, loan := range l.Loans {
		if loan.Budget == b.Index {
			s.Loans = append(s.Loans, api.Loan{From: n.core.NodeName(loan.From), To: n.core.NodeName(loan.To), Amount: units(loan.Amount)})
		}
	}
	shares := n.shares(now, b, l)
	nodes, classes := len(b.Total), b.Classes()
	figures := make([]float64, 3*nodes*classes) // of all cells in one piece
	column := func() []float64 {
		c := figures[:classes:classes]
		figures = figures[classes:]
		return c
	}
	s.Cells = make([]api.Location, 0, nodes)
	for i, m := range n.core.Epoch().Roster {
		c := api.Location{Node: n.core.NodeName(m.ID), Live: b.View.Live[i], Ceiling: units(b.View.Ceilings[i]), Share: shares[i]}
		if i == n.core.Position() {
			c.Ceiling = s.Ceiling
		}
		c.Demand, c.Target, c.Refused = column(), column(), column()
		reached := 1.0 // of its target: loans may be on their way, or never come
		if total := units(b.ShedTarget(i)); c.Share < total {
			reached = c.Share / total
		}
		for k := range classes {
			demand, target := units(b.View.Demand[k*nodes+i]), units(b.ShedTargets()[k*nodes+i])
			asked := demand + units(repeats(&b.View, k, i))
			c.Demand[k], c.Target[k], c.Refused[k] = demand, target, max(0, asked-target*reached)
			admitted := asked - c.Refused[k]
			if i == n.core.Position() {
				admitted, c.Refused[k] = s.Classes[k].AdmittedRate, s.Classes[k].RefusedRate
			} else if t, ok := n.core.PeerTraffic(m.ID, b, k); ok && c.Live {
				admitted, c.Refused[k] = units(t.Admitted), units(t.Refused)
			} else if asked > demand && asked >= 0.99*s.Limit { // rows carry repeats up to the limit, rounded down
				s.RefusesMore = true
			}
			s.SumAdmitted += admitted
			s.SumRefused += c.Refused[k]
			s.SumDemand += demand
		}
		s.SumShare += c.Share
		s.Cells = append(s.Cells, c)
	}
}
