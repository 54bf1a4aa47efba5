package main

import (
	"errors"
	"fmt"

	"github.com/subak-io/subak/internal/sim/report"
)

// figure is a measured value. Missing its goal is only printed, while exceeding its bound is a
// regression.
type figure struct {
	name   string
	format string // for the value, with its unit
	value  float64
	goal   threshold // what the project aims for; never lowered to fit a result
	bound  threshold
}

// threshold limits a value on one side. The zero threshold allows every value.
type threshold struct {
	relation string
	value    float64
}

const (
	upper = "at most"
	lower = "at least"
)

func atMost(value float64) threshold  { return threshold{upper, value} }
func atLeast(value float64) threshold { return threshold{lower, value} }

func (t threshold) allows(value float64) bool {
	switch t.relation {
	case upper:
		return value <= t.value
	case lower:
		return value >= t.value
	}
	return true
}

func (t threshold) text(format string) string {
	return t.relation + " " + fmt.Sprintf(format, t.value)
}

func (f figure) result() string { return fmt.Sprintf(f.format, f.value) }

// verdict returns the goal and whether it is met, or nothing for a figure without a goal.
func (f figure) verdict() string {
	switch {
	case f.goal == threshold{}:
		return ""
	case f.goal.allows(f.value):
		return f.goal.text(f.format) + ": met"
	}
	return f.goal.text(f.format) + ": NOT MET"
}

// tableOf returns one row for each figure.
func tableOf(figures []figure) report.Table {
	t := report.Table{{"Measurement", "Result", "Goal"}}
	for _, f := range figures {
		t.Add(f.name, f.result(), f.verdict())
	}
	return t
}

// regressions returns an error that names each figure beyond its bound.
func regressions(figures []figure) error {
	var errs []error
	for _, f := range figures {
		if !f.bound.allows(f.value) {
			errs = append(errs, fmt.Errorf("regression: %s: %s, want %s", f.name, f.result(), f.bound.text(f.format)))
		}
	}
	return errors.Join(errs...)
}
