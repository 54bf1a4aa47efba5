//go:build release

package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestUpgradeThenKeyLimitsAndBack(t *testing.T) { since(t, v020, addsKeyLimits) }

func addsKeyLimits(t *testing.T, old release) {
	const limits = "[{name: per-key, per: {header: X-Api-Key}, limit: 100/min}]"
	f := newFleet(t, listed)
	start := func(binary string, names ...string) []*fleet.Node {
		return f.Start(fleet.Options{Disk: true, Binary: binary}, names...)
	}
	change := func(list string) (api.Change, error) {
		return f.Running()[0].Admin.Change(t.Context(), api.ChangeRequest{File: "key_limits: " + list, Revert: true})
	}
	apply := func(list string) {
		var c api.Change
		f.Await("the change is taken", func() (ok bool) {
			var err error
			c, err = change(list)
			return err == nil
		})
		for _, n := range f.Running() {
			f.Await("it is in force at "+n.Name, func() bool {
				p, err := n.Admin.Progress(t.Context(), c.Epoch)
				return err == nil && p.State == api.ChangeInForce
			})
		}
	}

	nodes := f.Start(fleet.Options{Disk: true, Binary: present, Flags: first}, "ams", "fra")
	released := f.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first}, "sin")
	f.AwaitShared(f.Running()...)
	if _, err := change(limits); !strings.Contains(fmt.Sprint(err), "key_limits are unknown to the version that runs on sin") {
		t.Fatalf("beside a released node: %v", err)
	}

	f.Stop(patience, released...)
	nodes = append(nodes, start(present, "sin")...)
	f.AwaitShared(nodes...)
	apply(limits)
	apply("[]")
	f.Stop(patience, nodes...)
	f.AwaitShared(start(old.binary, "ams", "fra", "sin")...)
}
