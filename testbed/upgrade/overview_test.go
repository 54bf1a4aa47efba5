//go:build upgrade

package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestUpgradeShowsOneOverviewAtBothVersions(t *testing.T) {
	old := lastRelease(t)
	// The versions have different defaults for takeover, and would found two clusters without it.
	const config = `
nodes: [{name: ams}, {name: fra}]
budgets: [{name: origin, limit: 10/s, takeover: 0%}]` + fleet.ListenerConfig
	f := fleet.New(t, config)
	f.Node("fra") // so that it is a seed of ams
	ams := f.Node("ams").Start(fleet.Options{Disk: true, Flags: first, Binary: present})
	fra := f.Node("fra").Start(fleet.Options{Disk: true, Flags: first, Binary: old.binary})
	f.AwaitShared(ams, fra)
	fleet.Pace(t, 60, 16, func(turn int) { []*fleet.Node{ams, fra}[turn%2].Check(nil) })
	await := func(command, node *fleet.Node, pattern string) (status string) {
		t.Helper()
		f.Await("the status of "+node.Name+" matches "+pattern, func() bool {
			status, _ = command.Run("status", "--admin", node.AdminAddress)
			return regexp.MustCompile(pattern).MatchString(status)
		})
		return status
	}
	everywhere := func(pattern string) {
		t.Helper()
		for _, pair := range [][2]*fleet.Node{{ams, ams}, {ams, fra}, {fra, ams}, {fra, fra}} {
			await(pair[0], pair[1], pattern)
		}
	}
	everywhere(`refused .* of budget origin, at (ams and fra|fra and ams)`)

	for _, c := range []struct {
		at            *fleet.Node
		longer, lower string
	}{{ams, "10/s, burst: 2s", "9/s"}, {fra, "10/s, burst: 3s", "8/s"}} {
		c.at.MustRun("apply", "--wait", "--revert", "-f", f.File("budgets: [{name: origin, limit: "+c.longer+", takeover: 0%}]"))
		if status := await(ams, ams, `(?s)^[^\n]*of budget origin.*burst `+c.longer[len(c.longer)-2:]); strings.Contains(status, "CHANGED") {
			t.Errorf("a longer burst from %s is blamed:\n%s", c.at.Name, status)
		}
		c.at.MustRun("limit", "origin", c.lower, "--wait")
		everywhere(`CHANGED .* at ` + c.at.Name + `: budget origin: limit 10/s -> ` + c.lower + `.\s+If that was a mistake, undo it:\s+subak limit origin 10/s`)
	}

	for _, n := range []*fleet.Node{ams, fra} {
		n.Reload(config + "budgetz: []")
	}
	await(ams, ams, `RELOAD +At ams, fra: the reload at .*budgetz.*\s+Fix: did you mean`)
	await(fra, fra, `(?s)RELOAD +At [^\n]*ams[^\n]*budgetz[^\n]*\s+Fix: did you mean`)
}
