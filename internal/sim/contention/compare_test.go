package contention

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/topology"
)

func twoCycles() Simulation {
	c := DefaultSimulation()
	c.Topology = topology.Five()
	c.Scenario = "S1"
	c.Limit = 2000
	c.Cycle = 500 * time.Millisecond
	c.Cycles = 2
	return c
}

func broken(r Row, c Simulation) (words string) {
	for _, claim := range r.Claims(c) {
		if !claim.Kept {
			words += claim.Claim + "\n"
		}
	}
	return words
}

func TestCompareRunsWithAndWithoutSharing(t *testing.T) {
	for _, scenario := range []string{"S1", "S2", "S4"} {
		c := twoCycles()
		c.Scenario, c.InsurancePPM = scenario, 0
		r, err := c.Compare()
		if err != nil || broken(r, c) != "" || r.Title == "" || r.Subak.High < 50 || r.Static.Total > 60 || scenario != "S1" && r.Subak.Total <= r.Static.Total { // S1 has uniform demand, so sharing cannot beat static shares
			t.Errorf("%+v, %v", r, err)
		}
	}
}

func TestCompareRejectsInvalidSettings(t *testing.T) {
	for want, spoil := range map[string]func(*Simulation){
		"one of S1":         func(c *Simulation) { c.Scenario = "S9" },
		"cycle 1ms":         func(c *Simulation) { c.Cycle = time.Millisecond },
		"0 cycles":          func(c *Simulation) { c.Cycles = 0 },
		"at most 1000000/s": func(c *Simulation) { c.Limit = 5_000_000 },
		"insurance above":   func(c *Simulation) { c.InsurancePPM = 10_000_000 },
	} {
		c := twoCycles()
		spoil(&c)
		if _, err := c.Compare(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestEachFaultBreaksAClaim(t *testing.T) {
	fine := Row{Scenario: "S1", Subak: Score{High: 90, Reserved: 91, Idle: 8, Insured: 6}, Static: Score{High: 80, Idle: 30}}
	full := Simulation{Cycle: minCycleForClaims, InsurancePPM: minInsuranceForClaims}
	if got := broken(fine, full); got != "" {
		t.Errorf("nothing wrong: %s", got)
	}
	for _, c := range []struct {
		want  string
		least bool // the check applies even with a short cycle or little insurance
		spoil func(r *Row)
	}{
		{"above the budget", true, func(r *Row) { r.Subak.Over = 0.1 }},
		{"above the budget", true, func(r *Row) { r.Static.Over = 0.1 }},
		{"no invariant is violated", true, func(r *Row) { r.Subak.Violation = "budget at 1s" }},
		{"no invariant is violated", true, func(r *Row) { r.Static.Violation = "budget at 1s" }},
		{"high class served", false, func(r *Row) { r.Subak.High = 79.9 }},
		{"high class served", false, func(r *Row) { r.Subak.High, r.Static.High = 88, 99 }},
		{"idle beyond", false, func(r *Row) { r.Subak.Idle = 9.1 }},
	} {
		bad := fine
		c.spoil(&bad)
		if got := broken(bad, full); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
		for _, less := range []Simulation{{Cycle: minCycleForClaims - 1, InsurancePPM: minInsuranceForClaims}, {Cycle: minCycleForClaims}} {
			if got := broken(bad, less); (got != "") != c.least {
				t.Errorf("%q with settings of which less is claimed: %q", c.want, got)
			}
		}
	}
}
