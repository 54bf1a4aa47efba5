//go:build upgrade

package upgrade

import (
	"errors"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// A raise stays pending while a member is down. Each version must open the state of the other,
// and the notes that subak forget adds to an epoch.
func TestUpgradeAndRollbackDuringARaiseThatWaits(t *testing.T) {
	old := lastRelease(t)
	const newer, older, down = 0, 1, 2
	r := newTrio(t, old)
	r.startAll()
	r.restart(newer, present)
	r.await(newer, "its base", hasBase)
	expectCeiling := func(node int, want float64) {
		t.Helper()
		r.eventually(node, "its ceiling", func(s api.Status) bool {
			return s.Ready && s.Budgets[0].Limit == 2*limit && s.Budgets[0].Ceiling == want
		})
	}
	r.nodes[down].Kill()
	r.budget.limit = 2 * limit
	r.apply(newer, api.ChangeRequest{})
	expectCeiling(newer, 2*limit/nodes)
	expectCeiling(older, 2*limit/nodes)
	for _, binary := range []string{old.binary, present} {
		r.restart(newer, binary)
		expectCeiling(newer, 2*limit/nodes)
	}

	r.Await("sin may be forgotten", func() bool { // a node refuses that while it considers the peer alive
		_, err := r.nodes[newer].Admin.Change(t.Context(), api.ChangeRequest{Forget: []string{"sin"}})
		if _, refused := errors.AsType[*api.Refused](err); !refused {
			must(t, err)
		}
		return err == nil
	})
	r.roster = "nodes: [{name: ams}, {name: fra}]\n"
	expectCeiling(older, limit)
	r.restart(older, old.binary)
	expectCeiling(older, limit)
}
