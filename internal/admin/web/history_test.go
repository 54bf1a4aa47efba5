package web

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/model/api"
)

type point struct {
	millis               int64
	limit, share, demand float64
}

// historyModel is a simple reference implementation of history: it stores all points and truncates
// them on reading.
type historyModel map[string][]point

func (m historyModel) of(budget string) api.History {
	points := m[budget]
	if len(points) > historyPoints {
		points = points[len(points)-historyPoints:]
	}
	out := api.History{Budget: budget, Unit: "/s", Millis: []int64{}, Limit: []float64{}, Share: []float64{}, Demand: []float64{}}
	for _, p := range points {
		out.Millis = append(out.Millis, p.millis)
		out.Limit = append(out.Limit, p.limit)
		out.Share = append(out.Share, p.share)
		out.Demand = append(out.Demand, p.demand)
		out.Offered = append(out.Offered, 2*p.demand)
	}
	return out
}

func TestTheHistoryIsTheNewestPointsOfTheBudgetsThatExist(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h, model := newHistory(), historyModel{}
		millis := int64(0)
		for range rapid.IntRange(1, 6).Draw(t, "periods") {
			budgets := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c"}), 0, 3, rapid.ID).Draw(t, "budgets")
			steady := rapid.Int64Range(1, 700).Draw(t, "samples between changes")
			for range rapid.IntRange(1, 400).Draw(t, "samples") {
				millis++
				st := api.Status{}
				next := historyModel{}
				for i, name := range budgets {
					p := point{millis, float64(i), float64(millis/steady) / 2, float64(millis/steady) * 3}
					st.Budgets = append(st.Budgets, api.Budget{Name: name, Unit: "/s", Limit: p.limit, SumShare: p.share, SumDemand: p.demand, SumOffered: 2 * p.demand})
					next[name] = append(model[name], p)
				}
				h.record(millis, st.Sums())
				model = next
			}
			for _, name := range []string{"a", "b", "c"} {
				got, ok := h.of(name)
				if _, want := model[name]; ok != want {
					t.Fatalf("%s known: %v, want %v", name, ok, want)
				}
				if ok {
					if diff := cmp.Diff(model.of(name), got); diff != "" {
						t.Fatalf("%s (-want +got):\n%s", name, diff)
					}
				}
			}
		}
	})
}

func TestEachOfAThousandBudgetsHasAHistoryAndAnIdleOneStoresOnePoint(t *testing.T) {
	h := newHistory()
	sums := make([]api.Sum, 1000)
	for i := range sums {
		sums[i] = api.Sum{Budget: fmt.Sprint(i), Limit: 100}
	}
	for millis := range int64(historyPoints + 50) {
		sums[999].Demand++
		h.record(millis, sums)
	}
	for budget, stored := range map[string]int{"998": 1, "999": historyPoints} {
		if past, _ := h.of(budget); len(past.Demand) != historyPoints || len(h.series[budget].changes) != stored {
			t.Errorf("%s has %d points and stores %d, want %d and %d", budget, len(past.Demand), len(h.series[budget].changes), historyPoints, stored)
		}
	}
}

// busy is a node whose main loop does not respond.
type busy struct{ *scripted }

func (busy) Sums() []api.Sum { return nil }

func TestABusyNodeKeepsItsHistory(t *testing.T) {
	m := newMetrics()
	h := newHub(source{Backend: busy{}}, time.Second, &m)
	h.history.record(1, []api.Sum{{Budget: "origin"}})
	h.sample(2)
	if past, _ := h.history.of("origin"); len(past.Millis) != 1 {
		t.Errorf("the history has %d points, want 1", len(past.Millis))
	}
}
