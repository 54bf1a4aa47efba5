package share

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Budget is one budget's working state. The goroutine that owns the core may read
// the exported fields; any goroutine may use Limiter and Plane.
type Budget struct {
	Name    string
	Index   int // in the epoch's order
	Doc     *epoch.Budget
	Spec    allocator.Spec // Doc.Spec with the mode in force at this node
	Adapt   epoch.Adapt
	Limiter *enforce.Limiter
	Plane   *Plane

	demand.Meter

	Divisions []*Division // by class; nil for a class without fair sharing between tenants, and empty if no class has it

	Alloc        *allocator.Allocator
	View         ledger.View      // as of the last Settle or Explain
	Target       []allocator.Rate // target rate of class k at roster position i, at index k*nodes+i
	Total        []allocator.Rate // sum of Target over all classes, by roster position
	previousView ledger.View      // the previous value of View
	due          bool             // View has changed since Target was computed
	satisfied    bool             // no node's target is above its ceiling, so no loan is needed
	shortage     uint64           // see findShortage
	// reach holds, for each class, the rate that the class could obtain at this node. The limiter
	// gets it as Leeway.Reach, so the slice is replaced and never modified.
	reach     []allocator.Rate
	shed      shed
	turn      turn
	shared    sharedState
	peerQueue queue // buffer for Turns.step

	Credits []allocator.Rate // by class, as given to Alloc

	// Returning lists the roster positions of nodes that have demand but are waiting for takeover
	// votes to get their base back.
	Returning []int
	// InTurn applies to a budget whose limit is so low that the nodes take turns (turns.go). It is
	// the roster position of the node that currently gets the entire rate, or -1.
	InTurn int

	set           *Set // for invalidate
	shape         enforce.LimiterConfig
	written       enforce.Written
	firstTried    bool  // see triesFirstLimit
	oldClassIndex []int // each class's index in the old limiter, until that limiter is replaced
	steps         []ledger.Step
	plan, applied []bucket.Step
	leeway        enforce.Leeway   // as last passed to the limiter
	static, zero  []allocator.Rate // the fallback share by class, and an all-zero allocation that is used to split it
}

// Named returns the budget with that name, or nil.
func Named(budgets []*Budget, name string) *Budget {
	for _, b := range budgets {
		if b.Name == name {
			return b
		}
	}
	return nil
}

func (b *Budget) report(led *ledger.Ledger) {
	led.SetDemand(b.Index, b.Demand)
	led.SetPressure(b.Pressure)
}

// invalidate makes the next Settle recompute the budget's targets.
func (b *Budget) invalidate() {
	b.due = true
	b.set.Mark(b.Index)
}
