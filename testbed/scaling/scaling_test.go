//go:build slow

package scaling

import (
	"crypto/rand"
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

var (
	most  = flag.Int("nodes", 7, "the number of nodes to scale to")
	limit = flag.Int("limit", 100, "the budget, in requests per second")
	stay  = flag.Duration("stay", 0, "stay at each size for this long, and check the use of the budget; needs an idle machine")
)

// The nodes have random names and no disks, and all get the same command line.
func TestScalingOutAndInKeepsTheLimit(t *testing.T) {
	// The generous timeouts keep a stalled machine from looking like a node crash.
	s := &scaler{T: t, founder: randomName(), fleet: fleet.New(t, fmt.Sprintf(`
gossip: {profile: wan}
nodes: auto
membership: {remove_after: 2m, joins_per_second: 16}
budgets: [{name: origin, limit: %d/s, burst: 1s}]`, *limit)+fleet.ListenerConfig)}
	s.fleet.Patience = 2 * time.Minute
	s.fleet.Start(s.options(), s.founder)
	s.scaleTo(3)
	s.load = s.fleet.Offer(fleet.Traffic{Rate: 2 * *limit})
	calmDown()
	s.steady(3)
	s.phase("growing", 90, func() { s.scaleTo(*most); calmDown() })
	s.steady(*most)
	s.phase("shrinking", 80, func() { s.scaleTo(2); calmDown() })
	s.steady(2)
	s.load.End()
	s.load.CheckBound(float64(*limit), float64(*limit+*most))
}

type scaler struct {
	*testing.T
	fleet   *fleet.Fleet
	load    *fleet.Load
	founder string
}

func randomName() string { return "gateway-7d9f8c6b54-" + rand.Text()[:8] }

// options returns start options that give a new node the oldest running node as its only seed.
func (s *scaler) options() fleet.Options {
	running := s.fleet.Running()
	return fleet.Options{Seeds: running[:min(1, len(running))], Flags: []string{"--bootstrap", "--founder", s.founder}}
}

// scaleTo starts new nodes or stops the oldest ones, all at once, and waits until all nodes have
// equal parts of the budget.
func (s *scaler) scaleTo(count int) {
	s.Helper()
	start, running := time.Now(), s.fleet.Running()
	var names []string
	for range count - len(running) {
		names = append(names, randomName())
	}
	s.fleet.Start(s.options(), names...)
	codes := s.fleet.Stop(time.Minute, running[:max(0, len(running)-count)]...)
	if slices.ContainsFunc(codes, func(code int) bool { return code != 0 }) {
		s.Fatalf("the nodes exit with %v", codes)
	}
	what := fmt.Sprintf("%d nodes have equal parts of the limit", count)
	for _, n := range s.fleet.Running() {
		s.fleet.Await(what, func() bool {
			st, err := n.Admin.Status(s.Context())
			return err == nil && st.Ready && st.Membership.Nodes == count && math.Abs(st.Budgets[0].Ceiling*float64(count)-float64(*limit)) < 0.01
		})
	}
	s.Logf("%s after %.1f s", what, time.Since(start).Seconds())
}

// phase logs the percentage of the budget that is used during the call of run. With the flag -stay,
// it fails if that percentage is below least.
func (s *scaler) phase(name string, least float64, run func()) {
	s.Helper()
	start, before := time.Now(), s.load.Counts()
	run()
	after := s.load.Counts()
	percent := time.Since(start).Seconds() * float64(*limit) / 100
	demand, use := float64(after.Offered-before.Offered)/percent, float64(after.Admitted-before.Admitted)/percent
	s.Logf("%s: %.1f%% of the budget used, %.0f%% offered", name, use, demand)
	switch {
	case *stay == 0:
	case demand < 180:
		s.Errorf("%s: the load generator fell behind, so this machine is too busy to measure", name)
	case use < least:
		s.Errorf("%s: want at least %.0f%% used", name, least)
	}
}

// calmDown waits until the stored tokens are spent, because they would inflate the usage of the
// next phase.
func calmDown() { time.Sleep(min(*stay, 2*time.Second)) }

func (s *scaler) steady(nodes int) {
	s.Helper()
	if *stay > 0 {
		s.phase(fmt.Sprintf("%d nodes", nodes), 97, func() { time.Sleep(*stay) })
	}
}
