//go:build edge

package edge

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// awaitVersion waits until an epoch after the given version is in force at all nodes, and returns its version.
func (r *rollout) awaitVersion(after uint64) (version uint64) {
	r.t.Helper()
	for _, n := range r.Running() {
		r.Await(n.Name+" has the change in force", func() bool {
			e := n.Status().Epoch
			version = e.Version
			return version > after && e.Active
		})
	}
	return version
}

func TestClearancesAndClassesThroughAnUpgradeAndARollback(t *testing.T) {
	r, released := newRollout(t), fleet.Released(t)
	r.Config = rolloutListed + rolloutGossip + r.listener(rolloutClears) + rolloutClasses()
	nodes := r.startFlooded(fleet.Options{Disk: true, Binary: released, Flags: []string{"--bootstrap"}})
	for _, binary := range []string{fleet.Binary(), released} {
		for _, n := range nodes {
			r.restart(n, fleet.Options{Disk: true, Binary: binary}, func() {})
			r.wantValidCookies(nodes...)
		}
	}
	r.end(rolloutBursts)
}

func TestClearancesAndClassesOutlastACanaryAndAReload(t *testing.T) {
	r := newRollout(t)
	r.Config = rolloutListed + rolloutGossip + r.listener(rolloutClears+", refusal_page: false") + rolloutClasses()
	nodes := r.startFlooded(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}})
	ams, version := nodes[0], nodes[0].Status().Epoch.Version

	reserves := strings.NewReplacer("60%", "70%", "40%", "30%")
	ams.MustRun("apply", "-f", r.File(reserves.Replace(rolloutClasses())), "--canary", "fra", "--trial", "3s", "--wait")
	version = r.awaitVersion(version)

	// The reload changes both the listener and the limit.
	reloaded := strings.NewReplacer("60%", "80%", "40%", "20%", "refusal_page: false", "refusal_page: true").Replace(r.Config)
	for _, n := range nodes {
		n.Reload(reloaded)
	}
	r.awaitVersion(version)
	for _, n := range nodes {
		g := newGuest(t, rolloutHost(0))
		r.Await(n.Name+" sends the refusal page", func() bool {
			return strings.Contains(g.send("POST", "http://"+n.Listener, "Accept: text/html").body, "<h1>")
		})
	}
	before := r.pages.Load()
	r.Await("the visitors have loaded more pages", func() bool { return r.pages.Load() >= before+4*rolloutHosts })
	r.wantValidCookies(nodes...)
	r.end(1)
}
