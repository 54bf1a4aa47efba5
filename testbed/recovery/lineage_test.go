//go:build recovery

package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	regroup     = "\nmembership: {without_majority: regroup}"
	threeListed = "nodes: [{name: a}, {name: b}, {name: c}]"
	// backWithin is how soon after replacement nodes start the cluster must admit requests at its
	// limit again.
	backWithin = 30 * time.Second
)

func asFounder(name string) []string { return []string{"--bootstrap", "--founder", name} }

func hasAlarm(n *fleet.Node, kind api.AlarmKind) bool {
	return slices.ContainsFunc(n.Status().Alarms, func(a api.Alarm) bool { return a.Kind == kind })
}

func lineageOf(n *fleet.Node) string { return n.Status().Epoch.Fingerprint }

func TestAFounderThatKeepsItsFlagsJoinsItsCluster(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+originOf(60)+fleet.ListenerConfig)
	a := f.Node("a")
	founder := fleet.Options{Flags: asFounder("a"), Seeds: []*fleet.Node{a}}
	nodes := f.Start(founder, "a", "b", "c")
	f.AwaitShared(nodes...)
	f.Config = "nodes: auto" + originOf(50) + fleet.ListenerConfig
	a.MustRun("apply", "-f", f.File("nodes: auto"+originOf(50)), "--wait")
	first, load := lineageOf(a), f.Offer(fleet.Traffic{Rate: 120, ToAll: true})
	for restart := range 6 {
		load.AwaitRate(40) // also keeps the restart from coinciding with the peers' next attempt to contact the node
		if restart == 3 {
			a.Kill()
		} else {
			a.Stop(f.Patience)
		}
		a.Start(founder)
		f.AwaitReady(a)
		if lineageOf(a) != first {
			t.Fatalf("restart %d has founded a second cluster", restart)
		}
		f.AwaitShared(nodes...)
	}
	load.CheckBound(50, 50+3)
}

func TestLostMachinesThatBootJoinTheClusterThatReplacedThem(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, boot string
		limit      int
	}{{"one with the same file", "b", 60}, {"a majority with an older file", "b c d e", 50}} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			limit := tc.limit
			f := fleet.New(t, "nodes: auto"+originOf(60)+fleet.ListenerConfig)
			old := foundCluster(f, true, "a", "b", "c", "d", "e")
			for _, n := range old {
				n.Kill()
			}
			old[0].LoseDisk()
			f.Config = "nodes: auto" + originOf(limit) + fleet.ListenerConfig
			fresh := foundCluster(f, true, "a", "x", "y")
			live := lineageOf(fresh[0])

			all := slices.Concat(fresh, f.Start(fleet.Options{Disk: true}, strings.Fields(tc.boot)...))
			t.Logf("one cluster after %v", f.AwaitShared(all...))
			for _, n := range all {
				if lineageOf(n) != live {
					t.Errorf("%s is in the lineage that had been down", n.Name)
				}
			}
			load := f.Offer(fleet.Traffic{Rate: 140, ToAll: true})
			load.AwaitRate(0.9 * float64(limit))
			load.Rate(3 * time.Second)
			load.CheckBound(float64(limit), float64(limit+len(all)))
		})
	}
}

func TestTwoClustersThatMeetMergeAndJoinTheirCounts(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto\nbudgets: [{name: origin, limit: 60/s, allowances: [200/month]}]"+fleet.ListenerConfig)
	a, b := f.Node("a"), f.Node("b")
	for _, n := range []*fleet.Node{a, b} {
		f.AwaitReady(n.Start(fleet.Options{Flags: asFounder(n.Name), Seeds: []*fleet.Node{n}}))
		for admitted := 0; admitted < 50; admitted++ {
			f.Await("a request passes", func() bool { return n.Check(nil) < 300 })
		}
	}
	older := lineageOf(a)
	c := f.Node("c").Start(fleet.Options{}) // its seeds are in both clusters
	f.Await("b has a's lineage", func() bool { return lineageOf(b) == older })
	f.AwaitShared(a, b, c)
	load := f.Offer(fleet.Traffic{Rate: 120})
	f.Await("the rest is spent", func() bool { return load.Counts().Admitted >= 98 })
	load.Rate(4 * time.Second)
	if load.Counts().Admitted > 100 {
		t.Errorf("%d more were admitted, after 100 of 200", load.Counts().Admitted)
	}
}

func TestNodesWithoutAMajorityRegroup(t *testing.T) { beginNow(t, regroupWithoutAMajority) }

func regroupWithoutAMajority(t *testing.T) {
	for _, tc := range []struct {
		name, nodes          string
		first, lost, replace string
		stop                 bool
		limit                int // expected afterwards: the applied limit if any node has persisted it, else the file's
	}{
		{"two of three", "nodes: auto", "a b c", "a b", "x y", false, 60},
		{"two of three return without disks", "nodes: auto", "a b c", "a b", "a b", false, 60},
		{"all", "nodes: auto", "a b c", "a b c", "x y z", false, 40},
		{"one of two", "nodes: auto", "a b", "a", "x", false, 60},
		{"scaled to zero", "nodes: auto", "a b c", "a b c", "x y z", true, 40},
		{"all of a list", threeListed, "a b c", "a b c", "a b c", false, 40},
		{"two of a list", threeListed, "a b c", "a b", "a b", false, 60},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := fleet.New(t, tc.nodes+regroup+originOf(40)+fleet.ListenerConfig)
			nodes := f.Start(fleet.Options{}, strings.Fields(tc.first)...) // no founder, no --bootstrap
			f.AwaitShared(nodes...)
			nodes[0].MustRun("apply", "-f", f.File(tc.nodes+originOf(60)), "--wait")
			before, load := lineageOf(nodes[0]), f.Offer(fleet.Traffic{Rate: 120})
			if tc.stop {
				f.Stop(f.Patience, nodes...)
			}
			for name := range strings.FieldsSeq(tc.lost) {
				if n := f.Node(name); n.Running() {
					n.Kill()
				}
			}
			f.Start(fleet.Options{}, strings.Fields(tc.replace)...)
			start := time.Now()
			least := 0.95 * float64(tc.limit)
			t.Logf("%s: 95 %% of the limit first in use after %v", tc.name, load.AwaitRate(least).Round(time.Second))
			load.Rate(time.Until(start.Add(backWithin)))
			late := time.Since(start) - backWithin
			if rate := load.Rate(6 * time.Second); rate < least || late > 3*time.Second {
				t.Errorf("%.1f/s are admitted from %v after the replacements began", rate, backWithin+late)
			}
			f.AwaitShared(f.Running()...)
			for _, n := range f.Running() {
				if s := n.Status(); s.Epoch.Fingerprint == before || s.Budgets[0].Limit != float64(tc.limit) || !hasAlarm(n, api.AlarmRegrouped) {
					t.Errorf("%s: want a new lineage with %d/s and an alarm, got %s, %v, %v", n.Name, tc.limit, s.Epoch.Fingerprint, s.Budgets[0].Limit, s.Alarms)
				}
			}
			load.CheckBound(60, 60+3)
		})
	}
}

func TestANodeThatIsLeftAloneKeepsItsBaseUntilItRegroups(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+regroup+originOf(60)+fleet.ListenerConfig)
	nodes := foundCluster(f, false, "a", "b", "c")
	c, before := nodes[2], lineageOf(nodes[2])
	nodes[0].Kill()
	nodes[1].Kill()
	killed := time.Now()
	f.Await("c stops to regroup", func() bool { return !c.Ready() })
	if _, why := c.Readyz(); strings.HasPrefix(why, "fenced") || time.Since(killed) < 11*time.Second {
		t.Errorf("c was not ready after %v, before it regrouped: %s", time.Since(killed), why)
	}
	f.AwaitShared(c)
	if lineageOf(c) == before {
		t.Error("c has the whole limit in its old lineage")
	}
}

func TestSurvivorsWinAgainstAReplacementThatBeganAlone(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+regroup+originOf(60)+fleet.ListenerConfig)
	nodes := foundCluster(f, false, "a", "b")
	nodes[1].MustRun("apply", "-f", f.File("nodes: auto"+originOf(45)), "--wait")
	before := lineageOf(nodes[1])
	nodes[0].Kill()
	x := f.Node("x").Start(fleet.Options{Seeds: nodes[:1]}) // its only seed is dead
	f.AwaitReady(x)
	f.Await("b has regrouped", func() bool { return nodes[1].Ready() && lineageOf(nodes[1]) != before })
	f.Start(fleet.Options{}, "y") // its seeds are in both clusters
	f.AwaitShared(f.Running()...)
	if x.Status().Budgets[0].Limit != 45 {
		t.Error("the applied cut is undone")
	}
}
