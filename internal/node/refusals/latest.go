package refusals

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// refusalStep is a step of the series in which a limit has refused clients.
type refusalStep struct {
	limit overview.Subject
	ended time.Time
}

// step ends a step of the series, and records which limit has refused clients in it.
//
// A series does not show that. It also has the refusals that a frontend in shadow mode has overridden,
// and those for which another limit is the cause. Only the cells distinguish them.
func (c *Collector) step(now time.Time) {
	refusing := c.recorder.step(now)
	if len(refusing) == 0 { // spare a node without refusals the work of a tally
		return
	}
	cells := slices.DeleteFunc(c.tally(now, question{}).cells, func(cell overview.Cell) bool { return cell.Shadow || !refusing[cell.Subject] })
	if len(cells) == 0 {
		return
	}
	first := slices.MinFunc(cells, func(a, b overview.Cell) int {
		return cmp.Or(cmp.Compare(b.Weight(), a.Weight()), cmp.Compare(a.Name, b.Name))
	})
	c.lastRefusal.Store(&refusalStep{first.Subject, now})
}

// latest returns the limit that last refused a notable part of its traffic, if it still exists and its chart reaches back that far.
func (c *Collector) latest(now time.Time) (limit overview.Subject, ago time.Duration) {
	last := c.lastRefusal.Load()
	if last == nil || !c.exists(last.limit) {
		return overview.Subject{}, 0
	}
	age := int(now.Sub(last.ended) / overview.Step)
	if age >= overview.Steps {
		return overview.Subject{}, 0
	}
	return last.limit, time.Duration(age+1) * overview.Step
}

func (c *Collector) exists(limit overview.Subject) bool {
	if limit.Kind == api.OfKeyLimit {
		_, ok := c.deps.Keys.FactsOf(limit.Name)
		return ok
	}
	budgets, _ := c.deps.InForce()
	return slices.ContainsFunc(budgets, func(b gate.Budget) bool { return b.Name == limit.Name })
}
