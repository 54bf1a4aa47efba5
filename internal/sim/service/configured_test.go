package service

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/topology"
)

// configuredTrial returns a trial of the second of two budgets, which has the given setting.
func configuredTrial(t *testing.T, setting string) Trial {
	t.Helper()
	cfg, err := config.ParseChange("subak.yaml", []byte(`nodes: [{name: fra}, {name: ams}]
budgets:
  - {name: a, limit: 1/s}
  - {name: b, limit: 100/s, classes: [{name: high, reserve: 60%}, {name: low, reserve: 40%}], `+setting+`}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	delay, _ := Place([]string{"ams", "fra"}, topology.Five())
	trial := Configured(cfg, 1, delay, 1)
	trial.Span = 2 * time.Second
	return trial
}

func TestNodesUseTheConfiguredMode(t *testing.T) {
	for _, mode := range []string{"class-first", "pool-first", "paper"} {
		trial := configuredTrial(t, "mode: "+mode)
		var world *engine.World
		trial.Prepare = func(w *engine.World) { world = w }
		if _, err := trial.Run(); err != nil {
			t.Fatal(err)
		}
		for _, h := range world.Hosts {
			if got := epoch.ModeName(h.Budget("b").Spec.Mode); got != mode {
				t.Errorf("%s uses %s, want %s", h.Name, got, mode)
			}
		}
	}
}

func TestABudgetWithCapsIsCompared(t *testing.T) {
	trial := configuredTrial(t, `cells: [{node: ams, class: high, cap: 5/s}, {node: ams, class: low, cap: 5/s},
      {node: fra, class: high, cap: 5/s}, {node: fra, class: low, cap: 5/s}]`)
	trial.Streams = []Stream{{Request: engine.Request{Cost: 1}, Rate: 200}}
	cluster, central, err := trial.Compare(t.Context(), nil)
	if err != nil || cluster.Used > 0.2 || central.Used < 0.6 {
		t.Errorf("the cluster uses %.2f and the central limiter %.2f of the limit: %v", cluster.Used, central.Used, err)
	}
}

func TestAComparisonStopsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	last := 0
	_, _, err := configuredTrial(t, "burst: 1s").Compare(ctx, func(done, _ int) {
		last = done
		if done == 1 {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) || last != 1 {
		t.Errorf("got %v after %d s, want to stop after 1 s", err, last)
	}
}

func TestNodesArePlacedByName(t *testing.T) {
	top := topology.Five()
	delay, guessed := Place([]string{"a", "ams", "sin"}, top)
	ams := top.OneWay[top.Index("ams")]
	if want := []int64{int64(ams[top.Index("fra")]), 0, int64(ams[top.Index("sin")])}; !slices.Equal(delay[1], want) || !slices.Equal(guessed, []string{"a"}) {
		t.Errorf("got %v and %v, want %v and [a]", delay[1], guessed, want)
	}
}
