package mixed

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/engine"
)

// The tests in this file each cover one protocol rule. chaos/mutants runs each test with its rule
// disabled, and requires a violation from a safety checker. An ordinary test failure does not count
// as detecting the disabled rule.

type scenario struct {
	*world
	t *testing.T
}

// startScenario starts a cluster and waits until it serves requests. By default the cluster has
// automatic membership and no disks; amend may change that plan.
func startScenario(t *testing.T, nodes int, policy feature, amend func(*plan)) scenario {
	t.Helper()
	p := plan{timing: coarse(), nodes: nodes, auto: true, policy: policy, disks: noDisks, fresh: policy == witness}
	if amend != nil {
		amend(&p)
	}
	s := scenario{newWorld(1, p, nil), t}
	s.open()
	s.expect("the start", s.serves)
	return s
}

func (s scenario) requireNoViolation() {
	s.t.Helper()
	if v := s.Violation; v != nil {
		s.t.Fatalf("checker %q objects at a peak of %d ppm: %s", v.Checker, s.peak, v.Detail)
	}
}

func (s scenario) expect(what string, done func() bool) {
	s.t.Helper()
	ok := s.await(s.returnsWithin(), done)
	s.requireNoViolation()
	if !ok {
		s.t.Fatalf("%s did not happen:\n%s", what, s.world)
	}
}

// endsWith runs for a minute, ends all faults, and checks that the given number of lineages were
// founded.
func (s scenario) endsWith(lineages int) {
	s.t.Helper()
	s.Run(time.Minute)
	if s.Violation == nil {
		s.heal()
	}
	s.requireNoViolation()
	if len(s.lineages) != lineages {
		s.t.Fatalf("got %d lineages, want %d", len(s.lineages), lineages)
	}
}

func (s scenario) cutOff(machines ...*machine) {
	for _, m := range machines {
		s.faults.side |= 1 << m.ID
	}
}

func (s scenario) secondLineage() bool { return len(s.lineages) == 2 }

// replaceSecond crashes the second node and starts a replacement with the given name. The name "0"
// sorts first, which makes the replacement the leader when the nodes found a new cluster.
func (s scenario) replaceSecond(name string) {
	s.replicas[1].process.crash()
	s.replace(1).Name = name
	s.restart(s.replicas[1])
}

func keepFlags(p *plan) {
	p.fresh = true
	p.keepsFlags = true
	p.oneSeed = true
}

func TestRuleFounderWaits_ARestartedFounderJoinsItsCluster(t *testing.T) {
	s := startScenario(t, 3, refuse, keepFlags)
	s.founder.process.crash()
	s.restart(s.founder)
	s.endsWith(1)
}

func foundTwice(t *testing.T) scenario {
	t.Helper()
	s := startScenario(t, 3, refuse, keepFlags)
	s.founder.process.crash()
	s.cutOff(s.founder)
	s.restart(s.founder)
	s.expect("a second cluster", func() bool { return s.founder.process.share(api) > 0 })
	return s
}

func TestRuleFreshLineage_TheSameFileFoundsAnotherLineage(t *testing.T) { foundTwice(t).endsWith(2) }

func TestRuleOneYields_AFalseFoundingEndsWhenTheClustersMeet(t *testing.T) {
	s := foundTwice(t)
	s.healNetwork()
	s.endsWith(2)
	if got := s.founder.process.lineage; got != s.lineages[0] {
		t.Errorf("%v has won, want the older one", got)
	}
}

func TestRuleStopFirst_TheSurvivorOfAPairStopsForTheNewLineage(t *testing.T) {
	s := startScenario(t, 2, regroup, nil)
	s.replaceSecond("0")
	s.endsWith(2)
}

func TestRuleStopFirst_TheLeaderWaitsForANodeThatMissesItsCall(t *testing.T) {
	s := startScenario(t, 2, regroup, func(p *plan) { p.service = true })
	const question = 40 // maximum size of a request in bytes; responses are longer
	s.faults.losesGreeting = func(to *machine, packet []byte) bool { return to == s.founder && len(packet) > question }
	s.replaceSecond("0")
	s.Run(time.Minute)
	s.requireNoViolation()
	if s.secondLineage() {
		t.Fatal("the leader has founded a lineage")
	}
	s.endsWith(2)
}

func TestRuleWholeList_AListedNodeDoesNotRegroupAlone(t *testing.T) {
	s := startScenario(t, 3, regroup, func(p *plan) { p.auto = false })
	s.cutOff(s.founder)
	s.endsWith(1)
}

func TestRuleCountsFollow_ASpentAllowanceStaysSpentAfterARegroup(t *testing.T) {
	for _, successor := range []string{"0", "~"} {
		s := startScenario(t, 2, regroup, func(p *plan) { p.amounts[api] = 5 * limit })
		s.Run(30 * time.Second)
		s.replaceSecond(successor)
		s.replicas[1].Intercept = func(p engine.Packet) bool { return p.From != nil } // so that the node receives no counts through gossip rows
		s.expect("the regroup", s.secondLineage)
		s.cutOff(s.founder) // so that only the leader's counts matter
		s.Run(2 * s.plan.term)
		s.requireNoViolation()
		if s.lineages[1].spent[api] < 4*limit {
			t.Fatalf("only %d units were spent", s.lineages[1].spent[api])
		}
	}
}

func TestRuleWitnessAll_AMinorityThatReachesTheWitnessFoundsNothing(t *testing.T) {
	s := startScenario(t, 3, witness, nil)
	s.cutOff(s.founder)
	s.endsWith(1)
}

func TestRuleWitnessSwap_NoLineageBeginsWhileSwapsFail(t *testing.T) {
	s := startScenario(t, 2, witness, nil)
	s.store.contended = true
	s.replaceSecond("0")
	s.endsWith(2)
}

func TestRuleWitnessDisk_MachinesOfAReplacedLineageAdmitNothing(t *testing.T) {
	s := startScenario(t, 2, witness, func(p *plan) { p.disks = allDisks })
	old := []*machine{s.replicas[0], s.replicas[1]}
	for i, m := range old {
		m.process.crash()
		s.replace(i)
	}
	s.reviveAll()
	s.expect("the new lineage", s.serves)
	s.cutOff(old...)
	s.replicas = append(s.replicas, old...)
	s.reviveAll()
	s.endsWith(2)
}
