//go:build linux

package run

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Timing of the polls during a demand step. Each poll reads the current shares
// ([api.Client.Shares]), which costs the node about 50 us and does not involve its event loop.
const (
	stepEvery = 10 * time.Millisecond
	stepEarly = 100 * time.Millisecond // start this early, to read the previous share
	stepEnd   = 50 * time.Millisecond  // stop this early, to read the target
	// stepWake is how long before the end of a demand step the node's status is first queried. The
	// early query is needed because a node refreshes its status, four times a second, only while it
	// is being queried.
	stepWake = 400 * time.Millisecond
	// reached is the fraction of the target at which a step is complete.
	reached = 0.99
)

// timeSteps measures the reaction time to each of the scenario's demand steps.
func (r *session) timeSteps(ctx context.Context) {
	next := 0
	for _, p := range r.outline().Phases {
		if p.Name == scenario.StepPhase(next) {
			s, err := r.timeStep(ctx, r.top.Index(r.spec.Steps.At(next)), p.From, p.To)
			if err != nil {
				return // the run was cancelled
			}
			note(r.record, &r.record.steps, s)
			next++
		}
	}
}

type reading struct {
	at    time.Duration
	share float64
}

// timeStep measures the demand step at node i during the given period.
func (r *session) timeStep(ctx context.Context, i int, from, to time.Duration) (evidence.Step, error) {
	if err := r.until(ctx, from-stepEarly); err != nil {
		return evidence.Step{}, err
	}
	client := r.cluster.Client(i)
	var all []reading
	ticker := time.NewTicker(stepEvery)
	defer ticker.Stop()
	woken := false
	for r.record.now() < to-stepEnd {
		if !woken && r.record.now() >= to-stepWake {
			woken = true
			_, _ = client.Status(ctx) // triggers a refresh for the next call
		}
		// The node reads its share between request and response. Use the later time, so that no step
		// seems faster than it was.
		s, _ := client.Shares(ctx) // on error, s has no budgets
		for _, b := range s.Budgets {
			if b.Name == rig.BudgetName {
				all = append(all, reading{r.record.now(), b.Total})
			}
		}
		select {
		case <-ctx.Done():
			return evidence.Step{}, context.Cause(ctx)
		case <-ticker.C:
		}
	}
	status, _ := client.Status(ctx) // on error the target is 0, which counts as never reached
	s := stepOf(i, from, rig.Budget(&status).Target, all)
	r.record.eventAt(from, "step", i, "step", "%s", rise(s, all))
	return s, nil
}

// rise describes when the share reached various percentages of its target.
func rise(s evidence.Step, all []reading) string {
	var parts []string
	for _, percent := range []float64{50, 80, 90, 95, 98, 99} {
		at := "never"
		for _, x := range all {
			if x.at > s.At && x.share >= percent/100*s.Target {
				at = (x.at - s.At).Round(time.Millisecond).String()
				break
			}
		}
		parts = append(parts, fmt.Sprintf("%.0f %%: %s", percent, at))
	}
	return strings.Join(parts, ", ")
}

// stepOf finds the first sample in which the share reached its target.
func stepOf(i int, from time.Duration, target float64, all []reading) evidence.Step {
	s := evidence.Step{Node: i, At: from, Target: target, Took: -1}
	for _, x := range all {
		if x.at <= from {
			s.Before = x.share
		}
		if s.Took < 0 && x.at > from && target > 0 && x.share >= reached*target {
			s.Took = x.at - from
		}
	}
	return s
}
