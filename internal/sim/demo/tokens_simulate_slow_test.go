//go:build slow

package demo

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/report"
)

func TestTeamsShareOneKeyBesideAGreedyOne(t *testing.T) {
	scenes := []Workload{{GreedyRegions: 2}, {GreedyRegions: 1, Polite: true}, {GreedyRegions: 3, Polite: true}}
	length := *length
	if !tier.Full() {
		scenes, length = scenes[:1], 2*time.Minute
	}
	for seed := range *seeds {
		alone := mustSimulate(t, Workload{Seed: seed + 1, Length: length}, nil)
		for _, s := range scenes {
			s.Seed, s.Length = seed+1, length
			t.Run(fmt.Sprintf("seed %d, greedy in %d regions, polite %v", s.Seed, s.GreedyRegions, s.Polite), func(t *testing.T) {
				c := Comparison{mustSimulate(t, s, nil), alone}
				t.Logf("\n%s%s", c.Table(), report.Claims(c.Claims("")))
				if !report.Conclude(io.Discard, "", c.Claims("")) {
					t.Fail()
				}
			})
		}
	}
}

func TestWithoutMeasuredCostsTheProviderRefuses(t *testing.T) {
	r := mustSimulate(t, Workload{Seed: 1, Length: 3 * time.Minute, GreedyRegions: 3},
		[]string{"measure: llm-tokens, estimate: recent, cost: 2000, max: 8000, ask_usage: true", "cost: 2000"})
	if r.ProviderRefusals == 0 {
		t.Errorf("the provider refused nothing: %+v", r)
	}
}
