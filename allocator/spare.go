package allocator

import "math"

// This file implements the second allocation round, which serves a second, lower-priority demand
// (such as early retries) from headroom. Headroom is the capacity that the first round gave to a
// cell beyond its demand, floor and insurance; no other capacity moves.

// Each location withholds a margin of its unused capacity from the second allocation round, so that
// an unexpected request still finds a token. The margin is demand/marginOfDemand +
// base/marginOfBase, summed over the cells that have no lower-priority (second) demand.
const (
	marginOfDemand = 16
	marginOfBase   = 64
)

// spareRound is the scratch of ShareSpare.
type spareRound struct {
	free, want []Rate // by cell: headroom that may be redistributed, and unmet lower-priority demand
	classes    []spareClass
}

type spareClass struct {
	free, left Rate // the headroom of the class's cells, and the part of it not yet taken
	want, got  Rate
	mayLend    Rate
}

// ShareSpare moves headroom to cells that have a second demand of lower priority, on top of their
// first one. Call it right after Allocate, with the same target and demand; second is class-major
// too, and a negative entry counts as 0.
//
// A class uses its own headroom first. Then classes borrow by priority, within the limits on
// lending and borrowing. Inside a class the division is weighted max-min, so overstating demand
// gains nothing. The sum of the targets stays the same, and without any second demand so does every
// target.
//
// It allocates memory at the first call only, and panics on a wrong length.
func (a *Allocator) ShareSpare(target, demand, second []Rate) {
	if a.spare == nil {
		a.spare = &spareRound{make([]Rate, a.n*a.k), make([]Rate, a.n*a.k), make([]spareClass, a.k)}
	}
	r := a.spare
	clear(r.classes)
	for i := range a.n {
		a.freeHeadroom(i, target, demand, second)
	}
	a.lendSpare()
	for k, c := range r.classes {
		out := a.row(target, k)
		if c.got > 0 {
			a.s.addFill(out, a.row(r.want, k), a.weights, c.got)
		}
		a.s.addShare(out, a.row(r.free, k), c.left, c.free)
	}
}

// freeHeadroom subtracts from the targets of location i the headroom that the second round may
// redistribute, which is all but a safety margin. It also records the unmet lower-priority (second)
// demand of the location's cells.
func (a *Allocator) freeHeadroom(i int, target, demand, second []Rate) {
	capacity, kept := a.column[0], a.column[1]
	var all, margin Rate
	for k := range a.k {
		c := k*a.n + i
		asked := demand[c]
		if a.clamped != nil {
			asked = a.clamped[c]
		}
		capacity[k] = max(0, target[c]-asked)
		if k == 0 && a.insured {
			capacity[k] = max(0, capacity[k]-a.insurance[i])
		}
		all += capacity[k]
		if second[c] <= 0 {
			margin += asked/marginOfDemand + a.base[c]/marginOfBase
		}
	}
	clear(kept)
	a.s.addShare(kept, capacity, min(margin, all), all)
	r := a.spare
	for k := range a.k {
		c, class := k*a.n+i, &r.classes[k]
		r.free[c], r.want[c] = capacity[k]-kept[k], 0
		target[c] -= r.free[c]
		if second[c] > 0 {
			both := addSaturating(demand[c], second[c])
			if a.limits != nil {
				both = min(both, a.limits[c])
			}
			r.want[c] = max(0, both-target[c])
			// A cell first serves its lower-priority demand from its own headroom. Only the
			// remaining headroom is redistributed.
			own := min(r.want[c], r.free[c])
			target[c] = target[c] + own
			r.free[c] = r.free[c] - own
			r.want[c] = r.want[c] - own
		}
		class.free += r.free[c]
		class.want = addSaturating(class.want, r.want[c])
	}
}

// lendSpare lends unused headroom between classes, in priority order, to serve the lower-priority
// demand of ShareSpare.
func (a *Allocator) lendSpare() {
	classes := a.spare.classes
	for k := range classes {
		c, first := &classes[k], &a.classes[a.classIndex[k]]
		c.got = min(c.want, c.free)
		c.left, c.mayLend = c.free-c.got, first.lendMax-first.lent
	}
	for k := range classes {
		c, first := &classes[k], &a.classes[a.classIndex[k]]
		want := min(c.want-c.got, first.borrowMax-max(-a.Lent(k), first.borrowed))
		for v := len(classes) - 1; v >= 0 && want > 0; v-- {
			from := &classes[v]
			x := min(want, from.left, from.mayLend)
			from.left, from.mayLend = from.left-x, from.mayLend-x
			c.got = c.got + x
			want = want - x
		}
	}
}

func addSaturating(a, b Rate) Rate { return a + min(b, math.MaxInt64-a) }
