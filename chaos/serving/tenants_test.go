package serving

import (
	"math"
	"testing"

	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/service"
)

// Where the tenant is alone, one brief wait can fetch the tokens for many of its requests.
func TestATenantGainsNothingAtNodesWhereItIsAlone(t *testing.T) {
	eachSeed(t, 9, func(t *testing.T, seed uint64) {
		trial := service.Trial{Setup: engine.DefaultSetup(recorded.Seed(500+seed), 500, nearby(5)), Span: serviceSpan}
		trial.Setup.Classes = 1
		trial.Setup.Amend = func(d *epoch.Document) {
			d.Budgets[0].Tenants = []epoch.Tenants{{Class: "c0", Keys: 1024, Fair: &epoch.Fair{}}}
		}
		send := func(tenant string, rate float64, nodes ...int) {
			for _, node := range nodes {
				trial.Streams = append(trial.Streams, service.Stream{Request: engine.Request{Tenant: tenant, Cost: 1}, Node: node, Rate: rate})
			}
		}
		send("spread", []float64{50, 100, 30}[seed%3], 0, 1, 2, 3, 4)
		send("a", 200, 0)
		send("b", 400, 0)
		send("c", 100, 0, 1)
		send("d", 200, 4)
		r, err := trial.Run()
		if err != nil {
			t.Fatal(err)
		}
		percent := 100 * float64(sumOf(r.Streams[:5]).Served) / (float64(sumOf(r.Streams).Served) / 5)
		recorded.Figures(t, "%.1f %% of an equal share, %.1f %% of the limit used", percent, 100*r.Used)
		atMost(t, "percent off an equal share", math.Abs(percent-100), 15) // seen: up to 6.8, from the tokens that it fetches at the start
	})
}
