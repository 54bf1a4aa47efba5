//go:build recovery

package recovery

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestAnOldMachineWithAnotherSecretVoidsNoBlockAndNoCount(t *testing.T) {
	t.Parallel()
	const limit, blocks = 20, 5
	config := "nodes: auto" + originOf(3000) + fleet.ListenerConfig + fmt.Sprintf("key_limits: [{name: api, per: {header: X-Key}, limit: %d/1000h, strict: true}]\n", limit)
	f := fleet.New(t, config)
	spend := func(nodes []*fleet.Node, key string, requests int) (admitted int) {
		for i := range requests {
			if nodes[i%len(nodes)].Check(http.Header{"X-Key": {key}})/100 == 2 {
				admitted++
			}
		}
		return admitted
	}
	awaitStrict := func(nodes []*fleet.Node) {
		for _, n := range nodes {
			f.Await(n.Name+" counts with all", func() bool {
				k := n.Status().Keys
				return k != nil && k.State == "serving" && k.Live == len(nodes) && k.StrictServes
			})
		}
	}
	use := func(nodes []*fleet.Node, prefix string, requests int) {
		awaitStrict(nodes)
		for i := range blocks {
			nodes[0].MustRun("key", "block", "api", fmt.Sprint(prefix, i))
		}
		for range requests {
			f.Await("a request passes", func() bool { return spend(nodes, "customer", 1) == 1 })
		}
	}

	// The first cluster is bootstrapped with a gossip key that the second one does not have.
	f.Config = config + fmt.Sprintf("gossip: {keys: [%q]}\n", rig.NewKey())
	old := foundCluster(f, true, "old")
	use(old, "former-thief", 4)
	f.Stop(f.Patience, old...)
	f.Config = config
	live := foundCluster(f, true, "a", "b", "c")
	use(live, "thief", 9)

	all := append(live, old[0].Start(fleet.Options{Disk: true}))
	f.AwaitShared(all...)
	awaitStrict(all)
	for _, n := range all {
		f.Await(n.Name+" has all overrides", func() bool {
			list, _ := n.Run("key", "list")
			return strings.Count(list, "blocked") >= 2*blocks
		})
	}
	for i := range blocks {
		if n := spend(all, fmt.Sprint("thief", i), len(all)) + spend(all, fmt.Sprint("former-thief", i), len(all)); n > 0 {
			t.Errorf("%d requests of blocked keys pass", n)
		}
	}
	if got, want := spend(all, "customer", 2*limit), limit-4-9; got > want {
		t.Errorf("%d more requests pass, want %d", got, want)
	}
	if key, err := all[3].Admin.ShowKey(t.Context(), api.KeyRequest{Name: "api", Key: "other"}); err != nil || key.Amounts[0].Left != limit {
		t.Errorf("another key has %+v, %v", key.Amounts, err)
	}
	for _, n := range all {
		if strings.Contains(n.Log(), "have no effect") {
			t.Errorf("%s reports void overrides", n.Name)
		}
	}
}

func TestASnapshotAddsToTheKeysOfAClusterWithAnotherSecret(t *testing.T) {
	t.Parallel()
	const limit = 20
	config := "nodes: auto\nnode: {key_wait: 1s}" + originOf(3000) + fleet.ListenerConfig + fmt.Sprintf("key_limits: [{name: api, per: {header: X-Key}, limit: %d/1000h}]\n", limit)
	f, file := fleet.New(t, config), filepath.Join(t.TempDir(), "snapshot")
	spend := func(key string, requests int) (admitted int) {
		for i, nodes := 0, f.Running(); i < requests; i++ {
			if nodes[i%len(nodes)].Check(http.Header{"X-Key": {key}})/100 == 2 {
				admitted++
			}
		}
		return admitted
	}
	lost := foundCluster(f, false, "lost")[0]
	used := spend("customer", 5)
	lost.MustRun("key", "block", "api", "thief")
	lost.MustRun("snapshot", "save", file)
	lost.Kill()

	f.Config = config + fmt.Sprintf("gossip: {keys: [%q]}\n", rig.NewKey())
	live := foundCluster(f, true, "a", "b")
	for range 2 {
		used += spend("customer", 3)
		live[0].MustRun("snapshot", "restore", file)
	}
	if thief, customer := spend("thief", 4), used+spend("customer", limit); thief > 0 || customer != limit || used != 11 {
		t.Errorf("a blocked key has had %d requests, and another %d of %d, %d of them before", thief, customer, limit, used)
	}
}
