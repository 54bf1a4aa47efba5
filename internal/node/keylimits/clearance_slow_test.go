//go:build slow

package keylimits

import (
	"testing"
	"time"
)

func TestClearancesOutlastARestartAndAMergeUntilTheyExpire(t *testing.T) {
	inWorld(t, func(w *world) {
		found := func(deps Deps) (*node, string) {
			n := w.add(deps)
			w.formEdge(deps.Name, n)
			time.Sleep(5 * time.Second)
			return n, n.grant()
		}
		a, ofA := found(Deps{Name: "a"})
		onDisk := Deps{Name: "b", DataDir: t.TempDir()}
		b, ofB := found(onDisk)
		if a.clears(ofB) {
			t.Fatal("another cluster's cookie is valid")
		}
		b.Close()
		b = w.add(onDisk)
		w.formEdge("b", b)
		if !b.clears(ofB) {
			t.Error("a restart has invalidated the cookie")
		}
		w.formEdge("a b", a, b)
		time.Sleep(5 * time.Minute) // a secret that nothing needs would be gone
		for _, n := range []*node{a, b} {
			if !n.clears(ofA) || !n.clears(ofB) {
				t.Errorf("after a merge, %s accepts a's cookie: %v, and b's: %v", n.deps.Name, n.clears(ofA), n.clears(ofB))
			}
		}
		time.Sleep(time.Hour)
		if got := len(*a.ClearanceKeys().Load()); got != 1 {
			t.Errorf("got %d keys after all cookies have expired, want 1", got)
		}
	})
}
