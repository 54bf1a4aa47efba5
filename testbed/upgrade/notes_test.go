//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check the notes that v0.7.0 added to an epoch: overridden limits, postponed changes of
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
	since(t, v070, func(t *testing.T, old release) {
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
	})
}

// No node's file has the new weight, so the nodes know of it only from the note.
func TestUpgradeFinishesThePostponedChangeOfTheOtherVersion(t *testing.T) {
	since(t, v070, func(t *testing.T, old release) {
		g := startTwoBudgets(t, old.binary)
		ams, fra, sin := g.Node("ams"), g.Node("fra"), g.Node("sin")
		member := func(at *fleet.Node, name string) api.Member {
			for _, m := range at.Status().Members {
				if m.Name == name {
					return m
				}
			}
			return api.Member{}
		}
		for round, binary := range []string{present, old.binary} {
			weight, second := 2+round, 400+round
			sin.Kill()
			g.Await("sin is unreachable", func() bool { return member(ams, "sin").Gossip == "dead" && !member(ams, "sin").Live })
			ams.MustRun("apply", "-f", g.File(fmt.Sprintf(twoBudgets, weight, second)))
			awaitLimits(g.Fleet, 3000, float64(second))
			if member(fra, "ams").Weight == int64(weight) {
				t.Fatal("the change of weights was not postponed")
			}

			g.stop(ams, fra)
			g.startListed(binary)
			for _, n := range g.Running() {
				g.Await(n.Name+" has the new weight", func() bool { return member(n, "ams").Weight == int64(weight) && n.Status().Epoch.Active })
			}
			awaitLimits(g.Fleet, 3000, float64(second))
		}
	})
}

// Only the notes show which difference from the cluster is the code's, and which an operator's. The release's
// rollout of 80/s has reached one replica when the incident begins.
func TestUpgradeOfAProgramKeepsItsLimitsAndAnEmergencyLimit(t *testing.T) {
	since(t, v070, func(t *testing.T, old release) {
		const code = "api=80/s, mail=%d/s, operated=80/s, key login=5/hour"
		s := newShop(t, old, "service", "api=40/s, mail=20/s, operated=80/s")
		s.operate("a", s.applying("api=40/s, mail=20/s, operated=20/s"))
		s.deploy("service", fmt.Sprintf(code, 20), "a")
		s.operate("b", "subak limit api 10/s")
		for round, version := range []release{thisTree, old} {
			mail := []int{40, 20}[round]
			s.version = version
			s.deploy("service", fmt.Sprintf(code, mail), abc...)
			s.expectRate("mail", float64(mail), abc...)
			s.expectRate("api", 10, abc...)
			s.expectRate("operated", 20, abc...)
			s.expectLogins(5, "c")
		}
	})
}

// The release does not record that 80/s was waiting in a file.
func TestUpgradeKeepsAnEmergencyLimitOverAFileThatWasWaiting(t *testing.T) {
	since(t, v070, func(t *testing.T, old release) {
		s := newShop(t, old, noProgram, "api=40/s")
		s.deploy(noProgram, "api=80/s", "a")
		s.operate("b", "subak limit api 10/s")
		for _, version := range []release{thisTree, old} {
			s.version = version
			s.deploy(noProgram, "api=80/s", abc...)
			s.reload("api=80/s", "c", "b", "a")
			s.expectRate("api", 10, abc...)
		}
	})
}

// Only the note shows that the pending revert has set the limit, because its value is that of the active epoch.
func TestUpgradeKeepsAPendingRevertOfTheOtherVersion(t *testing.T) {
	since(t, v070, func(t *testing.T, old release) {
		const good = "api=10/s, key login=5/hour"
		s := newShop(t, old, noProgram, good)
		for round, version := range []release{thisTree, old} {
			s.cutOff("c")
			s.reload(fmt.Sprint("api=", 80+round, "/s"), "c")
			s.reload(fmt.Sprint("api=", 90+round, "/s"), "a", "b")
			s.reload(good, "a", "b")
			s.version = version
			s.deploy(noProgram, good, abc...)
			s.expectRateToStay("api", 10, abc...)
			s.expectLogins(5, "c")
		}
	})
}
