//go:build upgrade

package upgrade

import (
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// This test is not parallel, because its count is exact only while no node has to wait for the CPU.
func TestUpgradeThenKeyLimitsAndBack(t *testing.T) {
	t.Run(fleet.ReleasedCommits(t)[v020], func(t *testing.T) { addsKeyLimits(t, released(t, v020)) })
}

func addsKeyLimits(t *testing.T, old release) {
	const limits = "key_limits: [{name: api, per: {header: X-Key}, limit: 10/hour}]"
	f := fleet.New(t, listed+"gossip: {tick: 100ms, term: 1s}\nbudgets: [{name: origin, limit: 3000/s}]"+fleet.ListenerConfig)
	change := func(file string) error {
		_, err := f.Node("ams").Admin.Change(t.Context(), api.ChangeRequest{File: file, Revert: true})
		return err
	}
	replace := func(binary string, nodes ...*fleet.Node) {
		for _, n := range nodes {
			n.Stop(patience)
			o := fleet.Options{Disk: true, Binary: binary}
			if binary == present { // on a busy machine, loopback latency may exceed the default wait for a key's owner
				o.Flags = []string{"--node-key-wait", "1s"}
			}
			n.Start(o)
			f.AwaitShared(f.Running()...)
		}
	}
	admitted := func(key string) (n int) {
		for i := range 30 {
			if f.Running()[i%nodes].Check(http.Header{"X-Key": {key}})/100 == 2 {
				n++
			}
		}
		return n
	}
	awaitLimits := func(want bool) {
		for _, n := range f.Running() {
			f.Await(n.Name+" has the change", func() bool {
				s := n.Status()
				has := s.Keys != nil && len(s.Keys.Limits) > 0
				return s.Epoch.Active && has == want && (!has || s.Keys.State == "serving" && s.Keys.Live == nodes)
			})
		}
	}

	all := f.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first}, "ams", "fra", "sin")
	f.AwaitShared(all...)
	replace(present, all[:2]...)
	if err := change(limits); err == nil || !strings.Contains(err.Error(), "key_limits are unknown to the version that runs on sin") {
		t.Fatalf("beside a released node: %v", err)
	}
	replace(present, all[2])
	f.Await("the change is taken", func() bool { return change(limits) == nil })
	f.WatchPauses()
	awaitLimits(true)
	const key = "k"
	if got := admitted(key); got != 10 {
		t.Fatalf("with the limit, a key gets %d of 30, want 10", got)
	}

	// The key counting service keeps running for a while after the key limits are removed. So the
	// first node that is rolled back has peers that still run it.
	f.Await("the change back is taken", func() bool { return change("key_limits: []") == nil })
	awaitLimits(false)
	replace(old.binary, all...)
	// The token bucket of a node that has just started may still be empty.
	f.Await("the spent key gets 30 of 30 after the rollback", func() bool { return admitted(key) == 30 })
	for _, n := range all {
		if log := n.Log(); strings.Contains(log, "another cluster") || strings.Contains(log, "dropped an incoming packet") {
			t.Errorf("%s got packets that it cannot read:\n%s", n.Name, log)
		}
	}
}
