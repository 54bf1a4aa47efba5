package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// The range of limits that the demo chooses from, in requests/s. Below minLimit, random variation
// dominates the number of requests that arrive in a half second.
const (
	maxLimit  = 1000
	minLimit  = 300
	limitStep = 100
)

const (
	// peakOfferedPercent is the load of the busiest phase, in percent of the limit.
	peakOfferedPercent = 200
	// usablePercent is the percentage of the machine's measured capacity that the demo plans to
	// use. The rest is a margin for the user's other programs, whose load may rise after the
	// measurement.
	usablePercent = 50
	measureFor    = 700 * time.Millisecond
	maxRuns       = 3
)

// fittingLimit returns the largest limit at which the machine can run plan p, but at least
// minLimit. capacity is the machine's measured rate of plain loopback HTTP requests per second.
func fittingLimit(p *plan, capacity int64) int64 {
	for limit := int64(maxLimit); limit > minLimit; limit -= limitStep {
		work := rig.MachineWork{Offered: limit * peakOfferedPercent / 100, Admitted: limit, Nodes: len(p.nodes), Tick: p.tick}
		if work.Need() <= capacity*usablePercent/100 {
			return limit
		}
	}
	return minLimit
}

// runSized starts a cluster and calls run, which returns the reasons why its run is inconclusive,
// if any. Unless the user has set the limit, an inconclusive run is repeated with half the limit.
// The caller must close the returned cluster.
func runSized(ctx context.Context, opt Options, ui *report.Screen, planFor func(limit int64, scale float64) plan,
	run func(*cluster) (void []string, err error),
) (*cluster, error) {
	runs := 1
	if opt.Limit == 0 {
		m, err := rig.MeasureMachine(ctx, measureFor)
		if err != nil {
			return nil, fmt.Errorf("demo: %w", err)
		}
		full := planFor(maxLimit, opt.Scale)
		opt.Limit = fittingLimit(&full, m.Rate)
		runs = maxRuns
		if opt.Limit < maxLimit {
			ui.Say("this machine handles %s plain HTTP requests/s at the moment, so the demo runs at %d %% of its size", comma(int(m.Rate)), 100*opt.Limit/maxLimit)
		}
	}
	for ; ; opt.Limit = max(minLimit, opt.Limit/2) {
		c, err := newCluster(opt, ui, planFor(opt.Limit, opt.Scale))
		if err != nil {
			return nil, err
		}
		var void []string
		if err = c.up(ctx); err == nil {
			void, err = run(c)
		}
		if runs--; err == nil && (len(void) == 0 || runs == 0) {
			return c, nil
		}
		c.close()
		if err != nil {
			return nil, err
		}
		ui.Say("\nthis run is inconclusive (%s), so the demo runs again\n", void[0])
	}
}
