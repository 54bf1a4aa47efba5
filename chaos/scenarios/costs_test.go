package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A node with a small share must be able to admit the most expensive request that any rule defines,
// even if the rule was added later.
func TestAMoreExpensiveRuleIsServedOnceItsCostIsTold(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, fiveNodes)
	w.start()
	w.run(2 * time.Second)
	h := w.hosts[0]
	name, cost := h.Core.Budgets()[0].Name, 4*int64(h.base())/1_000_000
	before := h.Core.Budgets()[0].Limiter
	pays := func() bool { return h.Core.Budgets()[0].Limiter.Quota(w.Now, 1).Cap >= cost }
	if pays() {
		t.Fatal("the bucket holds the cost already, so the test's precondition does not hold")
	}
	installed := 0
	h.installed = func([]*core.Budget) { installed++ }
	set := func(sizes epoch.Sizes) {
		t.Helper()
		if err := h.Core.SetFile(w.Now, epoch.File{Sizes: sizes}); err != nil {
			t.Fatal(err)
		}
	}
	set(epoch.Sizes{name: {Largest: 1}, "other": {Largest: 7}})
	if h.Core.Budgets()[0].Limiter != before || installed != 0 {
		t.Error("a cost of one, or for no budget here, changed a limiter")
	}
	set(epoch.Sizes{name: {Largest: cost}})
	if h.Core.Budgets()[0].Limiter == before || installed != 1 {
		t.Error("no new limiter is in force, or the Installed callback did not run")
	}
	if !pays() {
		t.Error("the expensive request can never be paid")
	}
	share := h.share()
	w.run(2 * time.Second) // the sum of shares is checked at every event
	if h.share() < share {
		t.Errorf("the share fell from %v to %v", share, h.share())
	}
	if err := h.Core.SetFile(w.Now, epoch.File{Sizes: epoch.Sizes{name: {Largest: 1 << 62}}}); err == nil || !pays() {
		t.Errorf("an impossible cost: %v, want it refused and nothing changed", err)
	}
}
