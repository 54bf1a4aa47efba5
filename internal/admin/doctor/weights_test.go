package doctor

import (
	"fmt"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

func TestWeightsThatWouldHurtANodeThatIsCutOff(t *testing.T) {
	examine := func(weights []int64, demands ...float64) []Check {
		s := &api.Status{Budgets: []api.Budget{{Name: "api", Unit: "/s", Limit: 50}}}
		for i, demand := range demands {
			name := fmt.Sprint("n", i)
			s.Members = append(s.Members, api.Member{Name: name, Listed: true, Weight: weights[i]})
			s.Budgets[0].Cells = append(s.Budgets[0].Cells, api.Location{Node: name, Live: true, Demand: []float64{demand}, Share: demand})
		}
		var x examination
		x.checkWeights(s)
		return x.checks
	}
	equal := []int64{1, 1, 1, 1, 1}
	says(t, examine(equal, 30, 5, 5, 5, 5), "weights", "n0 serves 30/s", "gives it 10/s", "refuses 67%", "n0 60, n1 10")
	for name, checks := range map[string][]Check{
		"weights that fit":        examine([]int64{6, 1, 1, 1, 1}, 30, 5, 5, 5, 5),
		"traffic within the base": examine(equal, 9, 0, 0, 0, 0),
		"no traffic":              examine(equal, 0, 0, 0, 0, 0),
	} {
		if len(checks) > 0 {
			t.Errorf("%s: %v", name, checks)
		}
	}
}

func TestEqualWeightsAreExplainedBeforeThereIsTraffic(t *testing.T) {
	x := examination{cfg: &config.Config{Nodes: config.NodeList{{Name: "a", Weight: 1}, {Name: "b", Weight: 1}}, Budgets: make([]config.Budget, 1)}}
	x.adviseWeights()
	says(t, x.checks, "weights", "at most 1/2")
}

func TestProposedWeightsSuitEveryBudgetAndNameEveryNode(t *testing.T) {
	examine := func(nodes int, demands ...map[int]float64) []Check {
		s := &api.Status{}
		for i := range nodes {
			s.Members = append(s.Members, api.Member{Name: fmt.Sprint("n", i), Listed: true, Weight: 1})
		}
		for _, demand := range demands {
			b := api.Budget{Name: "api", Unit: "/s", Limit: 100}
			for i, m := range s.Members {
				b.Cells = append(b.Cells, api.Location{Node: m.Name, Live: true, Demand: []float64{demand[i]}, Share: demand[i]})
			}
			s.Budgets = append(s.Budgets, b)
		}
		return Weights(s)
	}
	says(t, examine(3, map[int]float64{0: 70}, map[int]float64{1: 30}), "weights", "n0 70, n1 30, n2 1")
	says(t, examine(40, map[int]float64{0: 100}), "weights", "n0 400, n1 1, ", "n39 1, ")
	if checks := examine(3, map[int]float64{0: 100}, map[int]float64{1: 100}); len(checks) > 0 {
		t.Errorf("no weights suit both budgets, but got %v", checks)
	}
}
