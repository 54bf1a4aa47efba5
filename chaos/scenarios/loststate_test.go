package scenarios

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
)

func (h *host) restartWithoutState() {
	h.Kill()
	h.Disk = nil
	h.Start(false)
}

// forgetAfterStateLoss kills n1, restarts n2 without its persisted state, and declares n1 dead at
// n0.
func forgetAfterStateLoss(t *testing.T, w *world) core.Plan {
	t.Helper()
	w.start()
	w.run(2 * time.Second)
	w.hosts[1].Kill()
	w.run(time.Second)
	w.hosts[2].restartWithoutState()
	w.run(4 * time.Second)
	p, err := w.hosts[0].Core.Apply(w.Now, uint64(w.Now/1e6)+1, forget("n1"))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestLostWitnessIsNoObstacleWhileAMajorityHasItsState(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 58, fiveNodes)
	p := forgetAfterStateLoss(t, w)
	w.until(6*time.Second, "active everywhere", w.everywhere(p.Epoch))
}

func TestLostWitnessIsNamedAndTheForgottenNodesReturnEndsTheWait(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 59, func() *epoch.Document { return testDocument(3000, 1, 1, 1) })
	p := forgetAfterStateLoss(t, w)
	w.run(10 * time.Second)
	editor := w.hosts[0].Core
	if editor.Progress(w.Now).InForce {
		t.Fatal("the change is in force although only one node of three remembers")
	}
	var underWay *change.UnderWayError
	if _, err := editor.Apply(w.Now, 1, core.Change{Document: w.hosts[0].edit(limited(7777, 60, 40)), Canary: "n0", DryRun: true}); !errors.As(err, &underWay) {
		t.Fatalf("a trial: %v, want it refused", err)
	}
	if got := strings.Join(underWay.Waiting, ", "); !strings.HasPrefix(got, "n2 (has lost its saved state") {
		t.Errorf("the change waits for %q", got)
	}
	w.hosts[1].restartWithoutState()
	w.until(8*time.Second, "active everywhere", w.everywhere(p.Epoch))
}

func TestANodeWithoutStateDoesNotWaitForOneThatHasLeft(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 60, fiveNodes)
	w.start()
	w.run(2 * time.Second)
	p := w.hosts[0].apply(core.Change{Document: testDocument(10_000, 55, 40, 45, 80)})
	w.until(6*time.Second, "active everywhere", w.everywhere(p.Epoch))
	w.hosts[4].Kill()
	w.run(time.Minute)
	w.hosts[2].restartWithoutState()
	w.until(10*time.Second, "n2 has its base again", w.everywhere(p.Epoch))
}
