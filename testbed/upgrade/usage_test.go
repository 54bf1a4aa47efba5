//go:build upgrade

package upgrade

import (
	"fmt"
	"maps"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// awaitClusterUsage waits until node n reports complete usage totals that equal the requests
// admitted at all nodes.
func awaitClusterUsage(t *testing.T, f *fleet.Fleet, n *fleet.Node, admitted tally) {
	t.Helper()
	last := ""
	f.Await(fmt.Sprintf("%s reports the usage %v", n.Name, admitted), func() bool {
		all, err := n.Admin.Usage(t.Context(), "")
		if err != nil || all.Tenants == nil {
			return false
		}
		used := usedByName(all.Tenants)
		if now := fmt.Sprint(used, all.Tenants.Gaps); now != last {
			last = now
			t.Logf("%s reports %s", n.Name, now)
		}
		return all.Tenants.Complete && maps.Equal(used, admitted)
	})
}

func usedByName(usage *api.TenantUsage) tally {
	used := tally{}
	for _, l := range usage.Lines {
		if l.Total.Used != 0 {
			used[l.Name] += int(l.Total.Used)
		}
	}
	return used
}

// Without disks, the usage totals are handed to the next node at each step, in every combination of
// old and new version.
func TestUpgradeAndRollbackWithoutDisksCountUsageOnce(t *testing.T) {
	old := lastRelease(t)
	f, admitted := newFleet(t, auto), tally{}
	a := f.Start(fleet.Options{Binary: old.binary, Flags: founderIsA}, "a")[0]
	f.AwaitShared(a)
	add := func(name, binary string) *fleet.Node {
		admitted.spend(f, "acme", 4)
		n := f.Start(fleet.Options{Binary: binary, Seeds: f.Running()}, name)[0]
		f.AwaitShared(f.Running()...)
		admitted.spend(f, "walk-in", 4)
		return n
	}
	b := add("b", present)
	a.Stop(patience)
	awaitClusterUsage(t, f, b, admitted)

	c := add("c", old.binary) // after this complete rollback, only the usage totals remain
	b.Stop(patience)
	d := add("d", present)
	c.Stop(patience)
	awaitClusterUsage(t, f, d, admitted)

	e := add("e", present)
	d.Stop(patience)
	awaitClusterUsage(t, f, e, admitted)
}
