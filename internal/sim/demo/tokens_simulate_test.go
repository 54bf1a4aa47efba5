package demo

import (
	"flag"
	"strings"
	"testing"
	"time"
)

var (
	length = flag.Duration("length", 20*time.Minute, "virtual time of each scenario")
	seeds  = flag.Uint64("seeds", 1, "how many seeds to run")
)

func TestSmallTeamsDoNotNoticeTheGreedyOneArrive(t *testing.T) {
	r := mustSimulate(t, Workload{Seed: 1, SmallTeamsOnly: 3 * time.Minute, Length: time.Minute, GreedyRegions: 2}, nil)
	for name, team := range r.Teams {
		if (team.Refusals > 0) != (name == GreedyTeam) {
			t.Errorf("%s: %+v", name, team)
		}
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
