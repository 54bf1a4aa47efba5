package service

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/sim/central"
	"github.com/subak-io/subak/internal/sim/engine"
)

// RunCentral runs the trial on one central limiter. Of the budget's settings, that limiter has only
// the reserves, the burst, and which classes are fair.
func (t Trial) RunCentral() Result {
	budget := t.Setup.Document().Budgets[0]
	cfg := central.Config{Burst: cmp.Or(t.burst, budget.Burst), Largest: float64(t.Setup.MaxCost)}
	to := &reference{world: &engine.World{}} // without hosts, a world is only a queue of events
	for k, class := range budget.Spec.Classes {
		var tenants map[string]int
		if settings := budget.TenantsOf(class.Name); settings != nil && settings.Fair != nil {
			tenants = t.tenantsOf(k)
		}
		to.tenants = append(to.tenants, tenants)
		cfg.Tenants = append(cfg.Tenants, len(tenants))
		cfg.Reserves = append(cfg.Reserves, perSecond(class.Reservation))
	}
	to.limiter = central.New(cfg)
	return t.send(to.world, to)
}

// tenantsOf numbers the tenants that send requests of a class.
func (t Trial) tenantsOf(class int) map[string]int {
	numbers := map[string]int{}
	add := func(r engine.Request) {
		if _, known := numbers[r.Tenant]; !known && r.Class == class {
			numbers[r.Tenant] = len(numbers)
		}
	}
	for _, g := range t.Groups {
		add(g.Request)
	}
	for _, s := range t.Streams {
		add(s.Request)
	}
	return numbers
}

// reference passes the requests of all nodes to the central limiter.
type reference struct {
	world   *engine.World
	limiter *central.Limiter
	tenants []map[string]int // by class; nil unless the class is fair
	units   int64
}

func (c *reference) serve(_ int, r engine.Request, done func(bool, time.Duration)) {
	served := c.limiter.Admit(time.Duration(c.world.Now), r.Class, c.tenants[r.Class][r.Tenant], float64(r.Cost))
	if served {
		c.units += r.Cost
	}
	done(served, 0)
}

func (c *reference) admitted() int64 { return c.units }
