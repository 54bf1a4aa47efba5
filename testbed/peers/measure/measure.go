// Package measure runs side-by-side benchmarks and checks expectations about their ratios.
//
// # Model
//
// A [Case] has sides, such as a Subak limiter and a third-party one. A round runs batches of all
// sides in turn, forwards and then backwards (A B B A ...), so that background load affects all
// sides alike. A side's figure for a round is the median of its batches. An [Expectation] relates
// the figures of two sides within each round, and its value is the median over the rounds. It
// therefore never compares figures that were taken minutes apart, and one bad batch or round barely
// moves it.
//
// An expectation has a goal, which is reported as met or not, and a regression bound, which alone
// decides whether the run fails.
//
// # Units
//
// Durations are [time.Duration]. Figures are float64 in the unit of their [Metric].
//
// The package reads no clock: sides report their own timings. It is not safe for concurrent use.
package measure

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"
)

// Reading holds the measurements of one batch of one side.
type Reading struct {
	Ops     int64         // operations that were completed
	Elapsed time.Duration // wall time of the batch
	CPU     time.Duration // CPU time of the server during the batch; 0 if not measured
	Mid     time.Duration // median latency; 0 if not measured
	Tail    time.Duration // 99th percentile of the latency; 0 if not measured
	Value   float64       // a custom figure; see [Value]
}

// Metric selects a figure that is derived from a [Reading].
type Metric uint8

// The metrics.
const (
	Nanos   Metric = iota // wall nanoseconds for each operation
	Rate                  // operations per second
	CPU                   // nanoseconds of CPU for each operation
	Busy                  // CPU time divided by wall time: the number of busy cores
	Mid                   // median latency, nanoseconds
	Tail                  // 99th percentile of the latency, nanoseconds
	Value                 // Reading.Value, in the expectation's unit
	Metrics = iota
)

// Of returns the metric's value for a reading, or NaN if the reading lacks the data.
func (m Metric) Of(r Reading) float64 {
	ops := float64(r.Ops)
	switch {
	case m == Value:
		return r.Value
	case r.Ops <= 0:
		return math.NaN()
	case m == Nanos:
		return float64(r.Elapsed) / ops
	case m == Rate && r.Elapsed > 0:
		return ops / r.Elapsed.Seconds()
	case m == CPU && r.CPU > 0:
		return float64(r.CPU) / ops
	case m == Busy && r.CPU > 0 && r.Elapsed > 0:
		return float64(r.CPU) / float64(r.Elapsed)
	case m == Mid && r.Mid > 0:
		return float64(r.Mid)
	case m == Tail && r.Tail > 0:
		return float64(r.Tail)
	}
	return math.NaN()
}

// Side is one of the implementations that a case compares.
type Side struct {
	Name string
	// Batch runs one batch of operations and returns its measurements.
	Batch func(context.Context) (Reading, error)
}

// Case is one benchmark that compares several sides.
type Case struct {
	// ID names the case: group/what.
	ID string
	// What describes one operation, in one line.
	What string
	// Show lists the metrics in the case's table, in column order.
	Show []Metric
	// Open, unless nil, sets up the sides and returns their cleanup.
	Open func(context.Context) (closed func(), err error)
	// Sides are run in turn. By convention, the first is Subak.
	Sides []Side
	// Batches is the number of batches per side in a round. 0 means 1.
	Batches int
	// Once marks a case whose single batch is a complete experiment, so that it runs only one
	// round.
	Once bool
	// RoundsDivisor, if above 1, divides the number of rounds of a slow case, rounding up.
	RoundsDivisor int
	// Expectations are checked against the figures of the sides.
	Expectations []Expectation
}

// Figures holds a case's results, indexed by round, side and metric. Each is the median over the
// batches.
type Figures [][][Metrics]float64

// Run runs the given number of rounds, and calls onRound, if not nil, after each. It stops at the
// first failed batch, and returns an error that names the side.
func (c *Case) Run(ctx context.Context, rounds int, onRound func(round int)) (Figures, error) {
	if c.Once {
		rounds = 1
	}
	if c.RoundsDivisor > 1 {
		rounds = (rounds + c.RoundsDivisor - 1) / c.RoundsDivisor
	}
	if c.Open != nil {
		closed, err := c.Open(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.ID, err)
		}
		defer closed()
	}
	var f Figures
	for r := range rounds {
		row, err := c.round(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s, round %d: %w", c.ID, r+1, err)
		}
		f = append(f, row)
		if onRound != nil {
			onRound(r)
		}
	}
	return f, nil
}

// round runs the batches of all sides, reversing the order of the sides on every second pass.
func (c *Case) round(ctx context.Context) ([][Metrics]float64, error) {
	got := make([][]Reading, len(c.Sides))
	for b := range max(c.Batches, 1) {
		for i := range c.Sides {
			if b%2 == 1 {
				i = len(c.Sides) - 1 - i
			}
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			r, err := c.Sides[i].Batch(ctx)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.Sides[i].Name, err)
			}
			got[i] = append(got[i], r)
		}
	}
	out := make([][Metrics]float64, len(c.Sides))
	for i, readings := range got {
		for m := range Metric(Metrics) {
			values := make([]float64, len(readings))
			for j, r := range readings {
				values[j] = m.Of(r)
			}
			out[i][m] = Median(values)
		}
	}
	return out, nil
}

// Over returns one side's value of metric m in every round.
func (f Figures) Over(side int, m Metric) []float64 {
	out := make([]float64, len(f))
	for r := range f {
		out[r] = f[r][side][m]
	}
	return out
}

// Median is the middle value, or the mean of the middle two. It is NaN if values is empty
// or contains NaN.
func Median(values []float64) float64 {
	if len(values) == 0 || slices.ContainsFunc(values, math.IsNaN) {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(values))
	mid := len(s) / 2
	if len(s)%2 == 1 {
		return s[mid]
	}
	return s[mid-1] + (s[mid]-s[mid-1])/2
}

// String returns the metric's name in JSON reports.
func (m Metric) String() string {
	return [Metrics]string{"ns_per_op", "ops_per_second", "cpu_ns_per_op", "cores_busy", "p50_ns", "p99_ns", "value"}[m]
}

// Experiment returns a case that calls run once, to get one value for each expectation. names
// labels the values. Experiment sets the Metric, Relation and Side of each expectation.
func Experiment(id, what string, run func(context.Context) ([]float64, error), names []string, expectations ...Expectation) Case {
	c := Case{ID: id, What: what, Show: []Metric{Value}, Once: true, Expectations: expectations}
	var values []float64
	for i, name := range names {
		expectations[i].Metric = Value
		expectations[i].Relation = Alone
		expectations[i].Side = i
		c.Sides = append(c.Sides, Side{name, func(ctx context.Context) (_ Reading, err error) {
			if i == 0 {
				values, err = run(ctx)
			}
			return Reading{Value: values[i]}, err
		}})
	}
	return c
}
