package tenants

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Using the rates in the gossip rows, every node compares the service that a tenant gets in the
// entire cluster with the tenant's fair share. The difference changes the tenant's weight in two
// cases: the class has credits, or the tenant moves between nodes faster than the nodes' shares can
// follow.
//
// Nodes need not agree on the difference. Each node applies its own figure to its own part of the
// tenant's weight and publishes the result in its demand curve, so all nodes still compute the same
// targets.
//
// A tenant's credit is capped at what a busy tenant received in about the last credits duration.

// balance compares the service that a tenant gets in the entire cluster with its fair share.
// Service is the units admitted, divided by the tenant's weight. A request that is charged to
// several budgets counts by the one of which it uses the largest fraction (its dominant resource).
type balance struct {
	credit float64 // service due to the tenant; negative if it got more than its fair share
	served float64 // the rate of service at the last update
	left   float64 // the tenant's demand at the nodes that it has left since the last update
	wasted float64 // the rate of service that goes unused because the tenant moves
	moving float64 // remaining seconds for which the tenant counts as moving
	boost  float64 // the tenant's weight is multiplied by 1+boost
}

func (c *class) updateBalances(now int64, tick time.Duration) {
	elapsed, level := time.Duration(now-c.balancedAt).Seconds(), min(c.level(), units(c.budget.Doc.Spec.Budget))
	c.balancedAt = now
	c.credits.advance(elapsed, level)
	for _, x := range c.known {
		c.noteMoves(x, elapsed, level, tick)
		c.updateBalance(x, elapsed, level)
	}
	c.publishService(elapsed)
}

// noteMoves charges a tenant for the capacity that stays unused for a moment at a node to which the
// tenant has stopped sending. Otherwise the other tenants would pay for its moves between nodes.
func (c *class) noteMoves(x *tenant, elapsed, level float64, tick time.Duration) {
	waste := 0.0
	x.moving = max(x.moving-elapsed, 0)
	if x.move() > slightMove {
		x.moving, waste = movingFor*c.window, min(x.move().demand(x.left, false)/x.weight, level)*wastedTicks*tick.Seconds()
	}
	x.left, x.wasted = 0, (x.wasted*c.window+waste)/(c.window+elapsed)
}

func (c *class) updateBalance(x *tenant, elapsed, level float64) {
	served, refused := x.counted(x.used)/x.weight, x.counted(x.refused)/x.weight
	for _, r := range x.reports {
		served, refused = served+r.counted(r.used)/x.weight, refused+r.counted(r.refused)/x.weight
	}
	// Estimate the units served since the last update. served is a moving average, and the second
	// term compensates for its lag, which would otherwise make the tenant's weight overshoot.
	got := served*elapsed + (served-x.served)*c.window
	x.served = served
	c.addService(x.id, got)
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
	x.boost = min(max(x.credit/full, 0), 1)
	if x.moving > 0 && x.credit < 0 {
		x.boost = debtCut * x.credit / full
	}
}

// credits is the class-wide state for repaying tenants that got less than their fair share. The
// balances of active tenants are stored with those tenants.
type credits struct {
	span      float64 // seconds; 0 without credits
	total     float64 // cumulative service of a hypothetical tenant that was always busy
	maxCredit float64 // the maximum credit of a tenant: the growth of total during roughly the last span seconds
	absent    map[epoch.TenantID]absence
}

// absence records an inactive tenant's credit, and the value of credits.total, at the time when the
// tenant was last active.
type absence struct{ credit, total float64 }

func (c *credits) configure(span time.Duration) {
	if span == 0 {
		*c = credits{}
	} else {
		c.span = span.Seconds()
		if c.absent == nil {
			c.absent = map[epoch.TenantID]absence{}
		}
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

// restore returns a tenant's credit after its absence. A new tenant has none.
func (c *credits) restore(id epoch.TenantID) float64 {
	a, ok := c.absent[id]
	if !ok {
		return 0
	}
	delete(c.absent, id)
	return min(a.credit+c.total-a.total, c.maxCredit)
}

// trim evicts the tenants that have been absent longest, once there are too many. Tenants named in
// the configuration are kept.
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
