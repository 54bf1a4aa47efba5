//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check the notes of an epoch: overridden limits, postponed changes of
// nodes, and the limits in the code of a program.

// twoBudgets takes the weight of ams, and the limit of the second budget.
const twoBudgets = `
nodes: [{name: ams, weight: %d}, {name: fra}, {name: sin}]
gossip: {tick: 100ms, term: 1s}
budgets: [{name: first, limit: 3000/s}, {name: second, limit: %d/s}]
`

func startTwoBudgets(t *testing.T, binary string) *gateway {
	g := &gateway{Fleet: fleet.New(t, fmt.Sprintf(twoBudgets, 1, 300)), t: t}
	g.startListed(binary, first...)
	return g
}

// awaitLimits waits until the running nodes have these limits a second, in the order of their budgets.
func awaitLimits(f *fleet.Fleet, first, second float64) {
	for _, n := range f.Running() {
		f.Await(fmt.Sprint(n.Name, " has the limits ", first, " and ", second), func() bool {
			s := n.Status()
			return s.Ready && len(s.Budgets) == 2 && s.Budgets[0].Limit == first && s.Budgets[1].Limit == second
		})
	}
}

// A node that could not read the note would restore the file's value of the first budget.
func TestUpgradeKeepsAnOverriddenLimitThroughAReload(t *testing.T) {
	old := lastRelease(t)
	for name, by := range map[string]transfer{"disks": byDisks, "network": byNetwork} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startTwoBudgets(t, old.binary)
			ams := g.Node("ams")
			for round, binary := range []string{present, old.binary} {
				emergency, reloaded := 1000+round, 400+round
				ams.MustRun("limit", "first", fmt.Sprint(emergency, "/s"), "--wait")
				by(g, binary)
				g.Config = strings.Replace(g.Config, fmt.Sprint("second, limit: ", ams.Status().Budgets[1].Limit), fmt.Sprint("second, limit: ", reloaded), 1)
				ams.Reload(g.Config)
				awaitLimits(g.Fleet, float64(emergency), float64(reloaded))
			}
		})
	}
}

func member(at *fleet.Node, name string) api.Member {
	for _, m := range at.Status().Members {
		if m.Name == name {
			return m
		}
	}
	return api.Member{}
}

// postpone applies a weight and a limit while sin is down, and then stops the other nodes.
func (g *gateway) postpone(weight, second int) {
	ams, fra, sin := g.Node("ams"), g.Node("fra"), g.Node("sin")
	sin.Kill()
	g.Await("sin is unreachable", func() bool { return member(ams, "sin").Gossip == "dead" && !member(ams, "sin").Live })
	ams.MustRun("apply", "-f", g.File(fmt.Sprintf(twoBudgets, weight, second)))
	awaitLimits(g.Fleet, 3000, float64(second))
	if member(fra, "ams").Weight == int64(weight) {
		g.t.Fatal("the change of weights was not postponed")
	}
	g.stop(ams, fra)
}

// No node's file has the new weight, so the nodes know of it only from the note.
func TestUpgradeFinishesThePostponedChangeOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	g := startTwoBudgets(t, old.binary)
	for round, binary := range []string{present, old.binary} {
		weight, second := 2+round, 400+round
		g.postpone(weight, second)
		g.startListed(binary)
		for _, n := range g.Running() {
			g.Await(n.Name+" has the new weight", func() bool { return member(n, "ams").Weight == int64(weight) && n.Status().Epoch.Active })
		}
		awaitLimits(g.Fleet, 3000, float64(second))
	}
}

const rolledOutCode = "api=80/s, mail=%d/s, operated=80/s, key login=5/hour"

// newIncidentInRollout starts a program whose rollout of 80/s has reached one replica when an operator sets 10/s.
func newIncidentInRollout(t *testing.T, old release) *shop {
	s := newShop(t, old, "service", "api=40/s, mail=20/s, operated=80/s")
	s.operate("a", s.applying("api=40/s, mail=20/s, operated=20/s"))
	s.deploy("service", fmt.Sprintf(rolledOutCode, 20), "a")
	s.operate("b", "subak limit api 10/s")
	return s
}

// Only the notes show which difference from the cluster is the code's, and which an operator's.
func TestUpgradeOfAProgramKeepsItsLimitsAndAnEmergencyLimit(t *testing.T) {
	old := lastRelease(t)
	s := newIncidentInRollout(t, old)
	for round, version := range []release{thisTree, old} {
		mail := []int{40, 20}[round]
		s.version = version
		s.deploy("service", fmt.Sprintf(rolledOutCode, mail), abc...)
		s.expectRate("mail", float64(mail), abc...)
		s.expectRate("api", 10, abc...)
		s.expectRate("operated", 20, abc...)
		s.expectLogins(5, "c")
	}
}

// newIncidentWithWaitingFile starts a cluster in which an operator sets 10/s while 80/s waits in one file.
func newIncidentWithWaitingFile(t *testing.T, old release) *shop {
	s := newShop(t, old, noProgram, "api=40/s")
	s.deploy(noProgram, "api=80/s", "a")
	s.operate("b", "subak limit api 10/s")
	return s
}

func TestUpgradeKeepsAnEmergencyLimitOverAFileThatWasWaiting(t *testing.T) {
	old := lastRelease(t)
	s := newIncidentWithWaitingFile(t, old)
	for _, version := range []release{thisTree, old} {
		s.version = version
		s.deploy(noProgram, "api=80/s", abc...)
		s.reload("api=80/s", "c", "b", "a")
		s.expectRate("api", 10, abc...)
	}
}

const revertedLimits = "api=10/s, key login=5/hour"

// revertWithoutC cuts off c, raises the limit on both sides, and reverts that at a and b.
func (s *shop) revertWithoutC(round int) {
	s.cutOff("c")
	s.reload(fmt.Sprint("api=", 80+round, "/s"), "c")
	s.reload(fmt.Sprint("api=", 90+round, "/s"), "a", "b")
	s.reload(revertedLimits, "a", "b")
}

// Only the note shows that the pending revert has set the limit, because its value is that of the active epoch.
func TestUpgradeKeepsAPendingRevertOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	s := emptyShop(t, old, abc...)
	s.more = ", takeover: 0%" // or this tree's first reload turns it on, which nobody acknowledges without c
	s.bootstrap(noProgram, revertedLimits)
	for round, version := range []release{thisTree, old} {
		s.revertWithoutC(round)
		s.version = version
		s.deploy(noProgram, revertedLimits, abc...)
		s.expectRateToStay("api", 10, abc...)
		s.expectLogins(5, "c")
	}
}
