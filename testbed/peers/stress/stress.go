// Package stress checks that a limiter admits no excess while all cores request a hundred times its
// rate. No window of any length may admit more than rate x length + burst, plus one token per core.
//
// The token buckets start full and the load then keeps them empty, so admissions stay right at the
// bound and a single extra token is detected. The buckets are large enough for cores to lease
// tokens. Each admission's timestamp is taken just before its decision.
package stress

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	times = 100  // minimum offered load, as a multiple of the rate
	spare = 1.25 // safety margin for the calibration run
	burst = 100 * time.Millisecond
)

// outcome holds the counts of one stress run.
type outcome struct {
	offered, admitted int64
	rate              int64 // units per second
	took              time.Duration
	over              int64 // excess over rate*t + burst in the worst window; negative if the bound was not reached
}

// Case is a stress test of length span. coarse selects the limiter's coarse clock, and
// name describes that choice.
func Case(id, name string, now func() int64, coarse bool, span time.Duration) measure.Case {
	cores := runtime.GOMAXPROCS(0)
	what := fmt.Sprintf("%d cores offer over %d times the rate for %v, %s; every token is counted", cores, times, span, name)
	return measure.Experiment(id, what, func(ctx context.Context) ([]float64, error) {
		o, err := runStress(ctx, now, coarse, span)
		earned := float64(o.rate) * o.took.Seconds()
		return []float64{float64(o.over), float64(o.offered) / earned, 100 * float64(o.admitted) / earned, float64(o.admitted)}, err
	}, []string{"over rate*t + burst, worst window", "offered beside the rate", "rate that was used", "admitted"},
		measure.Expectation{ID: id, What: "tokens above rate*t + burst, in the worst window of any length", Goal: float64(cores), Unit: "tokens"},
		measure.Expectation{ID: id + "-offered", What: "what was offered, in multiples of the rate", Sense: measure.NoBound, Unit: "x"},
		measure.Expectation{ID: id + "-used", What: "how much of the rate was admitted", Sense: measure.NoBound, Unit: "%"},
		measure.Expectation{ID: id + "-admitted", What: "how much was admitted", Sense: measure.NoBound, Unit: "tokens"})
}

// newLimiter makes a limiter of two classes with a small burst.
func newLimiter(now int64, perSecond int64, coarse bool) *enforce.Limiter {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Burst: burst, Revocable: true, CoarseClock: coarse}, now)
	r := allocator.Rate(perSecond) * allocator.Unit
	l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r - r/3, r / 3}}})
	return l
}

// runStress stresses a limiter whose rate is calibrated to a hundredth of the decisions that all
// cores can make.
func runStress(ctx context.Context, now func() int64, coarse bool, span time.Duration) (outcome, error) {
	trial, _ := run(ctx, now, coarse, 1000, min(span/10, 300*time.Millisecond))
	o, admissions := run(ctx, now, coarse, max(int64(float64(trial.offered)/trial.took.Seconds()/(times*spare)), 1000), span)
	slices.SortFunc(admissions, func(a, b bound.Admission) int { return int(a.At - b.At) })
	report, err := bound.Check(bound.Config{Limit: allocator.Rate(o.rate) * allocator.Unit, Burst: burst}, admissions)
	if err != nil {
		return o, fmt.Errorf("stress: %w", err)
	}
	o.over = report.Level - report.LevelMax
	whole := o.admitted - int64(float64(o.rate)*(o.took+burst).Seconds())
	o.over = max(o.over, whole)
	return o, ctx.Err()
}

// run makes decisions as fast as possible on all cores, and records every admission.
func run(ctx context.Context, now func() int64, coarse bool, perSecond int64, span time.Duration) (outcome, []bound.Admission) {
	var stop atomic.Bool
	defer context.AfterFunc(ctx, func() { stop.Store(true) })()
	cores := runtime.GOMAXPROCS(0)
	all := make([][]bound.Admission, cores)
	offered := make([]int64, cores)
	capacity := int(float64(perSecond)*(span+burst).Seconds()) + 64
	start := time.Now()
	l := newLimiter(now(), perSecond, coarse)
	time.Sleep(2 * burst) // buckets begin empty
	timer := time.AfterFunc(span, func() { stop.Store(true) })
	defer timer.Stop()
	var wg sync.WaitGroup
	for i := range cores {
		wg.Go(func() {
			mine, asked := make([]bound.Admission, 0, capacity), int64(0)
			for !stop.Load() {
				for k := range 64 {
					at := now()
					if l.Prepaid(k&1, 1) || l.DecideRequest(at, &enforce.Request{Class: k & 1, Cost: 1}, nil).OK {
						mine = append(mine, bound.Admission{At: at, Cost: 1})
					}
				}
				asked += 64
			}
			all[i] = mine
			offered[i] = asked
		})
	}
	wg.Wait()
	o := outcome{rate: perSecond, took: time.Since(start)}
	var sum []bound.Admission
	for i := range all {
		o.offered += offered[i]
		sum = append(sum, all[i]...)
	}
	o.admitted = int64(len(sum))
	return o, sum
}
