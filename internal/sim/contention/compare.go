package contention

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
)

// maxIdlePercent is the percentage of the budget that may be idle under full demand, in addition to
// the insurance (headroom held for the high class). It allows for the time that nodes take to react
// when demand moves.
//
// minCycleForClaims and minInsuranceForClaims are the shortest demand cycle and the smallest
// insurance at which two checks apply: that idle capacity stays within maxIdlePercent, and that
// sharing serves the high class what is due to it (see [Row.due]). Without insurance, capacity that
// the high class briefly leaves unused is lent to a flood and is missing when needed.
//
// minReserveUse is the part of its reserve that an overloaded class must get. The rest is at nodes
// whose demand has just fallen.
const (
	maxIdlePercent        = 3.0
	minReserveUse         = 0.97
	minCycleForClaims     = 2 * time.Second
	minInsuranceForClaims = 100_000 // ppm
)

// Row is the result of one scenario.
type Row struct {
	Scenario string `json:"scenario"`
	Title    string `json:"title"`
	Subak    Score  `json:"subak"`
	Static   Score  `json:"static"`
}

// Score is the result for one variant of a scenario, in percent.
type Score struct {
	High  float64 `json:"high_percent"`  // demand of the high class served
	Legit float64 `json:"legit_percent"` // legitimate demand of the low class served
	Low   float64 `json:"low_percent"`   // demand of the low class served, flood included
	Total float64 `json:"total_percent"` // total demand served
	// Idle is the percentage of the budget left unused while demand reached the budget. Tokens
	// stored earlier can make it negative.
	Idle float64 `json:"idle_percent"`
	// Insured is the maximum percentage of the budget that may be held idle as insurance (headroom)
	// for the high class.
	Insured float64 `json:"insured_percent"`
	// Reserved is the high class's reserve, as a percentage of its demand.
	Reserved float64 `json:"reserved_percent"`
	// Over is the peak excess of the sum of enforced rates over the budget.
	Over      float64 `json:"over_percent"`
	Violation string  `json:"objection,omitempty"` // the first failed check
}

// Compare runs the simulation with sharing and with static shares. It returns an error only for
// invalid settings.
func (c Simulation) Compare() (Row, error) {
	c.Static = false
	shared, err := c.Run()
	if err != nil {
		return Row{}, err
	}
	c.Static = true
	static, err := c.Run()
	return Row{c.Scenario, Title(c.Scenario), scoreOf(c, shared), scoreOf(c, static)}, err
}

func scoreOf(c Simulation, r Result) Score {
	all := Served{Offered: r.High.Offered + r.Low.Offered, Admitted: r.High.Admitted + r.Low.Admitted}
	f := Score{
		High: r.High.Percent(), Legit: r.Legit.Percent(), Low: r.Low.Percent(), Total: all.Percent(),
		Over: max(0, float64(r.PeakPPM-1_000_000)/10_000), Violation: r.Violation,
	}
	if r.Contended > 0 {
		f.Idle = 100 * (1 - r.Used/r.Contended)
	}
	budget := float64(c.Limit) * c.Cycle.Seconds() * float64(c.Cycles)
	f.Insured = float64(c.InsurancePPM) / 10_000 * r.High.Offered / budget
	if r.High.Offered > 0 {
		f.Reserved = float64(ReserveHighPPM) / 10_000 * budget / r.High.Offered
	}
	return f
}

// due returns the percentage of the high class's demand that sharing must serve: as much as static
// shares do, up to the class's reserve. Static shares can serve more than the reserve, because they
// leave the low class's reserve at nodes where only the high class can use it.
func (r Row) due() float64 { return min(r.Static.High, minReserveUse*r.Subak.Reserved) }

// Claims compares the measured results with those expected of simulation c, and returns the outcome
// of each check.
func (r Row) Claims(c Simulation) []report.Claim {
	about := c.Topology.Name + ", " + r.Scenario + ": "
	violation := cmp.Or(r.Subak.Violation, r.Static.Violation)
	claims := []report.Claim{
		report.AtMost(about+"enforced above the budget, %", max(r.Subak.Over, r.Static.Over), 0),
		{Claim: about + "no invariant is violated", Measured: violation, Kept: violation == ""},
	}
	if c.Cycle < minCycleForClaims || c.InsurancePPM < minInsuranceForClaims {
		return claims
	}
	return append(claims,
		report.AtLeast(about+"high class served beyond static shares or its reserve, points", r.Subak.High-r.due(), 0),
		report.AtMost(about+"idle beyond the insurance, % of the budget", r.Subak.Idle-r.Subak.Insured, maxIdlePercent))
}
