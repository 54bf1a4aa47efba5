package checker

import (
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/scenario"
)

// pagesWhole compares the pages that arrived whole with those that one central limiter would have
// served whole from the same arrivals.
func pagesWhole(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"pages arrive whole" + during(c.Phase), "at least " + part(c.Least) + " of one central limiter's"}
	var phases []load.Phase
	for _, p := range j.r.Phases {
		phases = append(phases, load.Phase{Name: p.Name, Length: p.To - p.From})
	}
	var reserves []float64
	for _, ppm := range j.r.Reserve {
		reserves = append(reserves, float64(j.r.Limit*ppm)/1e6)
	}
	w := j.phase(c.Phase)
	inPhase := func(_ int, p load.PageLoad) bool {
		b := int(p.Start() / j.r.Bin)
		return w.from <= b && b < w.to
	}
	replayed := j.r.Load.Replay(phases, load.Central(reserves, j.r.Burst, len(j.r.Nodes)))
	got, central := j.r.Load.Pages(inPhase), replayed.Pages(inPhase)
	if 2*central.Whole <= central.Pages {
		return stmt.untested("a central limiter serves only %d of %d pages whole", central.Whole, central.Pages)
	}
	return stmt.verdict(float64(got.Whole) >= fraction(c.Least)*float64(central.Whole),
		"%d of %d, central limiter %d; p95 wait %s", got.Whole, got.Pages, central.Whole, got.Wait(95).Round(time.Millisecond))
}
