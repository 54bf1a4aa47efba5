package share

import (
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/tenant"
)

// The allocator divides a class's rate among nodes without regard to tenants, so a tenant would
// gain by sending to more nodes or by requesting more. The rate of an overloaded class with fair
// sharing is therefore divided again, by water-filling: all tenants in the cluster are capped at
// one common level, and each node gets the sum of its tenants' capped rates.

// Curve describes how much the tenants of one class at one node would use at any per-tenant cap
// (level). It lists groups of tenants in ascending order of demand per weight.
type Curve []Group

// Group aggregates tenants with a similar demand per weight.
type Group struct {
	Demand allocator.Rate
	// Weight is in units of WholeTenant. A tenant's weight is split over its nodes.
	Weight int64
}

// WholeTenant is the weight of an ordinary tenant that appears at one node.
const WholeTenant = 1 << 20

// Division is the state of dividing one fair class over the nodes, according to their tenants.
type Division struct {
	Curves []Curve // by roster position; nil where unknown
	// Level is the rate of a busy tenant of weight 1, or 0 if the class is not overloaded.
	Level allocator.Rate
	// Moved is the rate that the division added to each node's target; it may be negative.
	Moved []allocator.Rate

	cells []cell
}

// cell holds the bounds on the rate that the division gives to one node.
type cell struct {
	floor, ceiling allocator.Rate
	capped         bool // ceiling is the node's configured cap
}

// OverCap applies to a node whose demand exceeds its configured cap. It returns the sum of the fair
// shares of the node's tenants, divided by that cap. For any other node it returns 0.
func (d *Division) OverCap(position int) float64 {
	if c := d.cells[position]; c.capped {
		return float64(d.Curves[position].at(d.Level)) / float64(max(c.ceiling, 1))
	}
	return 0
}

// SetCurve replaces a node's demand curve in class k. It retains c.
func (b *Budget) SetCurve(k, position int, c Curve) {
	if d := b.Divisions[k]; !slices.Equal(d.Curves[position], c) {
		d.Curves[position] = c
		b.invalidate()
	}
}

func newDivisions(fair []*tenant.FairConfig, nodes int) []*Division {
	divisions := make([]*Division, len(fair))
	for k, f := range fair {
		if f != nil {
			divisions[k] = &Division{Curves: make([]Curve, nodes), Moved: make([]allocator.Rate, nodes), cells: make([]cell, nodes)}
		}
	}
	return divisions
}

// at returns the tenants' total use if each is capped at level. The group with the highest demand
// is not capped at its reported demand. The caller caps the total at the node's overall demand
// instead, which reflects an increase much sooner than the curve does.
func (c Curve) at(level allocator.Rate) (sum allocator.Rate) {
	if len(c) == 0 {
		return level
	}
	for i, g := range c {
		part := g.part(level)
		if i < len(c)-1 {
			part = min(part, g.Demand)
		}
		sum += part
	}
	return sum
}

// exceeds reports whether some tenants demand more than their fair shares at level.
func (c Curve) exceeds(level allocator.Rate) bool {
	return slices.ContainsFunc(c, func(g Group) bool { return g.Demand > g.part(level) })
}

// part returns the sum of the group's fair shares at level.
func (g Group) part(level allocator.Rate) allocator.Rate {
	if hi, lo := bits.Mul64(uint64(level), uint64(g.Weight)); hi < WholeTenant/2 {
		return min(bucket.MaxRate, allocator.Rate(hi*(1<<64/WholeTenant)+lo/WholeTenant))
	}
	return bucket.MaxRate
}

// divideByTenants moves target rate between nodes in b.Target, so that the tenants of each class
// with fair sharing get equal treatment at all nodes. Each class's total and headroom, and its
// floors and caps at each node, are preserved.
func (b *Budget) divideByTenants(demand, repeats []allocator.Rate) {
	if len(b.Divisions) == 0 {
		return
	}
	n := len(b.Total)
	spec := &b.Doc.Spec
	for k, d := range b.Divisions {
		if d == nil {
			continue
		}
		target := b.Target[k*n : k*n+n]
		for i := range d.cells {
			c := cell{ceiling: min(demand[k*n+i], spec.Budget) + min(repeats[k*n+i], spec.Budget)}
			if demand[k*n+i] > spec.Budget {
				c.ceiling++ // a node whose demand exceeds the entire budget counts as overloaded
			}
			if spec.Caps != nil && spec.Caps[k] != nil && spec.Caps[k][i] >= 0 {
				c.ceiling, c.capped = min(c.ceiling, spec.Caps[k][i]), c.ceiling > spec.Caps[k][i]
			}
			if spec.Floors != nil && spec.Floors[k] != nil {
				c.floor = min(spec.Floors[k][i], target[i]) // a node that is not live has no floor
			}
			d.cells[i] = cell{c.floor, max(c.ceiling, c.floor), c.capped}
		}
		d.divide(target)
		if b.shed.alloc != nil { // adapt has lowered the limit, so compute Level from the lowered targets
			moved := slices.Clone(d.Moved)
			d.divide(b.shed.target[k*n : k*n+n])
			d.Moved = moved
		}
	}
}

func (d *Division) use(i int, level allocator.Rate) allocator.Rate {
	return min(max(d.Curves[i].at(level), d.cells[i].floor), d.cells[i].ceiling)
}

// left returns how much of pool remains if tenants are capped at level. The result is negative if
// the pool is too small.
func (d *Division) left(pool, level allocator.Rate) allocator.Rate {
	for i := 0; i < len(d.cells) && pool >= 0; i++ {
		pool -= d.use(i, level)
	}
	return pool
}

func (d *Division) divide(target []allocator.Rate) {
	clear(d.Moved)
	d.Level = 0
	var pool allocator.Rate
	for i, c := range d.cells {
		d.cells[i].floor = min(c.floor, target[i])
		pool += min(target[i], c.ceiling)
	}
	low, high := allocator.Rate(0), allocator.Rate(1<<62)
	if pool == 0 || d.left(pool, high) >= 0 {
		return
	}
	for high-low > 1 {
		if mid := (low + high) / 2; d.left(pool, mid) >= 0 {
			low = mid
		} else {
			high = mid
		}
	}
	d.Level = max(low, 1)
	rest := d.left(pool, low)
	for i, c := range d.cells {
		use := min(d.use(i, low)+rest, d.use(i, high))
		rest -= use - d.use(i, low)
		d.Moved[i] = use - min(target[i], c.ceiling)
		target[i] += d.Moved[i]
	}
}
