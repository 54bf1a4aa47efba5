package show

import (
	"encoding/json"
	"io"
	"math"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// Report is the JSON form of a benchmark run.
type Report struct {
	Started      time.Time           `json:"started"`
	Seconds      float64             `json:"seconds"` // duration of the run
	Machine      Machine             `json:"machine"`
	Rounds       int                 `json:"rounds"`
	Smoke        bool                `json:"smoke"` // too short for a verdict on speed
	OK           bool                `json:"ok"`
	Verdict      string              `json:"verdict"`
	Expectations []ExpectationResult `json:"claims"`
	Cases        []CaseResult        `json:"cases"`
}

// Machine describes the machine on which the benchmarks ran.
type Machine struct {
	CPU   string `json:"cpu"`
	Cores int    `json:"cores"`
	OS    string `json:"os"`
	Go    string `json:"go"`
	Place string `json:"place"` // how the cores are divided
}

// ExpectationResult is the JSON form of an expectation and its result.
type ExpectationResult struct {
	ID      string   `json:"id"`
	What    string   `json:"what"`
	Value   number   `json:"value"`
	Bound   *float64 `json:"bound,omitempty"` // the regression bound, which decides State
	Goal    *float64 `json:"goal,omitempty"`
	GoalMet *bool    `json:"goal_met,omitempty"` // absent without a verdict
	Sense   string   `json:"sense,omitempty"`    // at_most or at_least
	Unit    string   `json:"unit,omitempty"`
	State   string   `json:"state"` // ok, short, noted or missing
	Why     string   `json:"why,omitempty"`
	Rounds  []number `json:"rounds,omitempty"`
}

// CaseResult is the JSON form of a case and its figures.
type CaseResult struct {
	ID    string   `json:"id"`
	What  string   `json:"what"`
	Sides []Figure `json:"sides"`
}

// Figure holds one side's measurements, by metric and round.
type Figure struct {
	Name   string              `json:"name"`
	Rounds map[string][]number `json:"rounds"`
}

// number is a float that may be NaN or infinite.
type number float64

// MarshalJSON writes null for NaN and infinities.
func (n number) MarshalJSON() ([]byte, error) {
	if math.IsNaN(float64(n)) || math.IsInf(float64(n), 0) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(n))
}

func numbers(v []float64) []number {
	out := make([]number, len(v))
	for i := range v {
		out[i] = number(v[i])
	}
	return out
}

// AddCase adds the figures of a case to the report.
func (r *Report) AddCase(c *measure.Case, f measure.Figures) {
	p := CaseResult{ID: c.ID, What: c.What}
	for i, s := range c.Sides {
		side := Figure{Name: s.Name, Rounds: map[string][]number{}}
		for _, m := range c.Show {
			side.Rounds[m.String()] = numbers(f.Over(i, m))
		}
		p.Sides = append(p.Sides, side)
	}
	r.Cases = append(r.Cases, p)
}

// AddResults adds the results of expectations to the report.
func (r *Report) AddResults(all []measure.Result) {
	words := map[measure.State]string{measure.OK: "ok", measure.Short: "short", measure.Noted: "noted", measure.Missing: "missing"}
	for _, res := range all {
		c := ExpectationResult{
			ID: res.Expectation.ID, What: res.Expectation.What, Value: number(res.Value), Unit: res.Expectation.Unit,
			State: words[res.State], Why: res.Why, Rounds: numbers(res.Rounds),
		}
		if res.Expectation.Sense != measure.NoBound {
			c.Bound = new(res.Expectation.Bound())
			c.Goal = new(res.Expectation.Goal)
			c.Sense = "at_most"
			if res.Expectation.Sense == measure.AtLeast {
				c.Sense = "at_least"
			}
		}
		if met, judged := res.GoalMet(); judged {
			c.GoalMet = &met
		}
		r.Expectations = append(r.Expectations, c)
	}
}

// JSON writes the report.
func (r *Report) JSON(w io.Writer) error { return report.JSON(w, r) }
