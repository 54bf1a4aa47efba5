//go:build recovery

package recovery

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestKeyLimitsHoldOverAllNodes(t *testing.T) {
	eachShape(t, func(_ *testing.T, f *keyFleet) {
		f.step("a greedy key at all nodes", f.nginx+"/api", 400, 16, 1, 98, 100)
		for _, n := range f.members[:3] { // whether or not the node owns the key
			f.step("a greedy key at "+n.Name, "http://"+n.Listener+"/api", 200, 16, 1, 98, 100)
		}
		f.step("60 parallel logins", f.nginx+"/login", 60, 60, 1, 5, 5)
		f.step("60 parallel strict logins", f.nginx+"/strict-login", 60, 60, 1, 5, 5)
		f.step("a new key", f.nginx+"/api", 20, 20, 1, 20, 20)
		f.step("100 users with 5 logins each", f.nginx+"/login", 500, 16, 100, 500, 500)
		keys := 1000
		if *fullSize && !f.auto {
			keys = 100_000
		}
		f.step("many keys below their limit", f.nginx+"/api", 2*keys, 32, keys, 2*keys, 2*keys)
	}, keyShape{3, false, true}, keyShape{10, false, false}, keyShape{3, true, false})
}

func TestKeyLimitsOutlastACrash(t *testing.T) {
	const keys, busy = 30, 3
	eachShape(t, func(_ *testing.T, f *keyFleet) {
		ends := map[string]func() codes{}
		for _, path := range []string{"/hour", "/strict-hour"} {
			seen := f.burst(f.nginx+path, keys*(hourly+1), 8, inTurn("spent", keys))
			f.expect("spending "+path, seen, keys*hourly-f.slack(keys*hourly), keys*hourly+f.excess(path, keys*hourly))
			ends[path] = f.trickle(path, 20*time.Millisecond, 1<<20, inTurn("spent", keys))
		}
		modest := f.trickle("/api", 10*time.Millisecond, 200*50, inTurn("modest", 200))
		_ = rig.Sleep(f.t.Context(), time.Second)
		victim, half := f.members[1], busy*large/2
		f.expect("busy keys", f.burst("http://"+victim.Listener+"/large", half, 8, inTurn("busy", busy)), half, half)
		// By then the node has reported the borrowed tokens that it has spent, and still holds the
		// unspent ones.
		_ = rig.Sleep(f.t.Context(), 400*time.Millisecond)
		victim.Kill()
		_ = rig.Sleep(f.t.Context(), 5*time.Second) // the dead node's keys get new owners after 1.2 s
		seen := modest()
		f.expect("keys below their limit", seen, seen.total(), seen.total())
		f.expect("the rest of the busy keys", f.burst(f.nginx+"/large", half+100, 8, inTurn("busy", busy)), half, half)
		for path, end := range ends {
			f.expect("spent keys of "+path, end(), 0, f.excess(path, keys*hourly))
		}

		victim.Start(fleet.Options{Disk: f.disks})
		f.awaitCounting(f.members...)
		for path := range ends {
			f.expect("spent keys of "+path+" once it is back", f.burst(f.nginx+path, 3*keys, 8, inTurn("spent", keys)), 0, f.excess(path, keys*hourly))
		}
	}, keyShape{3, false, true}, keyShape{3, true, false})
}

// deploy restarts each member, or starts its successor and then stops it. It calls started with each
// new process as soon as that is ready.
func (f *keyFleet) deploy(started func(*fleet.Node)) {
	for i, old := range slices.Clone(f.members) {
		if f.auto {
			f.members[i] = f.spares[i].Start(fleet.Options{Disk: f.disks})
			f.AwaitReady(f.members[i])
			started(f.members[i])
		}
		if code := old.Stop(time.Minute); code != 0 {
			f.t.Errorf("%s exits with %d", old.Name, code)
		}
		if !f.auto {
			f.AwaitReady(old.Start(fleet.Options{Disk: f.disks}))
			started(old)
		}
	}
	f.awaitCounting(f.members...)
}

// reload writes a new configuration for each member and makes the member reload it.
func (f *keyFleet) reload(config string) {
	f.Config = config
	for _, n := range f.members {
		before := n.Status().Reload.Succeeded
		n.Reload(config)
		f.Await(n.Name+" has reloaded", func() bool { return n.Status().Reload.Succeeded > before })
	}
}

// rotate replaces the gossip key. A node that derived the secret for hashing client keys from the
// new gossip key would get a different secret.
func (f *keyFleet) rotate() {
	key, config := rig.NewKey(), f.Config
	f.reload(config + fmt.Sprintf("gossip: {keys: [%q, %q]}\n", key, f.Key))
	for _, n := range f.members {
		f.Await(n.Name+" sees the new key at all nodes", func() bool { return strings.Contains(n.MustRun("members"), ": the same at all nodes") })
	}
	f.reload(config + fmt.Sprintf("gossip: {keys: [%q]}\n", key))
}

func (f *keyFleet) awaitOverrides() {
	for _, n := range f.members {
		f.Await(n.Name+" has both overrides", func() bool {
			list, _ := n.Run("key", "list")
			return strings.Contains(list, "30/hour") && strings.Contains(list, "blocked")
		})
	}
}

func TestKeyLimitsLoseNoCountInADeployOrARestartOfAll(t *testing.T) {
	const keys, before = 40, 5
	eachShape(t, func(_ *testing.T, f *keyFleet) {
		paths, ends, used := []string{"/hour", "/strict-hour"}, map[string]func() codes{}, map[string]int{}
		for _, path := range paths {
			f.expect("before the deploy, "+path, f.burst(f.nginx+path, keys*before, 8, inTurn("k", keys)), keys*before, keys*before)
			ends[path] = f.trickle(path, time.Duration(f.nodes)*20*time.Millisecond, keys*(hourly-2*before), inTurn("k", keys))
		}
		f.members[0].MustRun("key", "set", "hour", "raised", "30/hour")
		f.members[1].MustRun("key", "block", "hour", "abuser")
		f.awaitOverrides()
		f.expect("a raised key", f.burst(f.nginx+"/hour", 25, 4, only("raised")), 25, 25)
		f.rotate()
		f.deploy(func(n *fleet.Node) {
			f.expect("a blocked key at "+n.Name, f.burst("http://"+n.Listener+"/hour", 2, 1, only("abuser")), 0, 0)
		})
		for _, path := range paths {
			seen := ends[path]()
			f.expect("during the deploy, "+path, seen, seen.total()-f.shortfall(path, keys*hourly), seen.total())
			used[path] = keys*before + seen[http.StatusOK]
		}
		if f.disks {
			f.Stop(time.Minute, f.members...)
			for _, n := range f.members {
				n.Launch(fleet.Options{Disk: true})
			}
			f.awaitCounting(f.members...)
		}
		for _, path := range paths {
			rest, seen := keys*hourly-used[path], f.burst(f.nginx+path, keys*hourly, 8, inTurn("k", keys))
			f.expect("the rest of "+path, seen, rest-f.shortfall(path, keys*hourly), rest+f.excess(path, keys*hourly))
		}
		f.awaitOverrides()
		f.expect("the rest of the raised key", f.burst(f.nginx+"/hour", 20, 4, only("raised")), 5, 5)
		for _, n := range f.Running() {
			if log := n.Log(); strings.Contains(log, "kind=key") || strings.Contains(log, "not confirmed all counts") {
				f.t.Errorf("%s has complained:\n%s", n.Name, log)
			}
		}
	}, keyShape{3, false, true}, keyShape{3, false, false}, keyShape{3, true, false})
}

func TestKeyLimitsComeByACanaryChangeByAReloadAndGo(t *testing.T) {
	f := &keyFleet{Fleet: fleet.New(t, ""), t: t, client: &http.Client{Timeout: 20 * time.Second}}
	f.pauses = f.WatchPauses()
	const budget = "budgets: [{name: origin, limit: 1000/s}]\n"
	f.frame = "nodes: [{name: a}, {name: b}, {name: c}]\n" + budget + fleet.ListenerConfig
	f.Config = f.frame
	f.members = f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitShared(f.members...)
	a, canary := f.members[0], f.members[1]
	idle := func() bool {
		return !slices.ContainsFunc(f.members, func(n *fleet.Node) bool {
			_, series := n.Metric("budget_key_packets_total")
			_, stacks := n.Get("/debug/pprof/goroutine?debug=1")
			return series || n.Status().Keys != nil || strings.Contains(stacks, "keylimits")
		})
	}
	if !idle() {
		t.Fatal("something runs for key limits before there are any")
	}
	limits := func(n int) string {
		return fmt.Sprintf("key_limits: [{name: hour, per: {header: X-Key}, limit: %d/hour, strict: true}]\n", n)
	}
	check := func(n *fleet.Node) codes { return f.burst("http://"+n.Listener+"/check", 30, 4, only("k")) }

	a.MustRun("apply", "-f", f.File(limits(10)), "--canary", canary.Name, "--trial", "20m")
	f.Await("the canary has the limit", func() bool { k := canary.Status().Keys; return k != nil && len(k.Limits) > 0 })
	f.awaitCounting(f.members...)
	f.expect("a strict limit at the canary", check(canary), 10, 10)
	f.expect("beside the canary", check(a), 30, 30)
	a.MustRun("change", "promote")
	for _, n := range f.members {
		f.Await(n.Name+" has the limit", func() bool { k := n.Status().Keys; return k != nil && len(k.Limits) > 0 })
		f.expect("the strict limit after the trial, at "+n.Name, check(n), 0, 0)
	}

	f.reload(f.frame + limits(25) + "node: {key_table: 50000}\n")
	for _, n := range f.members {
		f.Await(n.Name+" has the new limit and table", func() bool {
			k := n.Status().Keys
			return k.Limits[0].Default == "25/hour" && k.Most == 50000
		})
	}
	f.expect("with a higher limit", check(a), 15, 15)
	if t.Failed() {
		return
	}
	counted := regexp.MustCompile(`(?s)serving, 3 of 3 nodes.* of 50000 counts.*hour +25/hour, strict +15 +45`)
	f.Await("the status has those requests", func() bool { return counted.MatchString(a.MustRun("status")) })
	alerts, err := os.ReadFile("../../docker/prometheus/alerts.yml")
	for _, name := range regexp.MustCompile(`budget_key_\w+`).FindAllString(string(alerts), -1) {
		if _, found := a.Metric(name); !found {
			err = errors.Join(err, fmt.Errorf("an alert uses %s, which no node exports", name))
		}
	}
	if err != nil {
		t.Error(err)
	}

	f.reload(f.frame)
	f.Await("nothing runs for key limits", idle)
	f.expect("without limits", check(a), 30, 30)
}
