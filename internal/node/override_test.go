package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// deployment is a cluster whose files differ in the limit of the budget, and in the percentage that its first class
// reserves. They start with 3000/s and 60%.
type deployment struct {
	*testing.T
	nodes []*testNode
	dirs  map[string]string
}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{T: t, dirs: map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}}
	d.nodes = clusterIn(t, d.dirs)
	awaitAgreement(t, d.nodes...)
	d.settle()
	return d
}

func (d *deployment) file(node, limit, percent int) string {
	name := d.nodes[node].name
	text := setup{name: name, dir: d.dirs[name], limit: limit, existing: true, seed: d.nodes[0].node.gossip.Addr()}.yaml()
	return strings.NewReplacer("60%", fmt.Sprint(percent, "%"), "40%", fmt.Sprint(100-percent, "%")).Replace(text)
}

// deploy reloads a file at some nodes, none of which may report a problem.
func (d *deployment) deploy(limit, percent int, nodes ...int) {
	d.Helper()
	for _, i := range nodes {
		said := d.nodes[i].reload(d.file(i, limit, percent))
		if problems := d.nodes[i].status().Reload.Problems; hasError(said) || len(problems) > 0 {
			d.Fatalf("problems %q, log:\n%s", problems, said)
		}
		d.settle()
	}
}

// deployOutdated reloads a file that the node must refuse.
func (d *deployment) deployOutdated(limit, percent, node int) {
	d.Helper()
	mustLog(d.T, d.nodes[node].reload(d.file(node, limit, percent)), "older than the cluster's")
}

func (d *deployment) restart(node, limit, percent int) {
	d.nodes[node].end()
	d.nodes[node] = beginText(d.T, setup{name: d.nodes[node].name}, d.file(node, limit, percent))
	d.settle()
}

func (d *deployment) limit(rate string) {
	d.nodes[0].change(limitOf("origin", rate))
	d.settle()
}

func (d *deployment) settle() {
	d.Helper()
	eventually(d.T, "one epoch is in force", func() bool {
		return !slices.ContainsFunc(d.nodes, func(l *testNode) bool {
			s := l.status()
			return !s.Ready || !s.Epoch.Active || s.Epoch.Hash != d.nodes[0].status().Epoch.Hash
		})
	})
}

func (d *deployment) want(limit, percent float64) {
	d.Helper()
	d.settle()
	if got := d.nodes[0].status().Budgets[0]; got.Limit != limit || got.Classes[0].Reservation != limit*percent/100 {
		d.Fatalf("limit %v with a reserve of %v, want %v with %v%%", got.Limit, got.Classes[0].Reservation, limit, percent)
	}
}

// wantOverridden also checks that nothing raises the alert for a file that is not in force.
func (d *deployment) wantOverridden(want ...string) {
	d.Helper()
	for _, l := range d.nodes {
		if s := l.status(); !slices.Equal(s.Overridden, want) || len(s.FileDiffers) > 0 {
			d.Fatalf("%s: overridden %q, want %q; the file differs in %q", l.name, s.Overridden, want, s.FileDiffers)
		}
	}
}

func TestAnOverrideOutlastsChangesOfAnAutomaticRoster(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		a := beginAuto(t, setup{name: "a", seed: noPeer(t)})
		awaitCeiling(t, 3000, a)
		a.change(limitOf("origin", "100/s"))
		b := beginAuto(t, setup{name: "b", seed: a.node.gossip.Addr()})
		awaitCeiling(t, 50, a, b)
		b.reload(strings.NewReplacer("60%", "70%", "40%", "30%").Replace(autoFile(setup{name: "b"})))
		(&deployment{T: t, nodes: []*testNode{a, b}}).want(100, 70)
	})
}

func TestAReloadChangesWhatTheFileChanges(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string]func(*deployment){
		"limits outlast a deploy and its revert": func(d *deployment) {
			d.limit("500/s")
			d.limit("100/s")
			d.deploy(3000, 70, 0, 1, 2)
			d.want(100, 70)
			d.deploy(3000, 70, 1)
			d.deploy(3000, 60, 2, 1, 0)
			d.want(100, 60)
			d.wantOverridden("budget origin: 100/s in the cluster, 3000/s in the file")
			d.limit("3000/s")
			d.wantOverridden()
		},
		"the chart's hooks keep a limit": func(d *deployment) {
			d.limit("100/s")
			for _, file := range []string{d.file(0, 3000, 70), "nodes: [{name: a}, {name: b}, {name: c, weight: 2}]\n", d.file(0, 3000, 70)} {
				d.nodes[0].change(api.ChangeRequest{File: file, Revert: true, Replace: true, KeepOverrides: true})
				d.want(100, 70)
			}
		},
		"another value ends the override": func(d *deployment) {
			for _, written := range []int{2000, 100} {
				d.limit("100/s")
				d.deploy(written, 60, 0, 1, 2)
				d.want(float64(written), 60)
				d.wantOverridden()
				d.deploy(3000, 60, 0, 1, 2)
				d.want(3000, 60)
			}
		},
		"a limit takes back a rollout that continues": func(d *deployment) {
			d.deploy(4000, 60, 0)
			d.limit("3000/s")
			d.deploy(3000, 60, 1)
			d.deploy(4000, 60, 1, 2)
			d.want(3000, 60)
		},
		"old files change nothing": func(d *deployment) {
			d.limit("500/s")
			d.deploy(3000, 70, 0, 1)
			d.deploy(3000, 80, 0)
			d.limit("100/s")
			d.deployOutdated(3000, 60, 2)
			d.restart(1, 3000, 70)
			d.deployOutdated(3000, 70, 1)
			d.want(100, 80)
			d.deployOutdated(3000, 70, 2)
			d.deployOutdated(3000, 60, 2)
			d.want(100, 80)
		},
		"a restart leaves a new file to the next reload": func(d *deployment) {
			d.limit("100/s")
			d.restart(1, 3000, 70)
			d.want(100, 60)
			if differs, _ := metric(d.T, d.nodes[1], "budget_config_file_differs"); differs != 1 {
				d.Error("no metric shows that the file is not in force")
			}
			d.deploy(3000, 70, 1)
			d.want(100, 70)
		},
		"apply undoes a limit in the sections that it has": func(d *deployment) {
			a := d.nodes[0]
			d.limit("100/s")
			a.change(api.ChangeRequest{File: "key_limits: [{name: k, per: {client: true}, limit: 5/s}]"})
			d.settle()
			made := a.change(api.ChangeRequest{File: budgetFile(3000, 70)})
			mustLog(d.T, strings.Join(made.Plan, "\n"), "budget origin: undoes the 100/s that subak limit set")
			d.deployOutdated(3000, 60, 1)
			d.want(3000, 70)
		},
		"an abandoned trial keeps the override": func(d *deployment) {
			d.limit("100/s")
			d.nodes[0].change(api.ChangeRequest{File: budgetFile(2000, 50), Canary: "a", CanarySeconds: 600})
			if _, err := d.nodes[0].client().Abandon(d.Context()); err != nil {
				d.Fatal(err)
			}
			d.settle()
			d.deploy(3000, 70, 1)
			d.want(100, 70)
		},
		"files still list a forgotten node": func(d *deployment) {
			d.deploy(3000, 70, 0)
			d.nodes[2].end()
			d.nodes = d.nodes[:2]
			eventually(d.T, "c is unreachable", func() bool { return d.nodes[0].liveMembers() == 2 })
			d.nodes[0].change(api.ChangeRequest{Forget: []string{"c"}})
			d.settle()
			d.restart(1, 3000, 60)
			d.deployOutdated(3000, 60, 1)
			d.want(3000, 70)
			d.deploy(3000, 60, 0)
			d.want(3000, 60)
		},
		"an older release drops the notes": func(d *deployment) {
			d.limit("100/s")
			d.deploy(3000, 70, 0)
			_, err := loop.Query(d.nodes[0].node.calls, func(t loop.Turn) (core.Plan, error) {
				doc := t.Core.Document().Clone()
				doc.Notes = epoch.Notes{}
				return t.Core.Apply(t.Now, loop.WallMillis(), core.Change{Document: doc})
			})
			if err != nil {
				d.Fatal(err)
			}
			d.deployOutdated(3000, 70, 0)
			d.want(100, 70)
			if len(d.nodes[0].status().FileDiffers) == 0 {
				d.Error("the status does not show that the next edit would undo the limit")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) { steps(newDeployment(t)) })
		})
	}
}
