package allocator

import (
	"fmt"
	"slices"
)

// Reason says why the target rate of a cell (one class at one location) is not higher.
type Reason uint8

const (
	// DemandMet: the cell got its entire demand.
	DemandMet Reason = iota
	// CapReached: the cell's cap limits it.
	CapReached
	// BorrowLimitReached: the cell's class has reached its borrowing limit.
	BorrowLimitReached
	// LendLimitReached: other classes have capacity to spare that they may not lend.
	LendLimitReached
	// BudgetUsed: no class has spare capacity, and the quota of the cell's class is fully
	// distributed.
	BudgetUsed
	// Preempted: a higher-priority class took a part of this class's reservation that this class
	// needed.
	Preempted
	// Repaying: capacity went to classes that have more credits, because they lent more in the
	// past.
	Repaying
)

// Flow is a rate that a cell received from, or gave to, the named class.
type Flow struct {
	Class  int // index of the configured class; the extra headroom of class 0 (its insurance) counts as class 0
	Name   string
	Amount Rate
}

// Explanation breaks down the target of one cell (a class at a location). Classes borrow from each
// other as totals, so a cell's part of each flow is its proportional share, by largest remainder.
// Always
//
//	Target = Kept + InClass + sum of Borrowed + sum of Seized + Insurance + Headroom + Credits
//	Base   >= Kept + GivenInClass + sum of Lent + Yielded + Idle
//
// and the second is an equality unless preemption took base that the cell needs. All rates are in
// micro-units per second.
type Explanation struct {
	Class, Node int
	Name        string // of the class
	Demand      Rate   // the cell's demand
	Asked       Rate   // Demand, clamped to the cell's floor and cap
	Base        Rate   // the cell's base in force

	Kept      Rate   // base used for the cell's own demand
	InClass   Rate   // received from the unused base of other cells in the class
	Borrowed  []Flow // received from other classes' unused base
	Seized    []Flow // taken from lower classes by preemption
	Insurance Rate   // extra headroom above the demand of class 0
	Headroom  Rate   // the cell's part of the class's undemanded capacity
	Credits   Rate   // added by credits; may be negative. The other parts are computed without credits.
	Target    Rate

	GivenInClass Rate   // unused base given to other cells in the class
	Lent         []Flow // unused base lent to other classes
	Yielded      Rate   // unused base that was lost to preemption
	Idle         Rate   // unused base that was redistributed within the class as headroom
	Taken        Rate   // needed base that was lost to preemption

	Reason Reason
}

// Explain computes the allocation for demand, and returns a breakdown of the target of class k at
// location i. It returns the errors of Allocate and allocates memory. Afterwards, Parked returns
// the same as after Allocate with this demand.
func (a *Allocator) Explain(k, i int, demand []Rate) (Explanation, error) {
	if k < 0 || k >= a.k || i < 0 || i >= a.n {
		return Explanation{}, fmt.Errorf("allocator: explain cell (%d, %d) of %d classes and %d locations", k, i, a.k, a.n)
	}
	a.moves = newMoves(len(a.classes))
	credits := a.credits
	a.credits = nil
	defer func() { a.moves, a.credits = nil, credits }()
	target := make([]Rate, a.n*a.k)
	if err := a.Allocate(target, demand); err != nil {
		return Explanation{}, err
	}
	j, cell := a.classIndex[k], k*a.n+i
	e := Explanation{
		Class: k, Node: i, Name: a.classes[j].name,
		Demand: demand[cell], Asked: demand[cell], Base: a.base[cell], Target: target[cell],
	}
	if a.clamped != nil {
		e.Asked = a.clamped[cell]
	}
	if k == 0 && a.insured {
		e.Insurance = a.insurance[i]
	}
	a.explainGains(&e, j)
	a.explainLoans(&e, j)
	e.Reason = a.reason(&e, j)
	a.credits = credits
	if len(credits) > 0 {
		_ = a.Allocate(target, demand) // cannot fail: the same demand was accepted above
		e.Credits, e.Target = target[cell]-e.Target, target[cell]
	}
	if e.Credits < 0 {
		e.Reason = Repaying
	} else if e.Credits > 0 && e.Target >= e.Asked {
		e.Reason = a.reason(&e, j)
	}
	return e, nil
}

// explainGains splits the target into its sources.
func (a *Allocator) explainGains(e *Explanation, j int) {
	need, got := min(e.Asked, e.Base), e.Target-e.Insurance
	e.Kept = min(need, got)
	e.Taken = need - e.Kept
	e.Headroom = max(0, got-e.Asked)
	n := len(a.classes)
	sources := make([]int64, 1+2*n)
	sources[0] = int64(a.moves.own[j])
	for v := range n {
		sources[1+v] = int64(a.moves.lent[v*n+j])
		sources[1+n+v] = int64(a.moves.seized[v*n+j])
	}
	parts := shares(got-e.Kept-e.Headroom, sources)
	e.InClass = parts[0]
	e.Borrowed = a.flows(parts[1 : 1+n])
	e.Seized = a.flows(parts[1+n:])
}

// explainLoans records where the cell's unused base went: to other cells of its class, to other
// classes, to preemption, or to headroom.
func (a *Allocator) explainLoans(e *Explanation, j int) {
	n := len(a.classes)
	uses := make([]int64, 3+n)
	spare := a.classes[j].reserve - a.classes[j].met - a.moves.own[j]
	var seized Rate
	for v := range n {
		seized += a.moves.seized[j*n+v]
		x := a.moves.lent[j*n+v]
		if j == 0 && a.insured && v == 1 {
			x += a.moves.own[1]
		}
		uses[3+v] = int64(x)
		spare -= x
	}
	// Preemption takes the class's headroom first, and then what its cells had given each other.
	ofSpare := min(seized, spare)
	ofGiven := min(seized-ofSpare, a.moves.own[j])
	uses[0] = int64(a.moves.own[j] - ofGiven)
	uses[1] = int64(spare - ofSpare)
	uses[2] = int64(ofSpare + ofGiven)
	parts := shares(e.Base-min(e.Asked, e.Base), uses)
	e.GivenInClass = parts[0]
	e.Idle = parts[1]
	e.Yielded = parts[2]
	e.Lent = a.flows(parts[3:])
}

// shares is LargestRemainder for amounts that are known to be valid. If all amounts are 0, the
// first gets the total.
func shares(total Rate, amounts []int64) []Rate {
	if !slices.ContainsFunc(amounts, func(x int64) bool { return x > 0 }) {
		out := make([]Rate, len(amounts))
		out[0] = total
		return out
	}
	out, err := LargestRemainder(total, amounts)
	if err != nil {
		panic(fmt.Sprintf("allocator: explaining %d over %v: %v", total, amounts, err))
	}
	return out
}

// flows lists the positive amounts by configured class.
func (a *Allocator) flows(amounts []Rate) (out []Flow) {
	for k, j := range a.classIndex {
		x := amounts[j]
		if k == 0 && a.insured {
			x += amounts[1]
		}
		if x > 0 {
			out = append(out, Flow{k, a.classes[j].name, x})
		}
	}
	return out
}

// reason returns the constraint that prevents a larger target.
func (a *Allocator) reason(e *Explanation, j int) Reason {
	c := &a.classes[j]
	switch {
	case e.Target >= e.Demand:
		return DemandMet
	case e.Target >= e.Asked:
		return CapReached
	case c.quota < c.met:
		return Preempted
	case c.want < c.unmet && c.borrowed >= c.borrowMax:
		return BorrowLimitReached
	}
	for v := range a.classes {
		if w := &a.classes[v]; v != j && w.spare > 0 {
			return LendLimitReached
		}
	}
	return BudgetUsed
}
