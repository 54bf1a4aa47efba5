package allocator

import (
	"math"
	"math/big"
	"slices"
)

// This file is a second implementation of the allocation, written from the
// definitions with big integers and no regard for speed. The tests compare the
// product with it, unit for unit.

// refClass is one class of the reference.
type refClass struct {
	reserve, lendMax, borrowMax, protect *big.Int
	preempts                             bool
	rule                                 Rule
	base, floor, limit, asked            []*big.Int // by location
	park                                 *big.Int
	quota                                *big.Int
	insures                              bool // marks the virtual insurance class, which uses class 0's spare capacity
}

func (c *refClass) met() []*big.Int {
	out := make([]*big.Int, len(c.asked))
	for i := range out {
		out[i] = bigMin(c.asked[i], c.base[i])
	}
	return out
}

func (c *refClass) unmet() []*big.Int {
	out := make([]*big.Int, len(c.asked))
	for i, m := range c.met() {
		out[i] = sub(c.asked[i], m)
	}
	return out
}

// reference allocates by the definitions.
type reference struct {
	spec     Spec
	ceilings []Rate
	weights  []*big.Int
	classes  []*refClass
}

// refAllocate returns the targets and the parked capacity.
func refAllocate(s Spec, ceilings, demand []Rate) (target []Rate, parked Rate) {
	r := &reference{spec: s, ceilings: ceilings}
	for _, w := range s.Weights {
		r.weights = append(r.weights, big.NewInt(w))
	}
	r.setUp()
	r.clampDemand(demand)
	switch {
	case s.Mode == Paper:
		r.paper()
	case s.Mode == ClassFirst && !r.preemptsAfterABorrower():
		r.classFirst()
	default:
		r.inTurn()
	}
	r.preempt()
	return r.place()
}

func refPart(r *big.Int, share PPM, unlimited *big.Int) *big.Int {
	if share == Unlimited {
		return unlimited
	}
	x := new(big.Int).Mul(r, big.NewInt(share))
	return bigMin(x.Div(x, big.NewInt(Whole)), unlimited)
}

// refBase returns the configured bases of class k and its parked capacity.
func (r *reference) refBase(k int) (base []*big.Int, park *big.Int) {
	var lo, hi []*big.Int
	for i := range r.weights {
		lo, hi = append(lo, bigOf(r.spec.floor(k, i))), append(hi, bigOf(r.spec.limit(k, i)))
	}
	total := bigOf(r.spec.Classes[k].Reservation)
	fits := bigMin(total, bigSum(hi))
	return refClamped(fits, r.weights, lo, hi), sub(total, fits)
}

func (r *reference) setUp() {
	budget := new(big.Int)
	for k, cs := range r.spec.Classes {
		c := &refClass{preempts: cs.Preempts, rule: cs.Rule}
		c.base, c.park = r.refBase(k)
		for i := range r.weights {
			c.limit = append(c.limit, bigOf(r.spec.limit(k, i)))
			c.floor = append(c.floor, bigOf(r.spec.floor(k, i)))
		}
		r.classes = append(r.classes, c)
	}
	if r.ceilings != nil {
		r.scale()
	}
	for _, c := range r.classes {
		c.reserve = plus(bigSum(c.base), c.park)
		budget = plus(budget, c.reserve)
	}
	for k, c := range r.classes {
		cs := r.spec.Classes[k]
		c.lendMax = refPart(c.reserve, cs.Lend, c.reserve)
		c.borrowMax = refPart(c.reserve, cs.Borrow, budget)
		c.protect = refPart(c.reserve, cs.Protect, c.reserve)
	}
}

func (r *reference) scale() {
	for _, c := range r.classes {
		c.park = new(big.Int)
	}
	for i, ceiling := range r.ceilings {
		var col, reserved []*big.Int
		for k, c := range r.classes {
			col, reserved = append(col, c.base[i]), append(reserved, bigOf(r.spec.Classes[k].Reservation))
		}
		if bigSum(col).Sign() == 0 {
			col = reserved
		}
		for k, x := range refRemainder(bigOf(ceiling), col) {
			c := r.classes[k]
			c.base[i] = bigMin(x, c.limit[i])
			c.park = plus(c.park, sub(x, c.base[i]))
			c.floor[i] = bigMin(c.floor[i], c.base[i])
		}
	}
}

// clampDemand clamps demand to floors and caps, and inserts the insurance class.
func (r *reference) clampDemand(demand []Rate) {
	n := len(r.weights)
	for k, c := range r.classes {
		for i := range n {
			c.asked = append(c.asked, bigMin(bigMax(bigOf(demand[k*n+i]), c.floor[i]), c.limit[i]))
		}
	}
	if r.spec.InsurancePPM == 0 {
		return
	}
	zero := new(big.Int)
	top := r.classes[0]
	ins := &refClass{insures: true, rule: top.rule, reserve: zero, lendMax: zero, borrowMax: zero, protect: zero, park: zero}
	for i := range n {
		ins.base, ins.floor = append(ins.base, zero), append(ins.floor, zero)
		ins.limit = append(ins.limit, bigOf(math.MaxInt64))
		want := refPart(bigOf(demand[i]), r.spec.InsurancePPM, bigOf(math.MaxInt64))
		ins.asked = append(ins.asked, bigMin(want, sub(top.limit[i], top.asked[i])))
	}
	r.classes = append([]*refClass{top, ins}, r.classes[1:]...)
}

// selfServe lets class k use its own spare capacity (class 0's for the insurance), and returns how
// much it may still borrow.
func (r *reference) selfServe(k int, spare []*big.Int, topWant *big.Int) (want *big.Int) {
	c := r.classes[k]
	owner, limit := k, c.borrowMax
	if c.insures {
		owner, limit = 0, sub(r.classes[0].borrowMax, topWant)
	}
	own := bigMin(bigSum(c.unmet()), spare[owner])
	spare[owner] = sub(spare[owner], own)
	r.classes[owner].quota = sub(r.classes[owner].quota, own)
	c.quota = plus(c.quota, own)
	return bigMin(sub(bigSum(c.unmet()), own), limit)
}

// spares sets every class's quota to its reservation, and returns each class's spare capacity: its
// reservation minus the sum of min(demand, base) over its cells.
func (r *reference) spares() (spare []*big.Int) {
	for _, c := range r.classes {
		c.quota = c.reserve
		spare = append(spare, sub(c.reserve, bigSum(c.met())))
	}
	return spare
}

// preemptsAfterABorrower reports whether a class that preempts follows one that does not.
func (r *reference) preemptsAfterABorrower() bool {
	for k, c := range r.classes[1:] {
		if c.preempts && !r.classes[k].preempts {
			return true
		}
	}
	return false
}

// inTurn lets the classes borrow one after the other, highest first.
func (r *reference) inTurn() {
	spare := r.spares()
	var want, lent []*big.Int
	for k := range r.classes {
		want, lent = append(want, nil), append(lent, new(big.Int))
		if r.hasVictim(k) || r.spec.Mode == ClassFirst {
			want[k] = r.selfServe(k, spare, want[0])
		}
	}
	for k, c := range r.classes {
		if want[k] == nil {
			want[k] = r.selfServe(k, spare, want[0])
		}
		missing := want[k]
		borrow := func(v int, offer *big.Int) {
			if v == k {
				return
			}
			x := bigMin(bigMin(missing, positive(offer)), sub(r.classes[v].lendMax, lent[v]))
			missing = sub(missing, x)
			spare[v] = sub(spare[v], x)
			lent[v] = plus(lent[v], x)
			c.quota, r.classes[v].quota = plus(c.quota, x), sub(r.classes[v].quota, x)
		}
		for v, w := range slices.Backward(r.classes) {
			obtainable := sub(bigMax(w.lendMax, w.unprotected()), lent[v])
			borrow(v, sub(bigMin(spare[v], obtainable), r.claim(k, v, want)))
		}
		for v := len(r.classes) - 1; v >= 0 && c.preempts; v-- {
			borrow(v, spare[v])
		}
	}
}

// claim returns what the preempting classes between k and v want from class v, after they have taken
// all that they can from the classes below it.
func (r *reference) claim(k, v int, want []*big.Int) *big.Int {
	sum := new(big.Int)
	for j, c := range r.classes {
		if j > v {
			sum = sub(sum, c.unprotected())
		} else if k < j && j < v && r.hasVictim(j) {
			sum = plus(sum, want[j])
		}
	}
	return bigMin(positive(sum), r.classes[v].unprotected())
}

// hasVictim reports whether class k may preempt a part of a lower class's reservation.
func (r *reference) hasVictim(k int) bool {
	return r.classes[k].preempts && slices.ContainsFunc(r.classes[k+1:], func(c *refClass) bool { return c.unprotected().Sign() > 0 })
}

func (c *refClass) unprotected() *big.Int { return sub(c.reserve, bigMax(c.protect, bigSum(c.floor))) }

// classFirst works on totals: the classes offer what is left after they have served themselves, the
// highest classes receive the amount that is both offered and wanted, and the lowest give it.
func (r *reference) classFirst() {
	spare := r.spares()
	var offer, want []*big.Int
	for k := range r.classes {
		want = append(want, r.selfServe(k, spare, append(want, nil)[0]))
	}
	for k, c := range r.classes {
		offer = append(offer, bigMin(spare[k], c.lendMax))
	}
	toReceive := bigMin(bigSum(offer), bigSum(want))
	toGive := toReceive
	for k, c := range r.classes {
		x := bigMin(want[k], toReceive)
		c.quota, toReceive = plus(c.quota, x), sub(toReceive, x)
	}
	for k, c := range slices.Backward(r.classes) {
		x := bigMin(offer[k], toGive)
		c.quota, toGive = sub(c.quota, x), sub(toGive, x)
	}
}

func (r *reference) paper() {
	spare := r.spares()
	capped := false
	for k := range r.spec.Classes {
		for i := range r.weights {
			capped = capped || r.spec.limit(k, i) < math.MaxInt64
		}
	}
	var can, stuck, want []*big.Int
	for k := range r.classes {
		want = append(want, r.selfServe(k, spare, append(want, nil)[0]))
	}
	for k, c := range r.classes {
		lend := bigMin(spare[k], c.lendMax)
		can = append(can, lend)
		unplaced := new(big.Int)
		if capped {
			unplaced = bigMin(lend, positive(sub(spare[k], r.headroomCapacity(c))))
		}
		stuck = append(stuck, unplaced)
	}
	total := bigMin(bigSum(can), bigSum(want))
	first := bigMin(total, bigSum(stuck))
	out := refRemainder(first, stuck)
	for k := range can {
		can[k] = sub(can[k], out[k])
	}
	more, in := refRemainder(sub(total, first), can), refRemainder(total, want)
	for k, c := range r.classes {
		c.quota = plus(sub(c.quota, plus(out[k], more[k])), in[k])
	}
}

// headroomCapacity returns the headroom that the cells of a class can hold.
func (r *reference) headroomCapacity(c *refClass) *big.Int {
	sum := new(big.Int)
	for i := range c.asked {
		capacity := sub(c.limit[i], c.asked[i])
		if r.spec.Headroom == HeadroomOwnerKeeps {
			capacity = bigMin(capacity, positive(sub(c.base[i], c.asked[i])))
		}
		if c.base[i].Sign() > 0 || r.spec.Headroom == HeadroomByDemand && c.asked[i].Sign() > 0 {
			sum = plus(sum, capacity)
		}
	}
	return sum
}

func (r *reference) preempt() {
	for k, c := range r.classes {
		if !c.preempts || r.spec.Mode != Paper && !r.hasVictim(k) {
			continue
		}
		capacity := sub(plus(c.reserve, c.borrowMax), c.quota)
		if k == 0 && r.spec.InsurancePPM > 0 {
			capacity = positive(sub(capacity, r.classes[1].quota))
		}
		need := bigMin(positive(sub(bigSum(c.asked), c.quota)), capacity)
		for v := len(r.classes) - 1; v > k; v-- {
			w := r.classes[v]
			x := bigMin(need, positive(sub(w.quota, bigMax(w.protect, bigSum(w.floor)))))
			need, c.quota, w.quota = sub(need, x), plus(c.quota, x), sub(w.quota, x)
		}
	}
}

// share splits total over the demands in v by the class's Rule (proportional or max-min).
func (r *reference) share(c *refClass, total *big.Int, v []*big.Int) []*big.Int {
	if c.rule == MaxMin {
		out, _ := refFill(total, v, r.weights)
		return out
	}
	return refRemainder(total, v)
}

// cells returns the targets of a class's cells before headroom is added, and the part of the
// class's quota that is left for headroom.
func (r *reference) cells(c *refClass) (out []*big.Int, spare *big.Int) {
	out = make([]*big.Int, len(c.asked))
	switch {
	case c.quota.Cmp(bigSum(c.asked)) >= 0:
		copy(out, c.asked)
		return out, sub(c.quota, bigSum(c.asked))
	case c.quota.Cmp(bigSum(c.met())) >= 0:
		extra := r.share(c, sub(c.quota, bigSum(c.met())), c.unmet())
		for i, m := range c.met() {
			out[i] = plus(m, extra[i])
		}
	default:
		need := make([]*big.Int, len(c.asked))
		for i, m := range c.met() {
			need[i] = sub(m, c.floor[i])
		}
		part := r.share(c, sub(c.quota, bigSum(c.floor)), need)
		for i := range out {
			out[i] = plus(c.floor[i], part[i])
		}
	}
	return out, new(big.Int)
}

func (r *reference) place() (target []Rate, parked Rate) {
	var insurance []*big.Int
	for _, c := range r.classes {
		if c.insures {
			insurance, _ = r.cells(c)
		}
	}
	for k, c := range r.classes {
		if c.insures {
			continue
		}
		out, spare := r.cells(c)
		for i := range insurance {
			if k == 0 {
				out[i] = plus(out[i], insurance[i])
			}
		}
		left := r.headroom(c, out, spare)
		parked += Rate(left.Int64())
		for _, x := range out {
			target = append(target, Rate(x.Int64()))
		}
	}
	return target, parked
}

// headroom adds spare to out and returns the amount that does not fit.
func (r *reference) headroom(c *refClass, out []*big.Int, spare *big.Int) *big.Int {
	weights := [][]*big.Int{c.base}
	owner := make([]*big.Int, len(out))
	for i := range out {
		owner[i] = positive(sub(c.base[i], c.asked[i]))
	}
	switch r.spec.Headroom {
	case HeadroomOwnerKeeps:
		weights = [][]*big.Int{owner}
	case HeadroomByDemand:
		weights = [][]*big.Int{c.asked, c.base}
	}
	for _, w := range weights {
		capacity := make([]*big.Int, len(out))
		for i := range out {
			capacity[i] = sub(c.limit[i], out[i])
			if c.limit[i].IsInt64() && c.limit[i].Int64() == math.MaxInt64 {
				capacity[i] = spare // no cap
			}
			if r.spec.Headroom == HeadroomOwnerKeeps {
				capacity[i] = bigMin(capacity[i], owner[i])
			}
		}
		var add []*big.Int
		add, spare = refFill(spare, capacity, w)
		for i := range out {
			out[i] = plus(out[i], add[i])
		}
	}
	return spare
}
