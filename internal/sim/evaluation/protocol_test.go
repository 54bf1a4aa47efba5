package evaluation

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/topology"
)

func TestTheProtocolServesAboutWhatItsIdealDoesAndNeverMoreThanTheBudget(t *testing.T) {
	c := contention.DefaultSimulation()
	c.Topology = topology.Five()
	c.Limit = 200
	c.Cycle = 2 * time.Second
	c.Cycles = 6
	rows, err := RunProtocol(t.Context(), &ProtocolPlan{Simulation: c, Scenarios: []string{"S2", "S4"}, Seeds: []uint64{1, 2}, Workers: 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rows {
		if r.PeakPPM > 1_000_000 || r.PeakPPM < 900_000 || r.Violation != "" {
			t.Errorf("%s: most enforced %d ppm of the budget, %s", r.Case, r.PeakPPM, r.Violation)
		}
		if d := r.High.Mean - r.Ideal.Mean; d < -5 || d > 5 {
			t.Errorf("%s: %.1f %% served, ideal %.1f %%", r.Case, r.High.Mean, r.Ideal.Mean)
		}
	}
	if len(rows) != 2 || rows[0].Case != "S2" || rows[1].Case != "S4" {
		t.Errorf("rows %+v, want S2 and S4", rows)
	}
}
