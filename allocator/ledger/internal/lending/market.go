package lending

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Market turns the target rates of one budget into loans of capacity between nodes, changing as few
// of the existing loans as it can (rule "deterministic"). It identifies nodes by roster position.
// The resulting loans are only proposals, which the loan book checks, so they cannot make the
// cluster exceed the budget.
//
// Call Reset, then Join for every live node, Add for every loan between them, then CancelUnneeded
// and Match.
type Market struct {
	live     []bool
	surplus  []allocator.Rate // by node: how far its own capacity (ceiling) exceeds its target rate
	need     []allocator.Rate // by node: how far its target rate exceeds its own capacity
	in, lent []allocator.Rate
	loans    [][]model.Loan // by lender, sorted by borrower
}

// Reset clears all nodes and loans, and sizes the market for n members.
func (m *Market) Reset(n int) {
	m.live = model.Sized(m.live, n)
	m.surplus = model.Sized(m.surplus, n)
	m.need = model.Sized(m.need, n)
	m.in = model.Sized(m.in, n)
	m.lent = model.Sized(m.lent, n)
	for len(m.loans) < n {
		m.loans = append(m.loans, nil)
	}
	for i := range m.loans {
		m.loans[i] = m.loans[i][:0]
	}
}

// Join adds the live node at roster position i.
func (m *Market) Join(i int, ceiling, target allocator.Rate) {
	m.live[i] = true
	m.surplus[i] = max(0, ceiling-target)
	m.need[i] = max(0, target-ceiling)
}

// Live reports whether Join was called for the node at roster position i.
func (m *Market) Live(i int) bool { return m.live[i] }

// Need returns by how much node i's target rate exceeds its own usable capacity (its ceiling).
func (m *Market) Need(i int) allocator.Rate { return m.need[i] }

// Loans returns the loans of lender i, sorted by borrower. Some amounts may be 0.
func (m *Market) Loans(i int) []model.Loan { return m.loans[i] }

// Add records a loan of amount from lender i to borrower j.
func (m *Market) Add(i, j int, amount allocator.Rate) {
	m.in[j] = model.AddSat(m.in[j], amount)
	m.lent[i] = model.AddSat(m.lent[i], amount)
	list := m.loans[i]
	x := len(list)
	for x > 0 && list[x-1].To >= j {
		x--
	}
	if x < len(list) && list[x].To == j {
		list[x].Amount = model.AddSat(list[x].Amount, amount)
		return
	}
	m.loans[i] = slices.Insert(list, x, model.Loan{To: j, Amount: amount})
}

// CancelUnneeded ends the loans that the borrower does not need or the lender cannot spare.
func (m *Market) CancelUnneeded() {
	m.cancelExcess()
	m.recall()
}

// reduce takes amount off the x-th loan of lender i.
func (m *Market) reduce(i, x int, amount allocator.Rate) {
	p := &m.loans[i][x]
	p.Amount -= amount
	m.in[p.To] -= amount
	m.lent[i] -= amount
}

// cancelExcess reduces the loans to borrowers that have borrowed more than they need. It first
// reduces loans from lenders that have lent more than they can spare.
func (m *Market) cancelExcess() {
	for _, onlyOver := range [...]bool{true, false} {
		//mutant:deterministic shuffle
		for i := range m.lent {
			for x := range m.loans[i] {
				p := m.loans[i][x]
				take := min(m.in[p.To]-m.need[p.To], p.Amount)
				if onlyOver {
					take = min(take, m.lent[i]-m.surplus[i])
				}
				if take > 0 {
					m.reduce(i, x, take)
				}
			}
		}
	}
}

// recall ends loans of lenders that need the capacity themselves, the last
// borrower first.
func (m *Market) recall() {
	for i := range m.lent {
		for x := len(m.loans[i]) - 1; x >= 0; x-- {
			if take := min(m.lent[i]-m.surplus[i], m.loans[i][x].Amount); take > 0 {
				m.reduce(i, x, take)
			}
		}
	}
}

// Match creates loans from the nodes with unlent surplus to the nodes with unmet need, pairing both
// in roster order (the north-west corner rule). It stops after the lender at position self, because
// later lenders do not affect this node's loans.
func (m *Market) Match(self int) {
	j := 0
	for i := 0; i <= self; i++ {
		for left := m.surplus[i] - m.lent[i]; left > 0 && j < len(m.need); {
			t := min(left, m.need[j]-m.in[j])
			if t <= 0 {
				j++
				continue
			}
			m.Add(i, j, t)
			left -= t
		}
	}
}
