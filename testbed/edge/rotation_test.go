//go:build edge

package edge

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// The cluster starts with the last release, and then follows the steps of docs/operate/security.md.
func TestRotatingTheGossipKeyEndsTheClearancesOfItsHolders(t *testing.T) {
	r, outside := newRollout(t), newRollout(t)
	limits := "key_limits: [{name: plans, per: {host: true}, limit: 1000/month, match: {path: /paid}}]\n"
	withKeys := func(nodes string, keys ...string) string {
		return nodes + fmt.Sprintf("gossip: {keys: [\"%s\"]}\n", strings.Join(keys, `", "`)) + r.listener(rolloutClears) + limits
	}
	r.Config, outside.Config = withKeys(rolloutListed, r.Key), withKeys("nodes: [{name: stray}]\n", r.Key)
	nodes := r.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}, Binary: fleet.Released(t)}, "ams", "fra", "sin")
	stray := outside.Node("stray").Start(fleet.Options{Flags: []string{"--bootstrap", "--cluster-single"}})
	r.AwaitCounting(r.Running()...)
	clearedAt := func(n *fleet.Node) guest { return newGuest(t, "shop.example").loggedIn(r.Fleet, "http://"+n.Listener) }
	accepts := func(n *fleet.Node, g guest) bool {
		const valid = `budget_gate_clearances_checked_total{result="valid"`
		before, _ := n.Metric(valid)
		g.navigate("http://" + n.Listener)
		after, _ := n.Metric(valid)
		return after > before
	}
	wantAll := func(what string, g guest, want bool) {
		t.Helper()
		for _, n := range nodes {
			r.Await(fmt.Sprintf("%s accepts %s: %v", n.Name, what, want), func() bool { return accepts(n, g) == want })
		}
	}
	released := clearedAt(nodes[0])
	for _, n := range nodes {
		if got := released.send(http.MethodGet, "http://"+n.Listener+"/paid"); !got.served() {
			t.Fatal(got)
		}
	}
	for _, n := range nodes {
		n.Stop(r.Patience)
		r.AwaitReady(n.Start(fleet.Options{Disk: true}))
		wantAll("the release's cookie", released, true)
		wantAll("an upgraded node's cookie", clearedAt(n), true)
	}
	wantAll("the cookie of a node with the gossip key", clearedAt(stray), true)

	fresh := rig.NewKey()
	for _, keys := range [][]string{{fresh, r.Key}, {fresh}} {
		for _, n := range nodes {
			n.Reload(withKeys(rolloutListed, keys...))
		}
		r.Await("the nodes have the same keys", func() bool { return strings.Contains(nodes[0].MustRun("members"), "the same at all nodes") })
	}
	wantAll("the cookie of a node with the retired key", clearedAt(stray), false)
	wantAll("a new cookie", clearedAt(nodes[0]), true)
	r.Await("the count has survived", func() bool {
		out, code := nodes[1].Run("key", "usage", "plans", r.File("shop.example"))
		return code == 0 && strings.Contains(out, ",3,requests,3,")
	})
}
