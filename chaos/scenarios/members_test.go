//go:build slow

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// randomMembershipChange attempts a random membership change at a random node: it adds a node,
// removes one, or declares a stopped node dead. It returns the kind of change.
func (w *world) randomMembershipChange() string {
	h := w.hosts[w.rng.IntN(len(w.hosts))]
	if !h.Up {
		return ""
	}
	name := fmt.Sprintf("n%d", w.rng.IntN(len(w.hosts)))
	ch := core.Change{Revert: true, Replace: w.rng.IntN(2) == 0}
	what := "added"
	switch listed := h.id(name) >= 0; {
	case w.rng.IntN(2) == 0:
		what = "forgotten"
		ch.Forget = map[string]uint64{}
		for _, x := range w.hosts {
			if !x.Up && (len(ch.Forget) == 0 || w.rng.IntN(2) == 0) {
				ch.Forget[x.Name] = 0
			}
		}
		if len(ch.Forget) == 0 {
			return "" // all nodes are running, so none may be declared dead
		}
	case listed:
		what = "removed"
		ch.Document = h.Core.Document().Without(func(n string) bool { return n == name })
	default:
		ch.Document = h.edit(with(name, 1+w.rng.Int64N(80)))
	}
	if len(ch.Forget) == 0 && w.rng.IntN(2) == 0 {
		half := 10 + w.rng.Int64N(80)
		limited(2000+w.rng.Int64N(10_000), half, 100-half)(ch.Document)
	}
	if _, err := h.Core.Apply(w.Now, uint64(w.Now/1e6)+1, ch); err != nil {
		return ""
	}
	return what
}

func TestChangesOfMembersUnderFaultsNeverBreakTheBudget(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	for seed := range seeds(12) {
		w := newWorld(t, 2000+seed, func() *epoch.Document { return testDocument(10_000, 50, 40, 30, 20) })
		w.delay, w.jitter = 5*time.Millisecond, 200*time.Millisecond
		w.start()
		for _, name := range []string{"n4", "n5"} {
			w.addNode(name)
		}
		for i := range 80 {
			if i%3 == 0 {
				w.randomFault()
			}
			if h := w.hosts[w.rng.IntN(len(w.hosts))]; !h.Up && w.rng.IntN(2) == 0 {
				h.Start(false)
			} else {
				h.cut = false
			}
			seen[w.randomMembershipChange()]++
			w.run(time.Duration(w.rng.IntN(1200)) * time.Millisecond)
			seen[fmt.Sprint("in force ", w.inForce.Version > 1)]++
		}
	}
	for _, what := range []string{"added", "removed", "forgotten", "in force true"} {
		if seen[what] < 3 {
			t.Errorf("%s %d times, so the test's precondition does not hold", what, seen[what])
		}
	}
	t.Log(seen)
}
