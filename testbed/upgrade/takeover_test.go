//go:build upgrade

package upgrade

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// eventually is like [trio.await], but tolerates nodes that are down or cannot read their peers'
// messages.
func (r *trio) eventually(node int, what string, met func(api.Status) bool) (s api.Status) {
	r.t.Helper()
	r.Await(r.nodes[node].Name+" has "+what, func() bool {
		var err error
		s, err = r.nodes[node].Admin.Status(r.t.Context())
		return err == nil && met(s)
	})
	return s
}

// v0.1.0 does not support takeover.
func TestUpgradeThenTakeoverAndBack(t *testing.T) { between(t, v010, v010, addsTakeover) }

func addsTakeover(t *testing.T, old release) {
	r := newTrio(t, old)
	r.startAll()
	r.load = startLoad(r)
	r.load.flooded.Store(1<<nodes - 1)
	allActive := func(version uint64) {
		for i := range nodes {
			r.eventually(i, "the change", func(s api.Status) bool { return s.Epoch.Version == version && hasBase(s) })
		}
	}
	termsLater := func(node int, n float64) api.Status {
		from := r.eventually(node, "an answer", func(api.Status) bool { return true }).Uptime
		return r.eventually(node, "some terms", func(s api.Status) bool { return s.Uptime > from+n*term.Seconds() })
	}

	// Takeover is enabled while one node still runs the release. The change must stay pending, and
	// no node may lose its base.
	for node := range nodes - 1 {
		r.restart(node, present)
		r.await(node, "its base", hasBase)
	}
	r.budget.more = ", takeover: 100%"
	r.apply(0, api.ChangeRequest{})
	termsLater(0, 4)
	for i := range nodes {
		if s := termsLater(i, 0); s.Budgets[0].Ceiling != limit/nodes || s.Epoch.Version > 1 && s.Epoch.Active {
			t.Fatalf("beside a released node, %s has a ceiling of %v under %+v", s.Node, s.Budgets[0].Ceiling, s.Epoch)
		}
	}
	r.restart(nodes-1, present)
	allActive(2)

	r.nodes[0].Kill()
	r.eventually(1, "half of the dead node's base", func(s api.Status) bool { return s.Budgets[0].Ceiling == limit/2 })
	r.start(0)
	allActive(2)

	r.budget.more = ""
	r.apply(0, api.ChangeRequest{Revert: true})
	allActive(3)
	termsLater(0, 2)
	r.restart(0, old.binary)
	allActive(3)

	r.load.finish(t)
}
