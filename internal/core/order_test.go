package core

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

// The numbers in the failure messages refer to the steps in order.go.

func threeNodes(t *testing.T) (*testNetwork, *testNode) {
	p := newTestNetwork(t, documentWith(3, 2), func(c *Config) { c.Durable = true })
	return p, p.boxes[0]
}

func TestOrderARowCarriesTheDemandOfItsTurn(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	budget := b.core.Budgets()[0]
	for i := 0; i < 10 && budget.Demand[0] == 0; i++ {
		p.now += testTick.Nanoseconds()
		budget.Limiter.Decide(p.now, 0, 5)
		b.core.Turn(p.now, uint64(p.now/1e6), false)
	}
	if b.core.rows.Last().Sections[0].Demand[0] == 0 {
		t.Error("the row has no demand: step 1 must come before step 6")
	}
}

func TestOrderAPostponedEpochIsAcknowledgedInThePassThatAdoptsIt(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	p.ticks(10)
	b.full = true
	plan, err := p.boxes[1].core.Apply(p.now, uint64(p.now/1e6), Change{Document: documentWith(3, 1)()})
	p.ticks(2)
	if err != nil || b.core.Epoch().ID == plan.Epoch {
		t.Fatalf("the epoch was not postponed: %v", err)
	}
	b.full = false
	for i := 0; i < 10 && b.core.Epoch().ID != plan.Epoch; i++ {
		p.ticks(1)
	}
	if row := b.core.rows.Last(); row.Epoch != plan.Epoch || !row.Acked {
		t.Error("the row does not acknowledge the epoch: step 2 must come before step 3")
	}
}

func TestOrderTargetsUseTheCeilingOfTheirPass(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	p.ticks(1) // the quarantine ends
	if b.core.Budgets()[0].Total[0] == 0 {
		t.Error("the target is still 0: step 3 must come before step 4")
	}
}

func TestOrderTheFirstRowAfterAPeersDemandLends(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	p.ticks(3)
	p.jump(1, 1, 2000)
	p.ticks(2)
	if len(b.core.rows.Last().Sections[1].Loans) == 0 {
		t.Error("the row lends nothing: steps 4 and 5 must come before step 6")
	}
}

func TestOrderAFullDiskPreventsALoanButNotTheRow(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	p.ticks(5)
	b.full = true
	p.jump(1, 1, 2000)
	p.ticks(3)
	if failing, silent := b.core.Unsaved(); !failing || silent || len(b.core.rows.Last().Sections[1].Loans) != 0 {
		t.Errorf("failing %v, silent %v: step 5 must come between steps 4 and 6", failing, silent)
	}
}

func TestOrderARowLeavesAfterTheLimitersAreLoweredAndTheStateIsSaved(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	led, lent := b.core.Ledger(), false
	b.sending = func() {
		for i, budget := range b.core.Budgets() {
			lent = lent || led.Lent(p.now, i, 1) > 0
			if got, maxRate := budget.Limiter.Schedule().Share(p.now, nil), led.Steps(p.now, i, nil)[0].Rate; got > maxRate {
				t.Fatalf("the limiter enforces %d of %d: step 7 must come between steps 6 and 9", got, maxRate)
			}
		}
		if b.saved != led.StoredVersion() {
			t.Fatal("the state is not on disk: step 8 must come before step 9")
		}
	}
	for _, rate := range []allocator.Rate{0, 1000, 2000, 0} {
		p.demand(1, 1, rate)
		p.demand(0, 0, rate)
		p.ticks(4)
	}
	if !lent {
		t.Error("nothing was lent, so nothing was tested")
	}
}
