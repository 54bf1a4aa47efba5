//go:build recovery

package recovery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

func originOf(limit int) string {
	return fmt.Sprintf("\nbudgets: [{name: origin, limit: %d/s}]", limit)
}

func bootstrapList(f *fleet.Fleet, names ...string) []*fleet.Node {
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, names...)
	f.AwaitShared(nodes...)
	return nodes
}

func TestANodeThatRestartsDuringAStuckChangeServesAndSaysSo(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: [{name: a}, {name: b}, {name: c}]"+originOf(30)+fleet.ListenerConfig)
	nodes := bootstrapList(f, "a", "b", "c")
	a, b := nodes[0], nodes[1]
	nodes[2].Kill()
	a.MustRun("apply", "-f", f.File(originOf(36)))
	f.Await("b has the change", func() bool { return b.Status().Change != "" })
	a.Stop(dockerGrace)
	a.Start(fleet.Options{Disk: true})
	f.Await("a is proved", func() bool { s := a.Status(); return s.Proved && s.Quarantine == 0 })
	f.Await("a serves on its old share", func() bool { ready, why := a.Readyz(); return ready && strings.Contains(why, "not confirmed") })
	f.Await("a names the cure", func() bool { out, _ := a.Run("status"); return strings.Contains(out, "subak forget c") })
	f.Await("the cure is accepted", func() bool { _, code := a.Run("forget", "c"); return code == 0 })
	f.AwaitShared(a, b)
}

func TestOneOfAPairServesAgainWithoutTheOther(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: [{name: a}, {name: b}]"+originOf(30)+fleet.ListenerConfig)
	nodes := bootstrapList(f, "a", "b")
	a, b := nodes[0], nodes[1]
	load := f.Offer(fleet.Traffic{Rate: 60})
	b.Kill()
	a.Kill()
	a.Start(fleet.Options{Disk: true})
	t.Logf("a is ready after %v", f.Await("a is ready", a.Ready))
	load.AwaitRate(13)
	if out := a.MustRun("status"); strings.Contains(out, "subak forget") || !strings.Contains(out, "any machine") {
		t.Errorf("the advice cannot be followed:\n%s", out)
	}
	b.LoseDisk()
	b.Start(fleet.Options{Disk: true})
	load.AwaitRate(27)
	load.CheckBound(30, 30+3)
}

func TestNodesJoinAfterACanaryOnTheOnlyMember(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+originOf(30)+fleet.ListenerConfig)
	a := foundCluster(f, false, "a")[0]
	a.MustRun("apply", "-f", f.File(originOf(36)), "--canary", "a", "--wait")
	b := f.Node("b").Start(fleet.Options{})
	f.AwaitShared(a, b)
	if limit := b.Status().Budgets[0].Limit; limit != 36 {
		t.Errorf("the limit is %v", limit)
	}
}

func TestATrialIsRolledBackWhenItsEvaluatorRestartsWithoutADisk(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto\nmembership: {remove_after: 2m}"+originOf(30)+fleet.ListenerConfig)
	nodes := foundCluster(f, false, "a", "b", "c", "d")
	a, canary := nodes[0], nodes[1]
	a.MustRun("apply", "-f", f.File(originOf(20)), "--canary", "b", "--trial", "10m")
	f.Await("the canary tries it", func() bool { return canary.Status().Budgets[0].Limit == 20 })
	a.Kill()
	a.Start(fleet.Options{})
	t.Logf("rolled back after %v", f.Await("the trial ends", func() bool { return canary.Status().Budgets[0].Limit == 30 }))
	f.AwaitShared(append(nodes, f.Node("e").Start(fleet.Options{}))...)
}

func TestATenantHasItsFirstLimitAtTheCanary(t *testing.T) {
	t.Parallel()
	const budgets = "budgets: [{name: origin, limit: 100/s, classes: [{name: all, reserve: 100%%, tenants: {fair: true, named: [%s]}}]}]\n"
	f := fleet.New(t, "nodes: [{name: a}, {name: b}]\n"+fmt.Sprintf(budgets, "")+
		`listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, default: {budget: origin, class: all}}]`)
	nodes := bootstrapList(f, "a", "b")
	nodes[0].MustRun("apply", "-f", f.File(fmt.Sprintf(budgets, "{name: acme, limit: 10/s}")), "--canary", "a", "--trial", "10m")
	nodes[1].Kill() // so that all requests reach the canary node
	load := f.Offer(fleet.Traffic{Rate: 30, Tenants: []string{"acme"}})
	rate := load.Rate(5 * time.Second)
	t.Logf("%.1f/s are admitted", rate)
	if rate < 8 {
		t.Error("want about 10/s")
	}
	load.CheckBound(10, 10+2)
}

func TestNewNodesOfADeadRosterArePromisedNothing(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+originOf(30)+fleet.ListenerConfig)
	nodes := foundCluster(f, false, "a", "b", "c")
	nodes[1].Kill()
	nodes[2].Kill()
	d := f.Node("d").Start(fleet.Options{})
	f.Await("d has the epoch", func() bool { return !d.Status().Provisional })
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(250 * time.Millisecond) { // one entire lease
		if ready, why := d.Readyz(); ready || !strings.Contains(why, "When the majority is lost") {
			t.Fatalf("d says %q", why)
		}
	}
	t.Log(d.Readyz())
}
