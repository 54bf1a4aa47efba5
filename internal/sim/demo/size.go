package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// The limits that the demo chooses from, in requests/s. Below limitLeast, chance decides how
// many requests arrive in a half second.
const (
	limitMost  = 1000
	limitLeast = 300
	limitStep  = 100
)

const (
	// offeredMost is the load of the busiest phase, in percent of the limit.
	offeredMost = 255
	// usable is the percentage of the measured capacity that the demo plans with. It runs
	// beside the user's programs, which may take more a moment later.
	usable     = 50
	measureFor = 700 * time.Millisecond
	playsMost  = 3
)

// fittingLimit returns the largest limit at which a machine that carries so many bare requests
// a second can play p, or limitLeast.
func fittingLimit(p *plan, carries int64) int64 {
	for limit := int64(limitMost); limit > limitLeast; limit -= limitStep {
		work := rig.MachineWork{Offered: limit * offeredMost / 100, Admitted: limit, Nodes: len(p.nodes), Tick: p.tick}
		if work.Need() <= carries*usable/100 {
			return limit
		}
	}
	return limitLeast
}

// playSized starts a cluster and calls play, which returns why its run proves nothing, if so.
// Unless the user has set the limit, a void run is played again with half of it. The caller
// must close the cluster of the last run.
func playSized(ctx context.Context, opt Options, ui *report.Screen, planFor func(limit int64, scale float64) plan,
	play func(*cluster) (void []string, err error),
) (*cluster, error) {
	plays := 1
	if opt.Limit == 0 {
		m, err := rig.MeasureMachine(ctx, measureFor)
		if err != nil {
			return nil, fmt.Errorf("demo: %w", err)
		}
		full := planFor(limitMost, opt.Scale)
		if opt.Limit, plays = fittingLimit(&full, m.Rate), playsMost; opt.Limit < limitMost {
			ui.Say("this machine carries %s bare requests/s at the moment, so the demo plays at %d %% of its size", comma(int(m.Rate)), 100*opt.Limit/limitMost)
		}
	}
	for ; ; opt.Limit = max(limitLeast, opt.Limit/2) {
		c, err := newCluster(opt, ui, planFor(opt.Limit, opt.Scale))
		if err != nil {
			return nil, err
		}
		var void []string
		if err = c.up(ctx); err == nil {
			void, err = play(c)
		}
		if plays--; err == nil && (len(void) == 0 || plays == 0) {
			return c, nil
		}
		if c.close(); err != nil {
			return nil, err
		}
		ui.Say("\nthis run proves nothing (%s), so the demo plays again\n", void[0])
	}
}
