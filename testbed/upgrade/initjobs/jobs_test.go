//go:build upgrade

// Package initjobs upgrades the clusters that the last release's subak init describes, by the steps of
// docs/operate/upgrade.md. Each node has its own network namespace, so the files keep their public addresses.
package initjobs

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	present = "../../../bin/subak"
	// amount is what each key may use in a month.
	amount = 12
	// The budgets are so large that only a key limit refuses a request.
	largeLimit = " --limit 30000/s"
)

func TestMain(m *testing.M) {
	if err := wan.Isolate(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// job is one use of subak init.
type job struct {
	flags string
	// countsKeys is set if the file limits each key to amount.
	countsKeys bool
	// steps are all edits that subak config check must ask for.
	steps []step
}

// step adds a field to the file, on the line before its only listen address.
type step struct {
	field  string // as subak config check names it
	advice string // a part of the fix that it prints
	value  string // $CLIENT is the network of the client, which stands for the user's proxy or servers
	// isNew is set if the release refuses the field, so that the edit goes with the binary.
	isNew bool
}

func jobs() map[string]job {
	each := fmt.Sprintf(" --each %d/month", amount)
	peers := step{field: "listeners[0].trusted_peers", advice: "list the proxy, as in trusted_peers", value: "trusted_peers: [$CLIENT]"}
	hops := step{field: "listeners[0].trusted_hops", advice: "write trusted_hops: auto", value: "trusted_hops: auto"}
	return map[string]job{
		"limit":      {flags: "--job limit" + largeLimit},
		"classes":    {flags: "--job limit --classes paid,free" + largeLimit + each, countsKeys: true, steps: []step{peers, hops}},
		"per-client": {flags: "--job per-client" + largeLimit + each, countsKeys: true},
		"per-key":    {flags: "--job per-key" + each, countsKeys: true},
		"fair":       {flags: "--job fair" + largeLimit, steps: []step{peers}},
		"edge":       {flags: "--job edge"}, // its counts last for a second
		"gateway": {flags: "--job gateway --backend http://" + backend + " --limit 600k/min --tokens 100M/min", steps: []step{
			{field: "listeners[0].listen", advice: "list your proxy that terminates TLS in trusted_peers", value: peers.value},
		}},
		"api": {flags: "--job api" + each, countsKeys: true, steps: []step{
			{field: "limit_api", advice: "list their networks in trusted_peers", value: peers.value, isNew: true},
		}},
	}
}

// The tier ci selects this test by the word Upgrade.
func TestUpgradeFromTheFilesOfInitWithClasses(t *testing.T) {
	t.Parallel()
	upgradeAndRollBack(t, "classes")
}

func TestTheOtherJobsOfTheReleasedInit(t *testing.T) {
	t.Parallel()
	help := fleet.NewMachine(t, "help", nil).MustRun(t, fleet.Released(t), "init", "--help")
	listed := regexp.MustCompile(`(?m)^  \d+  (\S+)`).FindAllStringSubmatch(help, -1)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(jobs())), func(name string) bool { return name == "classes" })
	if len(listed) != len(names) {
		t.Fatalf("the test has the jobs %s, but the release has:\n%s", strings.Join(names, ", "), help)
	}
	for _, line := range listed {
		t.Run(line[1], func(t *testing.T) {
			t.Parallel()
			upgradeAndRollBack(t, line[1])
		})
	}
}

func upgradeAndRollBack(t *testing.T, name string) {
	old := fleet.Released(t)
	c := startCluster(t, name, old)
	endTraffic := c.startTraffic()
	c.spend()

	c.checkFile()
	for _, n := range c.nodes {
		c.edit(n, false)
		n.MustRun(t, old, "config", "check", file)
	}
	rollbackFile := c.nodes[0].Read(t, file)
	for _, n := range c.nodes {
		c.edit(n, true)
		c.replace(n, present)
		c.spend()
	}
	for _, n := range c.nodes {
		c.awaitSuccess(n, "subak", "status")
	}

	c.nodes[0].Write(t, file, rollbackFile)
	c.replace(c.nodes[0], old)
	c.spend()
	endTraffic()
	c.checkCounts()
}
