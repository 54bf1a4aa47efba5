package routing

import (
	"fmt"
	"math"

	"github.com/subak-io/subak/internal/sim/report"
)

// Report holds the results of one run of subak sim steer. Any field may be empty.
type Report struct {
	Paper *Paper `json:"paper,omitempty"`
	// Placement is the optimal routing of the original network, and Changed that of the network
	// after the change described by WhatIf.
	Placement *Placement `json:"placement,omitempty"`
	WhatIf    string     `json:"what_if,omitempty"`
	Changed   *Placement `json:"changed,omitempty"`
	Stale     int        `json:"stale_ticks"`
	// Methods lists the routing methods, in the same order as Outcome.Results.
	Methods  []Method  `json:"methods"`
	Outcomes []Outcome `json:"scenarios,omitempty"`
	Claims   []Claim   `json:"claims,omitempty"`
}

// Claim is a report.Claim with this report's JSON keys.
type Claim struct {
	Claim    string `json:"claim"`
	Measured string `json:"measured"`
	Bound    string `json:"bound"`
	Kept     bool   `json:"kept"`
}

// CheckClaims checks the results expected of the built-in network, adds them to r.Claims, and
// returns how many failed.
func (r *Report) CheckClaims() (broken int) {
	claim := func(words string, got float64, relation string, bound float64, kept bool) {
		r.Claims = append(r.Claims, Claim{words, fmt.Sprintf("%.4g", got), fmt.Sprintf("%s %.4g", relation, bound), kept})
		if !kept {
			broken++
		}
	}
	atMost := func(words string, got, bound float64) { claim(words, got, "at most", bound, got <= bound) }
	if p := r.Paper; p != nil {
		atMost("paper: distributed objective above the optimum", p.Gap(p.Distributed), 1e-6)
		atMost("paper: spread of marginal costs of used routes", max(p.Centralized.Spread, p.Distributed.Spread), 3e-6)
		margin := min(p.Centralized.Margin, p.Distributed.Margin)
		claim("paper: extra cost of the best unused route", margin, "at least", 0, margin >= 0)
	}
	for _, o := range r.Outcomes {
		rival := math.Inf(1)
		for k, result := range o.Results {
			if !r.Methods[k].Ours {
				rival = min(rival, result.Ratio)
			}
		}
		for k, result := range o.Results {
			if !r.Methods[k].Ours || o.Name != "flash" && o.Name != "half-lost" {
				continue
			}
			about := o.Name + ", " + result.Method + ": "
			atMost(about+"ticks above a capacity", float64(result.Overload), 3)
			if o.Name == "flash" {
				atMost(about+"latency over the optimum's", result.Ratio, 1.10)
				if !math.IsInf(rival, 1) {
					claim(about+"the same beside the best rival", result.Ratio, "below", rival, result.Ratio < rival)
				}
			}
		}
	}
	return broken
}

// Document returns the report for people to read.
func (r *Report) Document() report.Document {
	d := report.Document{Title: "Where traffic goes, and how long it takes"}
	if r.Paper != nil {
		d.Add(paperSection(r.Paper))
	}
	if r.Placement != nil {
		d.Add(r.placementSections()...)
	}
	if len(r.Outcomes) > 0 {
		d.Add(r.methodSections()...)
	}
	if len(r.Claims) > 0 {
		s := report.Section{Title: "Claims"}
		for _, c := range r.Claims {
			s.Claims = append(s.Claims, report.Claim(c))
		}
		d.Add(s)
	}
	return d
}

func ms(seconds float64) string { return fmt.Sprintf("%.1f ms", 1000*seconds) }

func percent(part float64) string { return fmt.Sprintf("%.0f %%", 100*part) }

func rate(perSecond float64) string {
	if perSecond < 100 {
		return fmt.Sprintf("%.3g/s", math.Round(1000*perSecond)/1000)
	}
	return fmt.Sprintf("%.0f/s", perSecond)
}
