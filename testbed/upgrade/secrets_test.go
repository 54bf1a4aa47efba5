//go:build upgrade

package upgrade

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// The old machine runs the released binary, which gossips its secret for hashing client keys, and
// adopts the oldest such secret that it receives.
func TestUpgradeKeepsLiveCountsAndBlocksOverAnOldMachineAndARollback(t *testing.T) {
	between(t, v030, v030, func(t *testing.T, old release) {
		const limit = 20
		config := "nodes: auto\nnode: {key_wait: 1s}\nbudgets: [{name: origin, limit: 3000/s}]" + fleet.ListenerConfig +
			fmt.Sprintf("key_limits: [{name: api, per: {header: X-Key}, limit: %d/1000h}]\n", limit)
		f := fleet.New(t, config+fmt.Sprintf("gossip: {keys: [%q]}\n", rig.NewKey()))
		spend := func(key string, requests int) (admitted int) {
			for i, nodes := 0, f.Running(); i < requests; i++ {
				if nodes[i%len(nodes)].Check(http.Header{"X-Key": {key}})/100 == 2 {
					admitted++
				}
			}
			return admitted
		}
		start := func(o fleet.Options, names ...string) {
			o.Disk = true
			f.Start(o, names...)
			f.AwaitShared(f.Running()...)
			for _, n := range f.Running() {
				f.Await(n.Name+" counts with all", func() bool {
					k := n.Status().Keys
					return k != nil && k.State == "serving" && k.Live == len(f.Running())
				})
			}
		}
		start(fleet.Options{Binary: old.binary, Flags: []string{"--bootstrap", "--founder", "old"}}, "old")
		spend("other", 1)
		f.Stop(patience, f.Running()...)

		f.Config = config
		start(fleet.Options{Binary: present, Flags: []string{"--bootstrap", "--founder", "a"}}, "a", "b", "c")
		f.Node("a").MustRun("key", "block", "api", "thief")
		used := spend("customer", 8)
		start(fleet.Options{Binary: old.binary}, "old")
		f.Await("the old machine applies the block", func() bool {
			shown, _ := f.Node("old").Run("key", "show", "api", "thief")
			return strings.Contains(shown, "blocked")
		})
		used += spend("customer", 4)

		f.Stop(patience, f.Running()...)
		start(fleet.Options{Binary: old.binary}, "a", "b", "c", "old")
		if thief, customer := spend("thief", 4), used+spend("customer", limit); thief > 0 || customer != limit {
			t.Errorf("after the rollback, a blocked key has had %d requests, and another %d of %d", thief, customer, limit)
		}
	})
}
