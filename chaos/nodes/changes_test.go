//go:build slow

package nodes

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

// outage is a cluster of five whole nodes, of which the last is unreachable.
type outage struct {
	apiCluster
	operator *operator
	first    string // the budgets in the nodes' files
}

const (
	fiveListed = "nodes: [{name: a}, {name: b}, {name: c}, {name: d}, {name: e}]\n"

	nodeD, nodeE history.Set = 8, 16
	reachable                = nodeA | nodeB | nodeC | nodeD
)

// withOutage starts the cluster with the given budgets, and then lets fail make node e unreachable.
func withOutage(t *testing.T, roster, budgets string, fail, test func(outage)) {
	t.Parallel()
	plan, root := &Plan{Setup: history.Setup{Nodes: 5, Disks: true}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		v := newVirtual(t, plan, root, slog.DiscardHandler)
		defer v.close()
		c := outage{apiCluster{v, roster}, &operator{cluster: v}, budgets}
		for machine := range 5 {
			c.Start(machine, c.fileOf(machine, budgets))
		}
		for machine := range 5 {
			for deadline := time.Now().Add(time.Minute); c.ready(machine) != nil && time.Now().Before(deadline); {
				time.Sleep(time.Second)
			}
			c.check(c.ready(machine))
		}
		time.Sleep(2 * time.Second)
		fail(c)
		time.Sleep(5 * time.Second)
		test(c)
	})
}

func (c outage) crash() { c.Kill(nodeE) }

func (c outage) isolate() { c.cutOff(true) }

func (c outage) cutOff(cut bool) {
	for machine := range reachable.Each {
		c.Cut(machine, 4, cut)
		c.Cut(4, machine, cut)
	}
}

func (c outage) fileOf(machine int, budgets string) string {
	return c.file(apiSection(machine) + "budgets: [" + budgets + "]\n")
}

func (c outage) submit(r api.ChangeRequest, budgets string) (made api.Change, err error) {
	r.Name, r.File = "f.yaml", r.File+"budgets: ["+budgets+"]\n"
	_, err = c.operator.call(0, "/v1/apply", r, &made)
	return made, err
}

func (c outage) apply(budgets string) {
	c.t.Helper()
	_, err := c.submit(api.ChangeRequest{}, budgets)
	c.check(err)
}

// restart starts stopped nodes with their original files, and waits for their quarantine to end.
func (c outage) restart(nodes history.Set) {
	for machine := range nodes.Each {
		c.Start(machine, c.fileOf(machine, c.first))
	}
	time.Sleep(8 * time.Second)
}

func (c outage) ready(machine int) error {
	_, err := c.operator.call(machine, "/readyz", nil, nil)
	return err
}

// admittedIn5s offers each of the nodes 40 requests/s, and counts what they admit together. It counts
// for 5 s, after their buckets have emptied.
func (c outage) admittedIn5s(budget string, nodes history.Set) (admitted int) {
	for step := range 8 * 40 {
		time.Sleep(time.Second / 40)
		for machine := range nodes.Each {
			if c.call(machine, "limit", fmt.Sprintf(`{"budget":%q,"wait":"0s"}`, budget)).Allowed && step >= 3*40 {
				admitted++
			}
		}
	}
	return admitted
}

func (c outage) expectRate(budget string, nodes history.Set, want int) {
	c.t.Helper()
	if admitted := c.admittedIn5s(budget, nodes); admitted < 5*want*9/10 || admitted > 5*want+5 {
		c.t.Errorf("budget %s admits %.1f/s, want %d/s", budget, float64(admitted)/5, want)
	}
}

func (c outage) expectAtMost(budget string, nodes history.Set, most int) {
	c.t.Helper()
	if admitted := c.admittedIn5s(budget, nodes); admitted > 5*most+5 {
		c.t.Errorf("budget %s admits %.1f/s, want at most %d/s", budget, float64(admitted)/5, most)
	}
}

const (
	origin, lowerOrigin = "{name: origin, limit: 100/s}", "{name: origin, limit: 50/s}"
	search              = ", {name: search, limit: 50/s}"
)

func TestANewBudgetServesWhileANodeIsDown(t *testing.T) {
	for name, tc := range map[string]struct{ roster, before, added string }{
		"plain":                {fiveListed, origin, search},
		"with takeover":        {fiveListed, "{name: origin, limit: 100/s, takeover: 100%}", ", {name: search, limit: 50/s, takeover: 100%}"},
		"first with takeover":  {fiveListed, origin, ", {name: search, limit: 50/s, takeover: 50%}"},
		"automatic membership": {"nodes: auto\nmembership: {remove_after: 1h, founder: a}\n", origin, search},
	} {
		t.Run(name, func(t *testing.T) {
			withOutage(t, tc.roster, tc.before, outage.crash, func(c outage) {
				c.apply(tc.before + tc.added)
				c.expectRate("search", reachable, 40)
			})
		})
	}
}

func TestChangesFollowOneAnotherWhileANodeIsCutOff(t *testing.T) {
	withOutage(t, fiveListed, origin, outage.isolate, func(c outage) {
		c.apply(origin + search)
		c.apply(lowerOrigin + search)
		c.expectRate("origin", reachable, 40)
		c.expectRate("origin", nodeE, 20)
		var status api.Status
		if _, err := c.operator.call(0, "/v1/status", nil, &status); err != nil || !strings.Contains(status.Change, "is in force here, but not finished") {
			t.Errorf("the status says %q, %v", status.Change, err)
		}
		if _, err := c.submit(api.ChangeRequest{}, origin+search); err == nil || !strings.Contains(err.Error(), "older") {
			t.Errorf("the file of the first change: %v, want it refused as outdated", err)
		}
		c.Reload(1, c.fileOf(1, "{name: origin, limit: 25/s}"+search+", {name: export, limit: 60/hour}"))
		time.Sleep(time.Second)
		c.expect("the first call of a new, slow budget", c.call(0, "limit", `{"budget":"export"}`).Allowed, true)
		c.expectRate("origin", reachable, 20)

		c.cutOff(false)
		time.Sleep(40 * time.Second)
		c.expectRate("search", reachable|nodeE, 50)
	})
}

func TestANodeRestartsDuringAChangeThatWaits(t *testing.T) {
	const soft, monthly = "{name: origin, limit: 100/s, takeover: 100%}", "{name: origin, limit: 100/s, allowances: [900000/month]}"
	for name, tc := range map[string]struct {
		before, after string
		want          int // of origin
	}{
		"lowered":               {origin, lowerOrigin + search, 40},
		"with takeover":         {soft, soft + search, 100},
		"lowered with takeover": {soft, "{name: origin, limit: 50/s, takeover: 0%}" + search, 40},
		"with allowances":       {monthly, monthly + ", {name: search, limit: 50/s, allowances: [900000/month]}", 80},
	} {
		t.Run(name, func(t *testing.T) {
			withOutage(t, fiveListed, tc.before, outage.crash, func(c outage) {
				c.apply(tc.after)
				time.Sleep(time.Second)
				c.Stop(nodeA)
				c.Kill(nodeB)
				c.restart(nodeA | nodeB)
				c.check(c.ready(0))
				c.check(c.ready(1))
				c.expectRate("origin", reachable, tc.want)
			})
		})
	}
}

func TestANodeThatMissedAChangeServesWhileAnotherIsStillDown(t *testing.T) {
	withOutage(t, fiveListed, origin, func(c outage) { c.Kill(nodeD | nodeE) }, func(c outage) {
		c.apply(lowerOrigin + search)
		c.restart(nodeD)
		c.check(c.ready(3))
		c.expectRate("origin", reachable, 40)
		c.expectRate("search", reachable, 40)
	})
}

func TestThePlanSaysWhatAnUnreachableNodeDelays(t *testing.T) {
	withOutage(t, fiveListed, origin+search, outage.crash, func(c outage) {
		warns := func(nodes, budgets string, want ...string) {
			c.t.Helper()
			plan, err := c.submit(api.ChangeRequest{File: nodes, DryRun: true, Revert: true, Replace: true}, budgets)
			c.check(err)
			want = append([]string{"waits for e, which cannot be reached"}, want...)
			for i := range max(len(want), len(plan.Warnings)) {
				if len(want) != len(plan.Warnings) || !strings.Contains(plan.Warnings[i], want[i]) {
					c.t.Fatalf("%s: warnings %q, want %q", budgets, plan.Warnings, want)
				}
			}
		}
		const export = ", {name: export, limit: 5/s}"
		warns("", origin+search+export, "their own parts of these new budgets: export")
		warns("", lowerOrigin+", {name: search, limit: 60/s}", "its part of the old limit of these budgets: origin")
		warns("", origin+", {name: search, limit: 50/s, allowances: [1000/day]}")
		warns(strings.Replace(fiveListed, "name: a", "name: a, weight: 2", 1), origin+search+export, "their own parts of these new budgets: export", "(node a: weight 1 -> 2) is postponed, and waits for e")

		c.apply(lowerOrigin)
		time.Sleep(time.Second)
		warns("", origin+search)
		_, err := c.submit(api.ChangeRequest{Revert: true}, origin+search)
		c.check(err)
		c.expectRate("origin", reachable, 80)
		c.expectRate("search", reachable, 40)
	})
}

func TestThePlanSaysWhatAnInterruptedChangeOfWeightsDelays(t *testing.T) {
	withOutage(t, fiveListed, origin, func(c outage) {
		c.crash()
		c.applyAt(0, api.ChangeRequest{File: strings.Replace(fiveListed, "name: a", "name: a, weight: 2", 1)}, origin)
	}, func(c outage) {
		if _, err := c.submit(api.ChangeRequest{DryRun: true}, origin+search); !strings.Contains(fmt.Sprint(err), "search would admit nothing") {
			t.Errorf("a new budget gets the error %v", err)
		}
		warnings := strings.Join(c.applyAt(0, api.ChangeRequest{DryRun: true}, "{name: origin, limit: 100/s, burst: 2s}").Warnings, "\n")
		for _, want := range []string{"cannot rise to its new size: origin", "stays not ready"} {
			if !strings.Contains(warnings, want) {
				t.Errorf("the warnings lack %q:\n%s", want, warnings)
			}
		}
	})
}
