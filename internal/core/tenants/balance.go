package tenants

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Every node compares what a tenant got at all nodes with its part, from the rates in the
// rows. The difference changes the tenant's weight in two cases: the class has credits, or
// the tenant moves, which leaves shares a step behind it.
//
// Nodes need not agree. Each applies its figure to its own piece of the weight, and publishes
// the result in its curve, so all still compute the same targets.

// balance is how a tenant has fared over all nodes. Service is in units for each unit of
// weight, counted by dominant resource.
type balance struct {
	credit float64 // service; negative if it got more than its part
	served float64 // the rate of service at the last update
	left   float64 // its demand at the nodes that it has left since then
	wasted float64 // the rate of service that its moves leave unused
	moving float64 // for how many more seconds
	boost  float64 // its weight counts 1+boost times
}

func (c *class) updateBalances(now int64, tick time.Duration) {
	elapsed, level := time.Duration(now-c.balancedAt).Seconds(), min(c.level(), units(c.budget.Doc.Spec.Budget))
	c.balancedAt = now
	c.credits.advance(elapsed, level)
	for _, x := range c.known {
		c.noteMoves(x, elapsed, level, tick)
		c.updateBalance(x, elapsed, level)
	}
}

// noteMoves charges a tenant for the share that stays behind when it leaves a node. Otherwise
// the other tenants would pay for its moves.
func (c *class) noteMoves(x *tenant, elapsed, level float64, tick time.Duration) {
	waste := 0.0
	if x.moving = max(x.moving-elapsed, 0); x.move() > slightMove {
		x.moving, waste = movingFor*c.window, min(x.move().demand(x.left, false)/x.weight, level)*wastedTicks*tick.Seconds()
	}
	x.left, x.wasted = 0, (x.wasted*c.window+waste)/(c.window+elapsed)
}

func (c *class) updateBalance(x *tenant, elapsed, level float64) {
	served, refused := x.counted(x.used)/x.weight, x.counted(x.refused)/x.weight
	for _, r := range x.reports {
		served, refused = served+r.counted(r.used)/x.weight, refused+r.counted(r.refused)/x.weight
	}
	// The last term undoes the averaging, whose delay would make the weight overshoot.
	got := served*elapsed + (served-x.served)*c.window
	x.served = served
	full, due := ramp*c.window*level, max(level-x.wasted, 0)
	if c.credits.span == 0 {
		due = min(due, served+refused)
		x.credit /= 1 + elapsed/(balanceWindows*c.window)
	}
	if level == 0 {
		x.boost = 0
		return
	}
	least, most := -full, c.credits.maxCredit
	if x.moving > 0 {
		most = max(most, full)
	}
	x.credit = min(max(x.credit+due*elapsed-got, least), most)
	if x.boost = min(max(x.credit/full, 0), 1); x.moving > 0 && x.credit < 0 {
		x.boost = debtCut * x.credit / full
	}
}

// credits is what a class with credits remembers beyond the balances of its known tenants.
type credits struct {
	span      float64 // seconds; 0 without credits
	total     float64 // the service of a tenant that was always busy
	maxCredit float64 // the part of that within about the last span
	absent    map[epoch.TenantID]absence
}

// absence is a tenant's balance and credits.total when the tenant was last known.
type absence struct{ credit, total float64 }

func (c *credits) configure(span time.Duration) {
	if span == 0 {
		*c = credits{}
	} else if c.span = span.Seconds(); c.absent == nil {
		c.absent = map[epoch.TenantID]absence{}
	}
}

func (c *credits) advance(elapsed, level float64) {
	if c.span > 0 {
		c.total += level * elapsed
		c.maxCredit = (c.maxCredit + level*elapsed) / (1 + elapsed/c.span)
	}
}

func (c *credits) save(id epoch.TenantID, credit float64) {
	if c.span > 0 {
		c.absent[id] = absence{credit, c.total}
	}
}

// restore returns what a tenant is owed after its absence. A new one has lent nothing.
func (c *credits) restore(id epoch.TenantID) float64 {
	a, ok := c.absent[id]
	if !ok {
		return 0
	}
	delete(c.absent, id)
	return min(a.credit+c.total-a.total, c.maxCredit)
}

// trim forgets the unnamed tenants that have been absent longest, once there are too many.
func (c *credits) trim(named map[epoch.TenantID]float64) {
	if len(c.absent) <= maxKnown {
		return
	}
	ids := slices.SortedFunc(maps.Keys(c.absent), func(a, b epoch.TenantID) int {
		return cmp.Or(cmp.Compare(c.absent[b].total, c.absent[a].total), cmp.Compare(a, b))
	})
	for _, id := range ids[maxKnown/2:] {
		if named[id] == 0 {
			delete(c.absent, id)
		}
	}
}
