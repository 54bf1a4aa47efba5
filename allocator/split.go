package allocator

import (
	"fmt"
	"math"
	"math/bits"
)

// Split divides share, the total rate that a node may currently enforce, among its classes. While
// loans between nodes are still changing, share differs from the sum of the node's targets. It is
// assigned in this order:
//
//  1. min(target, base in force) of each class, by priority;
//  2. the rest of each class's target, by priority;
//  3. the remainder in proportion to base, within caps. If the node has no base
//     in force, the configured base or the reservations give the proportions.
//
// dst (one rate for each class) adds up to at most share; any excess over the caps stays unused.
// target is the class-major result of Allocate. Split allocates no memory, and panics on a wrong
// length, which is a programming error.
func (a *Allocator) Split(dst []Rate, share Rate, node int, target []Rate) {
	a.split(dst, share, node, target, false)
}

// SplitRevocable is like Split, for a node whose classes can use each other's unused tokens. It
// gives each class its entire base, by priority, before any class gets more than its base. A class
// whose target includes capacity borrowed from another class takes that class's unused tokens
// instead. The lending class can thus reclaim its entire base immediately, without waiting for the
// next allocation.
//
// All classes compete for such tokens, so a class first gets the part of its target that comes from
// its own reservation at other nodes. A class that may not lend keeps no base above its target. Mode
// PoolFirst makes neither exception.
func (a *Allocator) SplitRevocable(dst []Rate, share Rate, node int, target []Rate) {
	a.split(dst, share, node, target, true)
}

func (a *Allocator) split(dst []Rate, share Rate, node int, target []Rate, keepBase bool) {
	if len(dst) != a.k || len(target) != a.n*a.k {
		panic(fmt.Sprintf("allocator: split of %d classes and %d cells, want %d and %d", len(dst), len(target), a.k, a.n*a.k))
	}
	share = max(0, share)
	for k := range dst {
		c := k*a.n + node
		dst[k] = min(target[c], a.base[c], share)
		share -= dst[k]
	}
	if keepBase {
		share = a.keepBases(dst, share, node, target)
	}
	for k := range dst {
		x := min(max(target[k*a.n+node]-dst[k], 0), share)
		dst[k] += x
		share -= x
	}
	if share > 0 {
		a.splitLeftover(dst, share, node)
	}
}

// keepBases raises dst to the classes' bases as SplitRevocable describes, and returns the rest of
// share.
func (a *Allocator) keepBases(dst []Rate, share Rate, node int, target []Rate) Rate {
	raise := func(k int, to Rate) {
		x := min(max(to-dst[k], 0), share)
		dst[k] += x
		share -= x
	}
	pooled := a.spec.Mode == PoolFirst
	for k := range dst {
		if !pooled && target[k*a.n+node] > a.base[k*a.n+node] {
			raise(k, a.ownPart(k, node, target))
		}
	}
	for k := range dst {
		if pooled || a.spec.Classes[k].Lend != 0 {
			raise(k, a.base[k*a.n+node])
		}
	}
	return share
}

// ownPart returns how much of a target above a cell's base the class's own reservation covers, with
// that base. The unused bases of the class cover the same fraction of every cell's excess.
func (a *Allocator) ownPart(k, node int, target []Rate) Rate {
	base, own := a.row(a.base, k), a.row(target, k)
	met, excess, _ := needs(own, base)
	unused := a.classes[a.classIndex[k]].reserve - met
	if unused >= excess {
		return own[node]
	}
	hi, lo := bits.Mul64(uint64(own[node]-base[node]), uint64(max(unused, 0)))
	part, _ := bits.Div64(hi, lo, uint64(excess))
	return base[node] + Rate(part)
}

// splitLeftover adds share to dst in proportion to base, within caps.
func (a *Allocator) splitLeftover(dst []Rate, share Rate, node int) {
	weight, capacity := a.column[0], a.column[1]
	var sum Rate
	for k := range weight {
		weight[k] = a.base[k*a.n+node]
		sum += weight[k]
	}
	if sum == 0 {
		a.configured(weight, node)
	}
	for k := range capacity {
		capacity[k] = math.MaxInt64
		if a.limits != nil {
			capacity[k] = max(0, a.limits[k*a.n+node]-dst[k])
		}
	}
	a.s.addFill(dst, capacity, weight, share)
}
