package lending

import (
	"math/rand/v2"
	"testing"

	"github.com/subak-io/subak/allocator"
)

const marketNodes = 4

// loanTable has the rates by lender and borrower.
type loanTable [marketNodes][marketNodes]allocator.Rate

func settle(ceilings, targets [marketNodes]allocator.Rate, before loanTable) (after loanTable) {
	var m Market
	m.Reset(marketNodes)
	for i := range marketNodes {
		m.Join(i, ceilings[i], targets[i])
		for j, amount := range before[i] {
			m.Add(i, j, amount)
		}
	}
	m.CancelUnneeded()
	m.Match(marketNodes - 1)
	for i := range marketNodes {
		for _, loan := range m.Loans(i) {
			after[i][loan.To] += loan.Amount
		}
	}
	return after
}

func TestFromAnyLoansTheMarketReachesTheTargetsAndThenChangesNothing(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var ceilings, targets [marketNodes]allocator.Rate
		var loans loanTable
		for range 40 { // so both add up to the same
			ceilings[r.IntN(marketNodes)]++
			targets[r.IntN(marketNodes)]++
			loans[r.IntN(marketNodes)][r.IntN(marketNodes)] += allocator.Rate(r.IntN(2))
		}
		loans = settle(ceilings, targets, loans)
		shares := ceilings
		for i := range loans {
			for j, amount := range loans[i] {
				shares[i] -= amount
				shares[j] += amount
			}
		}
		if again := settle(ceilings, targets, loans); shares != targets || again != loans {
			t.Fatalf("seed %d: the loans %v give %v, want %v; the next loans are %v", seed, loans, shares, targets, again)
		}
	}
}
