package overload

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/model/api"
)

func newLimiter() *enforce.Limiter {
	return enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Clients: -1}, 0)
}

// withBudgets runs node a, whose only peer does not respond. Budget number i has the limit 100+i.
func withBudgets(t *testing.T, scenario func(t *testing.T, b *Budgets, budgets gate.Budgets)) {
	synctest.Test(t, func(t *testing.T) {
		var budgets gate.Budgets
		var status api.Status
		for i := range 3 * MaxListed {
			budgets = append(budgets, gate.Budget{Name: fmt.Sprint("b", i), Classes: []string{"cleared", "uncleared"}, Limiter: newLimiter()})
			status.Budgets = append(status.Budgets, api.Budget{Name: budgets[i].Name, Limit: float64(100 + i)})
		}
		b := NewBudgets(BudgetsDeps{
			Cluster: Cluster{Name: "a", RPC: &peer.RPC{}, Members: func() []string { return []string{"a", "down"} }, Peers: func() []string { return nil }},
			Status:  func() api.Status { return status },
			InForce: func() (gate.Budgets, func(string) float64) {
				return budgets, func(name string) float64 { return status.Budget(name).Limit }
			},
		})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go b.Run(ctx)
		time.Sleep(2 * budgetsSpan)
		synctest.Wait()
		scenario(t, b, budgets)
	})
}

func TestABurstOfRefusalsStaysVisibleForAMinute(t *testing.T) {
	withBudgets(t, func(t *testing.T, b *Budgets, budgets gate.Budgets) {
		budgets[7].Limiter.Report(0, 9, 41)
		budgets[8].Limiter.Report(0, 5000, 0)
		time.Sleep(budgetsSpan - 2*budgetsStep)
		got := b.Collect(t.Context(), "")
		if len(got.List) != 1 || got.List[0].Name != "b7" || fmt.Sprint(got.Nodes, got.Missing) != "1 [down]" {
			t.Fatalf("got %+v, want only b7, and the node down as missing", got)
		}
		if c := got.List[0].Classes[0]; fmt.Sprintf("%s %.2f %.1f", c.Name, c.Refused/(c.Admitted+c.Refused), c.Refused) != "cleared 0.82 0.7" {
			t.Errorf("got %+v, want 82 %% of the requests refused, 41 in a minute", c)
		}
		time.Sleep(3 * budgetsStep)
		if got := b.Collect(t.Context(), ""); len(got.List) != 0 {
			t.Errorf("after a minute: %+v", got.List)
		}
	})
}

func TestBudgetsAreRankedAgainstTheirLimitsAndTheChosenOneIsAdded(t *testing.T) {
	withBudgets(t, func(t *testing.T, b *Budgets, budgets gate.Budgets) {
		for _, budget := range budgets {
			budget.Limiter.Report(1, 0, 1000)
		}
		b.Collect(t.Context(), "") // its cached result lacks the chosen budget
		var names []string
		for _, o := range b.Collect(t.Context(), "b29").List {
			names = append(names, o.Name)
		}
		if got, want := fmt.Sprint(names), "[b0 b1 b2 b3 b4 b5 b6 b7 b8 b9 b29]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestAWindowEndsWhenItsCountersAreReplaced(t *testing.T) {
	w := NewWindow(time.Time{}, time.Minute, []string{"a"}, []api.Decisions{{Admitted: 5, Refused: 5}})
	for _, c := range []struct {
		class  string
		counts api.Decisions
		want   bool
	}{{"a", api.Decisions{Admitted: 5, Refused: 6}, true}, {"a", api.Decisions{Admitted: 9}, false}, {"b", api.Decisions{Admitted: 9, Refused: 9}, false}} {
		if got := w.Continues([]string{c.class}, []api.Decisions{c.counts}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
