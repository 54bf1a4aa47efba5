package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/contest"
	tabular "github.com/subak-io/subak/internal/sim/report"
)

// idleMost is the percentage of the budget that may be idle under full demand, on top of the
// insurance. It allows for the time that nodes take to learn that demand has moved.
//
// Two claims need a cycle of at least claimedFrom and insurance of at least claimedInsured: this
// limit, and that sharing serves the high class no worse. Without insurance, capacity that the
// high class briefly leaves unused is lent to a flood and is missing when needed.
const (
	idleMost       = 3.0
	claimedFrom    = 2 * time.Second
	claimedInsured = 100_000 // ppm
)

type report struct {
	Settings settings `json:"settings"`
	Results  []row    `json:"results"`
	Verdict  string   `json:"verdict"`
}

// row is one scenario.
type row struct {
	Scenario string  `json:"scenario"`
	Title    string  `json:"title"`
	Subak    figures `json:"subak"`
	Static   figures `json:"static"`
}

// figures are the results for one variant of a scenario, in percent.
type figures struct {
	High  float64 `json:"high_percent"`  // demand of the high class served
	Legit float64 `json:"legit_percent"` // legitimate demand of the low class served
	Low   float64 `json:"low_percent"`   // demand of the low class served, flood included
	Total float64 `json:"total_percent"` // total demand served
	// Idle is the part of the budget left unused while demand reached the budget. Tokens saved
	// earlier can make it negative.
	Idle float64 `json:"idle_percent"`
	// Insured is the largest part of the budget that the insurance may reserve.
	Insured float64 `json:"insured_percent"`
	// Over is the peak excess of the sum of enforced rates over the budget.
	Over      float64 `json:"over_percent"`
	Objection string  `json:"objection,omitempty"` // the first failed check
}

func figuresOf(c *contest.Contest, r contest.Result) figures {
	all := contest.Served{Offered: r.High.Offered + r.Low.Offered, Admitted: r.High.Admitted + r.Low.Admitted}
	f := figures{
		High: r.High.Percent(), Legit: r.Legit.Percent(), Low: r.Low.Percent(), Total: all.Percent(),
		Over: max(0, float64(r.PeakPPM-1_000_000)/10_000), Objection: r.Objection,
	}
	if r.Contended > 0 {
		f.Idle = 100 * (1 - r.Used/r.Contended)
	}
	budget := float64(c.Limit) * c.Cycle.Seconds() * float64(c.Cycles)
	f.Insured = float64(c.InsurancePPM) / 10_000 * r.High.Offered / budget
	return f
}

// problems lists the claims that a row breaks.
func (r *row) problems(s *settings) []string {
	var all []string
	say := func(format string, args ...any) {
		all = append(all, r.Scenario+": "+fmt.Sprintf(format, args...))
	}
	for _, v := range []struct {
		name string
		figures
	}{{"subak", r.Subak}, {"static", r.Static}} {
		if v.Over > 0 {
			say("%s was %.4f %% over the budget", v.name, v.Over)
		}
		if v.Objection != "" {
			say("%s: %s", v.name, v.Objection)
		}
	}
	if s.Cycle < claimedFrom || s.InsurancePPM < claimedInsured {
		return all
	}
	if r.Subak.High < r.Static.High {
		say("subak serves %.1f %% of the high class, static %.1f %%", r.Subak.High, r.Static.High)
	}
	if most := idleMost + r.Subak.Insured; r.Subak.Idle > most {
		say("%.1f %% idle, at most %.1f %% with the insurance", r.Subak.Idle, most)
	}
	return all
}

// head prints the settings.
func (r *report) head(out io.Writer) {
	s := &r.Settings
	fmt.Fprintf(out, "%d places (%s), longest round trip %s; limit %d/s, insurance %g %%; cycles %d to %d of %s, slow shapes %d times faster, seed %d; in virtual time\n",
		len(s.Nodes), s.Topology, s.MaxRTT.Round(time.Millisecond), s.Limit, float64(s.InsurancePPM)/10_000,
		s.First, s.First+s.Cycles-1, s.Cycle, s.Hasten, s.Seed)
}

func (r *report) table() string {
	t := tabular.Table{{"served in %, subak | static", "high class", "legitimate", "all", "idle", "over-commit"}}
	pair := func(a, b float64) string { return fmt.Sprintf("%5.1f |%5.1f", a, b) }
	for _, x := range r.Results {
		a, b := &x.Subak, &x.Static
		t.Add(x.Scenario+" "+x.Title, pair(a.High, b.High), pair(a.Legit, b.Legit), pair(a.Total, b.Total), pair(a.Idle, b.Idle), fmt.Sprintf("%.4g | %.4g", a.Over, b.Over))
	}
	return t.Text("")
}

// finish prints the verdict and returns the exit code.
func (r *report) finish(out io.Writer, asJSON bool) int {
	code := 0
	var problems []string
	var subak, static float64
	for i := range r.Results {
		x := &r.Results[i]
		problems = append(problems, x.problems(&r.Settings)...)
		subak += x.Subak.High / float64(len(r.Results))
		static += x.Static.High / float64(len(r.Results))
	}
	r.Verdict = fmt.Sprintf("contention: ok, %d scenarios, high class served %.1f %% (static %.1f %%), over-commit 0", len(r.Results), subak, static)
	if len(problems) > 0 {
		code = 1
		r.Verdict = "contention: FAILED, " + strings.Join(problems, "; ")
	}
	if !asJSON {
		fmt.Fprintln(out, r.Verdict)
		return code
	}
	if err := tabular.JSON(out, r); err != nil {
		return 2
	}
	return code
}
