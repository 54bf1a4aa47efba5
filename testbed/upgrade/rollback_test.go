//go:build upgrade

package upgrade

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

const monthlyLimits = `
node: {key_wait: 1s}
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: 3000/s}]
listeners: [{name: door, listen: "$LISTENER", on_unknown: allow, check: {enabled: true, path: /check}}]
key_limits:
  - {name: plain, match: {header: {X-Limit: plain}}, per: {header: X-Key}, limit: 40/month}
  - {name: strict, match: {header: {X-Limit: strict}}, per: {header: X-Key}, limit: 40/month, strict: true}
`

// expectAdmitted spreads a key's requests over the running nodes, and checks how many are admitted.
func expectAdmitted(t *testing.T, f *fleet.Fleet, limit, key string, requests, want int) {
	t.Helper()
	admitted := 0
	for i, nodes := 0, f.Running(); i < requests; i++ {
		if nodes[i%len(nodes)].Check(http.Header{"X-Limit": {limit}, "X-Key": {key}}) == http.StatusOK {
			admitted++
		}
	}
	if admitted != want {
		t.Errorf("%s: the key %q got %d of %d requests, want %d", limit, key, admitted, requests, want)
	}
}

// snapshotOfAnotherSecret returns a snapshot file from a cluster with a different hash secret, in
// which the key "restored" has used 10 requests.
func snapshotOfAnotherSecret(t *testing.T) string {
	lost := &gateway{Fleet: fleet.New(t, "cluster: {single: true}\nnodes: [{name: lost}]"+monthlyLimits), t: t}
	n := lost.Node("lost").Start(fleet.Options{Binary: present})
	lost.awaitServing()
	expectAdmitted(t, lost.Fleet, "plain", "restored", 10, 10)
	file := filepath.Join(t.TempDir(), "lost.snap")
	n.MustRun("snapshot", "save", file)
	n.Kill()
	return file
}

// After the rollback, the released binary finds the data that only an incident leaves: a
// manifest that records a data loss, a second secret for hashing keys, a clean-stop marker, and
// markers that a minority of nodes stored among the key counts.
func TestUpgradeAndRollbackKeepCountsAndBlocksAfterAnIncident(t *testing.T) {
	old := lastRelease(t)
	snapshot := snapshotOfAnotherSecret(t)
	g := &gateway{Fleet: fleet.New(t, listed+monthlyLimits), t: t}
	f, ams := g.Fleet, g.Node("ams")
	nodes := f.Start(fleet.Options{Disk: true, Binary: present, Flags: first}, "ams", "fra", "sin")
	g.awaitServing()
	ams.MustRun("key", "block", "plain", "thief")
	expectAdmitted(t, f, "plain", "customer", 10, 10)
	expectAdmitted(t, f, "strict", "customer", 10, 10)
	ams.MustRun("snapshot", "restore", snapshot)

	for i := range nodes { // ams stops last, and so has all counts
		f.Stop(patience, nodes[len(nodes)-1-i])
	}
	ams.Start(fleet.Options{Disk: true, Binary: present})
	f.Await("ams serves as a minority", func() bool {
		k := ams.Status().Keys
		return k != nil && k.Minority && k.State == "serving"
	})
	expectAdmitted(t, f, "plain", "customer", 20, 0) // a node that starts without a majority has no part
	f.Stop(patience, ams)
	for _, name := range []string{"manifest.json", "keys/counts.vote", "keys/secrets/state.json"} {
		_, err := os.Stat(filepath.Join(ams.DataDir, name))
		must(t, err)
	}

	logged := len(ams.Log())
	f.Start(fleet.Options{Disk: true, Binary: old.binary}, "ams", "fra", "sin")
	g.awaitServing()
	expectAdmitted(t, f, "plain", "thief", 3, 0)
	expectAdmitted(t, f, "plain", "customer", 40, 30)
	expectAdmitted(t, f, "strict", "customer", 20, 20)
	if log := ams.Log()[logged:]; strings.Contains(log, "damaged") {
		t.Errorf("the release logged:\n%s", log)
	}
	f.Stop(patience, nodes...)

	f.Start(fleet.Options{Disk: true, Binary: present}, "ams", "fra", "sin")
	g.awaitServing()
	expectAdmitted(t, f, "plain", "thief", 3, 0)
	expectAdmitted(t, f, "plain", "customer", 3, 0)
	expectAdmitted(t, f, "strict", "customer", 20, 10)
	expectAdmitted(t, f, "plain", "restored", 40, 30)
}
