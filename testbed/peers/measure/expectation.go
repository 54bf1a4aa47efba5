package measure

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Relation is how an expectation combines the measurements of two compared implementations (sides)
// into one value.
type Relation uint8

// The possible values of [Relation].
const (
	Ratio      Relation = iota // side / other
	Difference                 // side - other
	Alone                      // the figure of side alone
)

// Sense says whether an expectation's goal and bound are maxima or minima.
type Sense uint8

// The possible values of [Sense].
const (
	AtMost Sense = iota
	AtLeast
	NoBound // only reported
)

// Expectation is a goal and a regression bound for a value that is computed from the figures of a
// case.
type Expectation struct {
	// ID is unique. It is the case's ID, with a suffix if the case has several expectations.
	ID string
	// What describes the value, without the goal.
	What     string
	Metric   Metric
	Relation Relation
	// Side and Other are indices into the case's sides.
	Side, Other int
	Sense       Sense
	// Goal is the value that the project aims for. Missing it is reported, and fails no run.
	Goal float64
	// Regression is the bound beyond which a run fails. 0 means that the goal is that bound.
	Regression float64
	// Unit is the unit of the value, or "" for a ratio.
	Unit string
}

// Bound returns the regression bound.
func (c Expectation) Bound() float64 { return cmp.Or(c.Regression, c.Goal) }

// within reports whether a value is on the right side of a goal or bound.
func (c Expectation) within(value, threshold float64) bool {
	if c.Sense == AtLeast {
		return value >= threshold
	}
	return value <= threshold
}

// State is the verdict on one expectation's regression bound.
type State uint8

// The possible verdicts on an expectation.
const (
	OK      State = iota
	Short         // measured, and on the wrong side of its bound
	Noted         // without a bound
	Missing       // not measured, which is a failure
)

// String returns the state as reports print it.
func (s State) String() string {
	return [...]string{OK: "ok", Short: "SHORT", Noted: "-", Missing: "MISSING"}[s]
}

// Result is an expectation with its measured value and verdict.
type Result struct {
	Expectation Expectation
	Rounds      []float64 // the value in each round
	Value       float64   // their median
	State       State
	Why         string // the reason, if State is Missing
}

// Check computes the expectation's value from the figures, and compares it with the bound.
func (c Expectation) Check(f Figures) Result {
	r := Result{Expectation: c, Rounds: make([]float64, len(f))}
	for i := range f {
		a := f[i][c.Side][c.Metric]
		switch c.Relation {
		case Ratio:
			r.Rounds[i] = a / f[i][c.Other][c.Metric]
		case Difference:
			r.Rounds[i] = a - f[i][c.Other][c.Metric]
		default:
			r.Rounds[i] = a
		}
	}
	r.Value = Median(r.Rounds)
	switch {
	case math.IsNaN(r.Value) || math.IsInf(r.Value, 0):
		r.State, r.Why = Missing, "no figure"
	case c.Sense == NoBound:
		r.State = Noted
	case !c.within(r.Value, c.Bound()):
		r.State = Short
	}
	return r
}

// Fail returns the result for an expectation whose case could not be measured.
func (c Expectation) Fail(why string) Result {
	return Result{Expectation: c, Value: math.NaN(), State: Missing, Why: why}
}

// GoalMet reports whether the value meets the goal. judged is false if the result has no verdict.
func (r Result) GoalMet() (met, judged bool) {
	judged = r.State == OK || r.State == Short
	return judged && r.Expectation.within(r.Value, r.Expectation.Goal), judged
}

// Spread returns the minimum and maximum value over the rounds.
func (r Result) Spread() (low, high float64) {
	if len(r.Rounds) == 0 {
		return math.NaN(), math.NaN()
	}
	return slices.Min(r.Rounds), slices.Max(r.Rounds)
}

// GoalText formats the goal, such as "goal <= 1.5". It returns "" if there is none.
func (c Expectation) GoalText() string { return c.text("goal", c.Goal) }

// BoundText formats the regression bound, such as "bound <= 1.5". It returns "" if there is none.
func (c Expectation) BoundText() string { return c.text("bound", c.Bound()) }

func (c Expectation) text(name string, threshold float64) string {
	switch c.Sense {
	case AtMost:
		return name + " <= " + Figure(threshold, c.Unit)
	case AtLeast:
		return name + " >= " + Figure(threshold, c.Unit)
	}
	return ""
}

// Figure formats a value with about three significant digits.
func Figure(v float64, unit string) string {
	text := ""
	switch a := math.Abs(v); {
	case math.IsNaN(v):
		return "?"
	case v == math.Trunc(v) && unit != "", a >= 100:
		text = fmt.Sprintf("%.0f", v)
	case a >= 10:
		text = fmt.Sprintf("%.1f", v)
	case unit == "":
		text = fmt.Sprintf("%.3f", v)
	default:
		text = fmt.Sprintf("%.2f", v)
	}
	if unit != "" {
		text += " " + unit
	}
	return text
}

// Untimed returns the result without its pass/fail verdict if the expectation is about speed, so
// that the value is only reported.
func (r Result) Untimed() Result {
	if r.Expectation.IsTiming() && r.State != Missing {
		r.State = Noted
	}
	return r
}

// Verdict returns a one-line summary of the results, and whether all expectations were measured and
// are within their regression bounds. The line also counts the goals that were met.
func Verdict(all []Result) (line string, ok bool) {
	var count [Missing + 1]int
	met := 0
	for _, r := range all {
		count[r.State]++
		if yes, _ := r.GoalMet(); yes {
			met++
		}
	}
	goals := fmt.Sprintf("%d of %d goals met", met, count[OK]+count[Short])
	if count[Short]+count[Missing] > 0 {
		return fmt.Sprintf("FAILED, %d expectations beyond their bounds, %d not measured, %d ok; %s", count[Short], count[Missing], count[OK], goals), false
	}
	return fmt.Sprintf("ok, %d expectations within their bounds; %s", count[OK], goals), true
}

// IsTiming reports whether the expectation is about speed. A smoke run is too short to check such
// an expectation.
func (c Expectation) IsTiming() bool { return c.Metric != Value }
