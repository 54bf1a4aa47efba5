package status

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core"
)

// Units converts a rate for people.
func Units(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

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

func (v *view) budgetStatus(b *core.Budget) api.Budget {
	led := v.ledger.Budgets[b.Index]
	s := api.Budget{
		Name: b.Name, Unit: b.Doc.Unit, Limit: Units(b.Doc.Spec.Budget), BurstSeconds: b.Pace().Burst.Seconds(),
		Mode: modeName(b.Doc.Spec.Mode), Shadow: b.Doc.Shadow, Base: Units(led.Base), Ceiling: Units(led.Ceiling),
		Target: Units(ownCell(b.Total, v.Core.Position(), 0, 1)), Lent: Units(led.Lent), Borrow: Units(led.Borrowed),
		Loans: []api.Loan{}, Idle: v.idle(b), Takeover: v.takeoverStatus(b), ShedTo: Units(b.ShedTo()),
		PeriodSeconds: periodSeconds(b), Refills: b.Refills(),
	}
	if b.LargestCost() > 1 {
		s.LargestCost = b.LargestCost()
	}
	shares := make([]allocator.Rate, b.Classes())
	s.Share = Units(b.Limiter.ShareWithCarved(v.Now, shares))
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
	v.cells(&s, b)
	return s
}

// shares estimates each roster node's share from the rows: its ceiling, plus loans in,
// less loans out. This node's entry is exact.
func (v *view) shares(b *core.Budget) []float64 {
	shares := make([]float64, len(b.Total))
	for _, loan := range v.ledger.Loans {
		if loan.Budget != b.Index {
			continue
		}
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
		if b.ShedTo() > 0 {
			shares[i] = min(shares[i], Units(b.ShedTarget(i)))
		}
	}
	if i := v.Core.Position(); i >= 0 {
		shares[i] = Units(b.Limiter.ShareWithCarved(v.Now, nil))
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
func (v *view) cells(s *api.Budget, b *core.Budget) {
	for _, loan := range v.ledger.Loans {
		if loan.Budget == b.Index {
			s.Loans = append(s.Loans, api.Loan{From: v.Core.NodeName(loan.From), To: v.Core.NodeName(loan.To), Amount: Units(loan.Amount)})
		}
	}
	shares := v.shares(b)
	nodes, classes := len(b.Total), b.Classes()
	figures := make([]float64, 3*nodes*classes) // of all cells in one piece
	column := func() []float64 {
		c := figures[:classes:classes]
		figures = figures[classes:]
		return c
	}
	s.Cells = make([]api.Location, 0, nodes)
	for i, m := range v.Core.Epoch().Roster {
		c := api.Location{Node: v.Core.NodeName(m.ID), Live: b.View.Live[i], Ceiling: Units(b.View.Ceilings[i]), Share: shares[i]}
		if i == v.Core.Position() {
			c.Ceiling = s.Ceiling
		}
		c.Demand, c.Target, c.Refused = column(), column(), column()
		reached := 1.0 // of its target: loans may be on their way, or never come
		if total := Units(b.ShedTarget(i)); c.Share < total {
			reached = c.Share / total
		}
		for k := range classes {
			demand, target := Units(b.View.Demand[k*nodes+i]), Units(b.ShedTargets()[k*nodes+i])
			asked := demand + Units(repeats(&b.View, k, i))
			c.Demand[k], c.Target[k], c.Refused[k] = demand, target, max(0, asked-target*reached)
			admitted := asked - c.Refused[k]
			if i == v.Core.Position() {
				admitted, c.Refused[k] = s.Classes[k].AdmittedRate, s.Classes[k].RefusedRate
			} else if t, ok := v.Core.PeerTraffic(m.ID, b, k); ok && c.Live {
				admitted, c.Refused[k] = Units(t.Admitted), Units(t.Refused)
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

func (v *view) sum(b *core.Budget) api.Sum {
	s := api.Sum{Budget: b.Name, Unit: b.Doc.Unit, Limit: Units(b.Doc.Spec.Budget)}
	for _, share := range v.shares(b) {
		s.Share += share
	}
	for _, demand := range b.View.Demand {
		s.Demand += Units(demand)
	}
	return s
}

// Shares reads the limiters directly, so it works while the loop is stalled.
func Shares(now int64, budgets gate.Budgets) api.Shares {
	s := api.Shares{Time: time.Now(), Budgets: []api.Share{}}
	for _, b := range budgets {
		rates := make([]allocator.Rate, len(b.Classes))
		share := api.Share{Name: b.Name, Total: Units(b.Limiter.ShareWithCarved(now, rates)), Classes: make([]float64, len(rates))}
		for k, r := range rates {
			share.Classes[k] = Units(r)
		}
		s.Budgets = append(s.Budgets, share)
	}
	return s
}
