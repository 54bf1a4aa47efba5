//go:build upgrade

package upgrade

import (
	"path/filepath"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// eventually is like [trio.await], but tolerates nodes that are down or cannot read their peers'
// messages.
func (r *trio) eventually(node int, what string, met func(api.Status) bool) api.Status {
	r.t.Helper()
	for range patience / (term / 20) {
		if s, err := r.Client(node).Status(r.t.Context()); err == nil && met(s) {
			return s
		}
		must(r.t, rig.Sleep(r.t.Context(), term/20))
	}
	r.t.Fatalf("%s waited %s for %s\n%s", r.Node(node).Name, patience, what, r.LastLines(10))
	return api.Status{}
}

// v0.1.0 does not support takeover.
func TestUpgradeThenTakeoverAndBack(t *testing.T) {
	t.Parallel()
	old := release{binary: filepath.Join(releases(t)[v010], "subak")}
	r := newRig(t, old)
	r.startAll()
	r.load = startLoad(r)
	r.load.flooded.Store(1<<nodes - 1)
	restart := func(node int, binary string) {
		r.Stop(node)
		r.Use(node, binary)
		must(t, r.Start(node))
	}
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
		restart(node, present)
		r.await(node, "its base", hasBase)
	}
	_, err := r.Apply(t.Context(), 0, rig.Edit{Takeover: "100%"})
	must(t, err)
	termsLater(0, 4)
	for i := range nodes {
		if s := termsLater(i, 0); s.Budgets[0].Ceiling != limit/nodes || s.Epoch.Version > 1 && s.Epoch.Active {
			t.Fatalf("beside a released node, %s has a ceiling of %v under %+v", s.Node, s.Budgets[0].Ceiling, s.Epoch)
		}
	}
	restart(nodes-1, present)
	allActive(2)

	r.Kill(0)
	r.eventually(1, "half of the dead node's base", func(s api.Status) bool { return s.Budgets[0].Ceiling == limit/2 })
	must(t, r.Start(0))
	allActive(2)

	_, err = r.Apply(t.Context(), 0, rig.Edit{Takeover: rig.NoTakeover, Revert: true})
	must(t, err)
	allActive(3)
	termsLater(0, 2)
	restart(0, old.binary)
	allActive(3)

	r.load.finish(t)
}
