//go:build upgrade

package upgrade

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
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
					ams.Configure(g.Config)
					must(t, ams.Process().Signal(syscall.SIGHUP))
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

// Only the note shows which of two differences from the cluster is the code's, and which an operator's.
func TestUpgradeOfAProgramDeploysItsLimitAndKeepsTheOperators(t *testing.T) {
	since(t, v070, func(t *testing.T, old release) {
		released, current := buildService(t, old.source), buildService(t, "../..")
		f := fleet.New(t, "")
		n := f.Node("ams")
		n.Start(fleet.Options{Disk: true, Binary: released, Env: []string{"LIMIT=200/s"}})
		awaitLimits(f, 200, 100)
		for round, program := range []string{current, released} {
			deployed, operated := float64(201+round), float64(50+round)
			file := fmt.Sprintf("budgets: [{name: deployed, limit: %g/s}, {name: operated, limit: %g/s}]", deployed-1, operated)
			_, err := n.Admin.Change(t.Context(), api.ChangeRequest{File: file})
			must(t, err)
			awaitLimits(f, deployed-1, operated)

			n.Stop(patience)
			n.Start(fleet.Options{Disk: true, Binary: program, Env: []string{fmt.Sprint("LIMIT=", deployed, "/s")}})
			awaitLimits(f, deployed, operated)
		}
	})
}

// buildService builds testdata/service.go with the library in a source tree.
func buildService(t *testing.T, tree string) (program string) {
	source, err := filepath.Abs("testdata/service.go")
	must(t, err)
	program = filepath.Join(t.TempDir(), "service")
	run(t, "env", "CGO_ENABLED=0", "go", "-C", tree, "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", program, source)
	return program
}
