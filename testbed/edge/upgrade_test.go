//go:build edge

package edge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// rolloutOldLimit caps each host in a form that v0.4.0 knows.
func rolloutOldLimit() string {
	return fmt.Sprintf("key_limits: [{name: site, per: {header: Host}, limit: %d/s, burst: %[1]d}]\n", rolloutCap)
}

// rolloutV040 returns the binary of the last release without classes.
func rolloutV040(t *testing.T) string { return fleet.Released(t, "2fa0ad53") }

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
	r, old, current := newRollout(t), fleet.Options{Disk: true, Binary: rolloutV040(t)}, fleet.Options{Disk: true}
	common := rolloutListed + rolloutGossip
	r.Config = common + r.listener("") + rolloutOldLimit()
	nodes := r.Start(fleet.Options{Disk: true, Binary: old.Binary, Flags: []string{"--bootstrap"}}, "ams", "fra", "sin")
	ams, fra, sin := nodes[0], nodes[1], nodes[2]
	r.AwaitCounting(r.Running()...)
	version := ams.Status().Epoch.Version

	t.Log("two nodes are upgraded, and accept each other's cookies")
	r.serve(ams, fra)
	r.Config = common + r.listener(rolloutClears) + rolloutOldLimit()
	r.restart(ams, current, func() {})
	r.restart(fra, current, func() {})
	r.logIn(ams)

	t.Log("classes apply at the upgraded nodes, although the change waits for the third")
	ams.MustRun("apply", "-f", r.File(rolloutClasses()))
	r.Await("the change names the node to upgrade", func() bool {
		out, _ := ams.Run("change")
		return strings.Contains(out, "sin: has not adopted it yet; if that lasts and it runs v0.4.0 or earlier, upgrade it")
	})
	r.flood()
	newGuest(t, rolloutHost(0)).solved(r.Fleet, "http://"+fra.Listener)
	r.visit()
	r.Await("the visitors have loaded their pages", func() bool { return r.pages.Load() >= 10*rolloutHosts })
	r.wantValidCookies(ams, fra)
	if e := ams.Status().Epoch; e.Active || sin.Status().Epoch.Version != version {
		t.Errorf("the change must stay pending; got %+v and %+v", e, sin.Status().Epoch)
	}
	r.end(1)

	t.Log("with traffic at the old node too, a host gets at most twice its cap")
	r.serve(nodes...)
	r.flood()
	r.Await("the flood has lasted five seconds", func() bool { return r.admitted[0].Admitted()+r.admitted[0].Refused() > 5*3*rolloutCap })
	r.stopTraffic()
	for _, admitted := range r.admitted {
		admitted.CheckBound(t, 2*rolloutCap, 2*rolloutCap+1)
	}
	r.serve(ams, fra)

	t.Log("the upgrade of the third node completes the change")
	r.Config = common + r.listener(rolloutClears) + rolloutClasses()
	r.flood()
	r.visit()
	r.restart(sin, current, func() {})
	version = r.awaitVersion(version)
	r.serve(nodes...)
	r.wantValidCookies(nodes...)
	r.end(rolloutBursts)

	t.Log("without the settings, all nodes roll back")
	r.Config = common + r.listener("") + rolloutOldLimit()
	ams.MustRun("apply", "-f", r.File(rolloutOldLimit()), "--revert", "--wait")
	version = r.awaitVersion(version)
	for _, n := range nodes {
		r.restart(n, old, func() {})
	}
	r.awaitVersion(version - 1)
	r.flood()
	r.Await("the old limit refuses", func() bool { return r.admitted[0].Refused() > 2*rolloutCap })
	r.admitted[0].CheckBound(t, rolloutCap, rolloutBursts*rolloutCap)
}

func TestClearancesAndClassesOutlastACanaryAndAReload(t *testing.T) {
	r := newRollout(t)
	r.Config = rolloutListed + rolloutGossip + r.listener(rolloutClears) + rolloutClasses()
	nodes := r.startFlooded(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}})
	ams, version := nodes[0], nodes[0].Status().Epoch.Version

	reserves := strings.NewReplacer("60%", "70%", "40%", "30%")
	ams.MustRun("apply", "-f", r.File(reserves.Replace(rolloutClasses())), "--canary", "fra", "--trial", "3s", "--wait")
	version = r.awaitVersion(version)

	// The reload changes both the listener and the limit.
	reloaded := strings.NewReplacer("60%", "80%", "40%", "20%", "challenge: true}", "challenge: true}, refusal_page: true").Replace(r.Config)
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
