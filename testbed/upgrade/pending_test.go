//go:build upgrade

package upgrade

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// A node of v0.5.0 waits with a raise while a member is down, beside a newer one that does not. Each must
// open the state of the other, and the notes that subak forget adds to an epoch.
func TestUpgradeAndRollbackDuringARaiseThatWaits(t *testing.T) {
	since(t, v050, func(t *testing.T, old release) {
		const newer, older, down = 0, 1, 2
		r := newRig(t, old)
		r.Use(newer, present)
		r.startAll()
		expectCeiling := func(node int, want float64) {
			t.Helper()
			r.eventually(node, "its ceiling", func(s api.Status) bool {
				return s.Ready && s.Budgets[0].Limit == 2*limit && s.Budgets[0].Ceiling == want
			})
		}
		restart := func(node int, binary string) {
			r.Stop(node)
			r.Use(node, binary)
			must(t, r.Start(node))
		}
		r.Kill(down)
		_, err := r.Apply(t.Context(), newer, rig.Edit{Limit: 2 * limit})
		must(t, err)
		expectCeiling(newer, 2*limit/nodes)
		if old.version == v050 {
			expectCeiling(older, limit/nodes)
		} else {
			expectCeiling(older, 2*limit/nodes)
		}
		for _, binary := range []string{old.binary, present} {
			restart(newer, binary)
			expectCeiling(newer, 2*limit/nodes)
		}

		_, err = r.Apply(t.Context(), newer, rig.Edit{Forget: []int{down}})
		must(t, err)
		expectCeiling(older, limit)
		restart(older, old.binary)
		expectCeiling(older, limit)
	})
}
