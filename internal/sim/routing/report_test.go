package routing

import (
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

func TestTheClaimsAreKeptAndEachCanBreak(t *testing.T) {
	paper, err := RunPaper()
	if err != nil {
		t.Fatal(err)
	}
	r, claims := &Report{Paper: paper, Methods: Methods()}, 3
	for _, s := range Scenarios() {
		if tier.Full() && (s.Name == "flash" || s.Name == "half-lost") {
			o, err := Run(t.Context(), Case{Scenario: s, Network: Cities(), Ticks: 300, Seeds: 1}, r.Methods, 2)
			if err != nil {
				t.Fatal(err)
			}
			r.Outcomes, claims = append(r.Outcomes, o), 11
		}
	}
	if r.CheckClaims() > 0 || len(r.Claims) != claims || paper.Step >= paper.SafeStep {
		t.Fatalf("safe step %g, claims %+v", paper.SafeStep, r.Claims)
	}

	paper.Distributed = paper.Iterations[0]
	paper.Distributed.Margin = -0.01
	for _, o := range r.Outcomes {
		for k := range o.Results {
			o.Results[k] = o.Results[0] // give every method the poor result of the baseline method "nearest"
		}
	}
	if got := r.CheckClaims(); got != claims {
		t.Errorf("%d of %d claims broke", got, claims)
	}
}
