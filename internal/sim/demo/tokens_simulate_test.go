package demo

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/report"
)

var (
	length = flag.Duration("length", 20*time.Minute, "virtual time of each scenario")
	seeds  = flag.Uint64("seeds", 1, "how many seeds to run")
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

func TestSmallTeamsDoNotNoticeTheGreedyOneArrive(t *testing.T) {
	r := mustSimulate(t, Workload{Seed: 1, SmallTeamsOnly: 3 * time.Minute, Length: time.Minute, GreedyRegions: 2}, nil)
	for name, team := range r.Teams {
		if (team.Refusals > 0) != (name == GreedyTeam) {
			t.Errorf("%s: %+v", name, team)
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

func TestWithoutFairTenantsSmallTeamsWait(t *testing.T) {
	r := mustSimulate(t, Workload{Seed: 1, Length: time.Minute, GreedyRegions: 2}, []string{", tenants: {fair: true}", ""})
	if wait := r.Teams["search"].meanWait(); wait < 1 {
		t.Errorf("a small team waits only %.2f s", wait)
	}
}

// mustSimulate simulates the workload after editing the policy text. changes holds pairs of old and
// new strings.
func mustSimulate(t *testing.T, s Workload, changes []string) GatewayResult {
	t.Helper()
	s.Warmup = 30 * time.Second
	r, err := s.simulate(strings.NewReplacer(changes...).Replace(WorkloadPolicy("127.0.0.1:0", "127.0.0.1:1")))
	if err != nil {
		t.Fatal(err)
	}
	return r
}
