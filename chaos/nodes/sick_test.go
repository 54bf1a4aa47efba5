package nodes

import (
	"cmp"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

// The law of this campaign: callers at the healthy nodes fare no worse with a sick node than with a dead one.
const (
	moreRefusedMax = 0.5 // percentage points
	moreSlowMax    = 2.0
	floodMin       = 90.0 // percent of the healthy nodes' own parts
)

func TestASickNodeIsNoWorseThanADeadOne(t *testing.T) {
	wanted := regexp.MustCompile(*match)
	for seed := *from; seed < *from+cmp.Or(*seeds, tier.Pick[uint64](1, 5, 5)); seed++ {
		if plan := drawSickPlan(seed); wanted.MatchString(plan.String()) {
			t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { checkSickLaw(t, plan) })
		}
	}
}

func TestRestartsWithAutomaticMembershipFareNoWorseBesideASickNode(t *testing.T) {
	cases := []struct {
		name string
		seed uint64
	}{
		{"it hears its peers only now and then", 10711},
		{"it keeps crashing", 10863},
		{"it returns from a second lapse", 10636},
		{"it misses the responses to its debts", 10645},
		{"it misses the first votes under a new roster", 30189},
	}
	for _, c := range cases[:tier.Pick(1, len(cases), len(cases))] {
		t.Run(c.name, func(t *testing.T) { checkSickLaw(t, drawSickPlan(c.seed)) })
	}
}

func checkSickLaw(t *testing.T, plan sickPlan) {
	sick := runSick(t, plan, false, nil)
	// The run with a dead node cannot have fewer than no refusals, so it is needed only to excuse some.
	var dead experience
	if sick.refused > moreRefusedMax || sick.slow > moreSlowMax {
		dead = runSick(t, plan, true, nil)
	}
	t.Logf("%v\n\tsick: %v", plan, sick)
	broken := func(rule string) {
		t.Errorf("seed %d breaks the rule %s: with the node dead, %.1f %% are refused and %.1f %% slow", plan.seed, rule, dead.refused, dead.slow)
	}
	if sick.refused > dead.refused+moreRefusedMax {
		broken("no more refusals")
	}
	if sick.slow > dead.slow+moreSlowMax {
		broken("no more delays")
	}
	if sick.flood < floodMin {
		broken("a flood gets the healthy parts")
	}
}

func TestDomainsStayOpenBesideASickNode(t *testing.T) {
	const ms = time.Millisecond
	for _, p := range []sickPlan{
		{sickness: isCutOff, badFor: 4000 * ms, wellFor: 4000 * ms},
		{sickness: isCutOff, badFor: 1000 * ms, wellFor: 1000 * ms},
		{sickness: pauses, badFor: 2000 * ms, wellFor: 3000 * ms},
		{sickness: pauses, badFor: 700 * ms, wellFor: 50 * ms},
		{sickness: losesPackets, badFor: forever, loss: 0.85},
	} {
		p.job, p.nodes, p.sick, p.operation = initJobNamed("edge-check"), 4, 3, noOperation
		t.Run(string(p.sickness), func(t *testing.T) { checkSickLaw(t, p) })
	}
}

// A node notices that its disk hangs when it must save a change. Its peers then let its membership lease expire.
func TestNoDomainClosesWhenANodeIsFencedForItsDisk(t *testing.T) {
	p := sickPlan{job: initJobNamed("edge-check"), nodes: 4, auto: true, sick: 3, sickness: hasHungDisk, badFor: forever, operation: reloadAll, operationAt: time.Second}
	fenced := false
	got := runSick(t, p, false, func(r *sickRun) { fenced = fenced || r.processes[r.sick].node.Status().Membership.Fenced })
	if got.refused > 0 || got.slow > 0 || !fenced {
		t.Errorf("%v; the node was fenced: %t", got, fenced)
	}
}
