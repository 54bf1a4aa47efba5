package allocator

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
)

// Errors of Allocate and SetCeilings. They leave the state and the output unchanged.
var (
	ErrShape    = errors.New("allocator: wrong number of cells")
	ErrNegative = errors.New("allocator: negative rate")
	ErrOverflow = errors.New("allocator: rates add up to 2^63 or more")
)

// Allocator computes targets for one budget. Make it with New. It keeps no
// state from one cycle to the next except its ceilings and credits. One
// goroutine owns it: the methods share scratch memory.
type Allocator struct {
	spec    Spec   // the configuration; the slices that the Allocator reads are private copies
	n, k    int    // number of locations, and of configured classes
	weights []Rate // scaled, see scaledWeights

	// confBase holds the configured base (own part of the budget) of class k at location i, at
	// index k*n+i.
	confBase []Rate
	confPark []Rate // by class

	// The values that currently apply: each cell's base, floor and cap, and the capacity that the
	// caps keep out of all cells (parked). They are as configured, or scaled by SetCeilings.
	base            []Rate
	park            []Rate
	floors          []Rate // nil if no cell has one
	limits          []Rate // the cap of each cell (math.MaxInt64 for none); nil if no cell has a cap
	ceilings        []Rate // nil when the configured bases are in force
	confFloors      []Rate
	classes         []class
	classIndex      []int  // maps a configured class to its index in classes
	insured         bool   // classes[1] is a virtual class that holds the extra headroom (insurance) of class 0
	insurance       []Rate // by location: the extra headroom that class 0 requests, later replaced by the amount granted
	clamped         []Rate // demand within floors and caps; nil without them
	maxSafe         uint64 // demands below this cannot overflow a sum
	parked          Rate
	credits         []Rate // by class; empty for none
	repaid          bool
	s               *scratch
	spare           *spareRound // nil until ShareSpare is called
	moves           *moves      // loans between classes; recorded for Explain only
	capacityScratch []Rate      // by location, scratch of addWithinCaps
	lendScratch     [5][]Rate   // by class, scratch of borrow and lendInProportion
	column          [3][]Rate   // by class, scratch of Split and SetCeilings
	reservedRates   []Rate      // by class: configured reservations, used as proportions for a location with no base
}

// class is the state of one class during the allocation: its limits, which change only with the
// bases, and its sums in the current cycle.
type class struct {
	name     string
	rule     Rule
	preempts bool

	base      []Rate // the bases of the class's cells, a subslice of Allocator.base
	reserve   Rate   // R: the class's reservation
	baseSum   Rate   // the sum of the cells' bases: reserve minus the capacity that does not fit under the caps
	lendMax   Rate
	borrowMax Rate
	protect   Rate // the quota that preemption must leave to the class
	floor     Rate // sum of floors in force

	met          Rate // M: sum of min(demand, base)
	unmet        Rate // D: sum of (demand - base)+
	spare        Rate // E: the unused reservation, reserve - met
	capacityLeft Rate // headroom that the cells can hold above their demand; set only with caps

	want           Rate // how much the class wants to borrow from other classes
	lent, borrowed Rate
	quota          Rate // Q: the class's total in this cycle
}

// New returns an allocator for s, or all errors in s.
func New(s Spec) (*Allocator, error) {
	if err := s.Validate(); err != nil {
		return nil, fmt.Errorf("allocator: %w", err)
	}
	n, k := len(s.Weights), len(s.Classes)
	a := &Allocator{spec: s, n: n, k: k, s: newScratch(max(n, k+1)), insured: s.InsurancePPM > 0}
	a.spec.Classes = append([]ClassSpec(nil), s.Classes...)
	a.weights = scaledWeights(s.Weights)
	a.spec.Weights = nil
	a.spec.Floors = nil
	a.spec.Caps = nil
	a.layOutCells(&s)
	a.layOutClasses()
	a.restoreBases()
	return a, nil
}

// scaledWeights scales the weights by a power of two, so that their sum has 62 bits. This changes
// no proportion and no order of remainders. It usually makes the water-filling level less than 1,
// which saves a division in each round.
func scaledWeights(weights []int64) []Rate {
	var sum uint64
	for _, w := range weights {
		sum += uint64(w)
	}
	shift := max(0, bits.LeadingZeros64(sum)-2)
	out := make([]Rate, len(weights))
	for i, w := range weights {
		out[i] = Rate(w << shift)
	}
	return out
}

// layOutCells copies the floor and cap of each cell (one class at one location) from s, and splits
// each class's reservation into the bases of its cells.
func (a *Allocator) layOutCells(s *Spec) {
	n, k := a.n, a.k
	a.confBase, a.confPark = make([]Rate, n*k), make([]Rate, k)
	a.base, a.park = make([]Rate, n*k), make([]Rate, k)
	floors, limits := make([]Rate, n*k), make([]Rate, n*k)
	anyFloor, anyCap := false, false
	for c := range k {
		for i := range n {
			floors[c*n+i] = s.floor(c, i)
			limits[c*n+i] = s.limit(c, i)
			anyFloor = anyFloor || floors[c*n+i] > 0
			anyCap = anyCap || limits[c*n+i] < math.MaxInt64
		}
		row := a.row(a.confBase, c)
		a.confPark[c] = splitWithin(row, a.weights, floors[c*n:c*n+n], limits[c*n:c*n+n], s.Classes[c].Reservation)
	}
	if anyFloor {
		a.confFloors, a.floors = floors, make([]Rate, n*k)
	}
	if anyCap {
		a.limits = limits
	}
	if anyFloor || anyCap {
		a.clamped = make([]Rate, n*k)
	}
	a.maxSafe = uint64(1) << (63 - bits.Len(uint(n*(k+1))))
}

// layOutClasses builds a.classes: the configured classes, plus a virtual class for class 0's extra
// headroom (Spec.InsurancePPM), whose priority is right below that of class 0.
func (a *Allocator) layOutClasses() {
	a.classIndex, a.capacityScratch = make([]int, a.k), make([]Rate, a.n)
	a.reservedRates = make([]Rate, a.k)
	for j := range a.column {
		a.column[j] = make([]Rate, a.k)
	}
	for k := range a.spec.Classes {
		c := &a.spec.Classes[k]
		a.classIndex[k] = len(a.classes)
		a.reservedRates[k] = c.Reservation
		a.classes = append(a.classes, class{name: c.Name, rule: c.Rule, preempts: c.Preempts})
		if k == 0 && a.insured {
			a.classes = append(a.classes, class{name: c.Name + " insurance", rule: c.Rule})
			a.insurance = make([]Rate, a.n)
		}
	}
	for j := range a.lendScratch {
		a.lendScratch[j] = make([]Rate, len(a.classes))
	}
}

// row returns the entries of class k, one for each location, from a vector that is indexed by
// k*n+i.
func (a *Allocator) row(v []Rate, k int) []Rate { return v[k*a.n : k*a.n+a.n : k*a.n+a.n] }

// Classes is the number of classes K.
func (a *Allocator) Classes() int { return a.k }

// Nodes is the number of locations N.
func (a *Allocator) Nodes() int { return a.n }

// Base returns location i's own part of class k's reservation, as configured. The reservation is
// split by weight, within each location's floor and cap, and rounded by largest remainder.
// SetCeilings does not change the result.
func (a *Allocator) Base(k, i int) Rate { return a.confBase[k*a.n+i] }

// NodeBase returns the configured base of location i, summed over all classes. The budget is the
// sum of NodeBase over all locations plus the sum of Park over all classes.
func (a *Allocator) NodeBase(i int) Rate {
	var sum Rate
	for k := range a.k {
		sum += a.confBase[k*a.n+i]
	}
	return sum
}

// Park returns the part of class k's reservation that fits in no cell because of caps. No location
// owns it, but it can be lent to other classes.
func (a *Allocator) Park(k int) Rate { return a.confPark[k] }

// BaseInForce returns the base that currently applies to class k at location i: the configured one,
// or its scaled value after SetCeilings.
func (a *Allocator) BaseInForce(k, i int) Rate { return a.base[k*a.n+i] }

// Allocate computes the target of every cell from its demand. Both vectors are
// class-major, [k*N+i], and must not overlap. The targets and Parked add up to
// the budget, or to the sum of ceilings, exactly (law 1).
//
// It fails with ErrShape, ErrNegative, or ErrOverflow if the demand, insurance included,
// adds up to 2^63 or more. It allocates nothing and takes O(KN + K^2).
func (a *Allocator) Allocate(target, demand []Rate) error {
	if len(target) != a.n*a.k || len(demand) != a.n*a.k {
		return ErrShape
	}
	if err := a.measure(demand); err != nil {
		return err
	}
	a.setQuotas()
	if a.clamped != nil {
		demand = a.clamped
	}
	a.parked = 0
	if a.insured {
		a.placeInsurance()
	}
	for k := range a.k {
		a.parked += a.place(k, a.row(target, k), a.row(demand, k))
	}
	return nil
}

// measure is the first pass of the allocation: it validates the demand, clamps it to the floors and
// caps, and sums it by class.
func (a *Allocator) measure(demand []Rate) error {
	var all uint64
	cells := demand
	if a.clamped != nil {
		cells = a.clamped
		for k := range a.k {
			all |= a.clamp(k, a.row(demand, k))
		}
	}
	for k, j := range a.classIndex {
		c, d := &a.classes[j], a.row(cells, k)
		var seen uint64
		c.met, c.unmet, seen = needs(d, c.base)
		c.spare = c.reserve - c.met
		all |= seen
		if a.limits != nil && a.spec.Mode == Paper {
			c.capacityLeft = a.headroomCapacity(k, d)
		}
	}
	if a.insured {
		a.measureInsurance(a.row(demand, 0))
	}
	if all >= a.maxSafe { // a demand is negative, or so large that the sums may overflow
		return a.checkSum(demand)
	}
	return nil
}

// needs sums the demand of the cells up to their bases (met) and above them (unmet). It also ORs
// the demands together, as a cheap test for negative or huge values. The function is not inlined,
// because the loop would then keep its sums in memory instead of registers.
//
//go:noinline
func needs(demand, base []Rate) (met, unmet Rate, seen uint64) {
	base = base[:len(demand)]
	var all Rate
	for i, d := range demand {
		met += min(d, base[i])
		all += d
		seen |= uint64(d)
	}
	return met, all - met, seen
}

// checkSum reports a negative demand or a sum of 2^63 or more, insurance included.
func (a *Allocator) checkSum(demand []Rate) error {
	sum, err := checkedSum(demand)
	if err == nil && a.insured && a.classes[1].unmet > math.MaxInt64-sum {
		return ErrOverflow
	}
	return err
}

// checkedSum adds up rates, unless one is negative or the sum reaches 2^63.
func checkedSum(rates []Rate) (sum Rate, err error) {
	for _, r := range rates {
		if r < 0 {
			return 0, ErrNegative
		}
		if r > math.MaxInt64-sum {
			return 0, ErrOverflow
		}
		sum += r
	}
	return sum, nil
}

// clamp stores class k's demand, limited to each location's floor and cap. It returns the bitwise
// OR of the demands, as a cheap test for negative or huge values.
func (a *Allocator) clamp(k int, demand []Rate) (seen uint64) {
	out := a.row(a.clamped, k)
	for _, d := range demand {
		seen |= uint64(d)
	}
	copy(out, demand)
	if a.floors != nil {
		for i, f := range a.row(a.floors, k) {
			out[i] = max(out[i], f)
		}
	}
	if a.limits != nil {
		for i, l := range a.row(a.limits, k) {
			out[i] = min(out[i], l)
		}
	}
	return seen
}

// measureInsurance computes the demand of the insurance, the extra headroom for class 0.
func (a *Allocator) measureInsurance(demand []Rate) {
	c := &a.classes[1]
	c.met = 0
	c.unmet = 0
	c.spare = 0
	for i, d := range demand {
		want := partOf(max(0, d), a.spec.InsurancePPM, math.MaxInt64)
		if a.limits != nil {
			want = min(want, a.limits[i]-a.clamped[i])
		}
		a.insurance[i] = want
		c.unmet += want
	}
}
