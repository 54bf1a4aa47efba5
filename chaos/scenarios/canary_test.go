package scenarios

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestACanaryTriesAChangeAloneUntilItIsPromoted(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) { // the seed selects who promotes the trial: the editing node, the canary or a third node
		w := newWorld(t, 71+seed, fiveNodes)
		w.start()
		w.loss = float64(seed) / 10
		w.even(2000)
		w.run(2 * time.Second)
		before := w.hosts[0].Core.Epoch().ID
		p := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(5000, 60, 40)), Canary: "n3"})
		w.until(3*time.Second, "the canary works under it", func() bool { return w.hosts[3].Core.Epoch().ID == p.Epoch })
		w.run(4 * time.Second)
		for i, h := range w.hosts {
			if i != 3 && h.Core.Epoch().ID != before {
				t.Fatalf("%s took it up before the end of the trial", h.Name)
			}
			pr := h.Core.Progress(w.Now)
			if pr.Trial != p.Epoch || pr.Canary != "n3" || pr.Everywhere {
				t.Fatalf("%s: progress %+v", h.Name, pr)
			}
		}
		var busy *change.UnderWayError
		if _, err := w.hosts[1].Core.Apply(w.Now, 1, core.Change{Document: w.hosts[1].edit(limited(9000, 60, 40))}); !errors.As(err, &busy) {
			t.Errorf("an edit during the trial: %v", err)
		}
		for _, h := range []*host{w.hosts[1], w.hosts[3]} { // these nodes reload their configuration files
			if _, err := h.Core.Apply(w.Now, 1, core.Change{Document: h.edit(func(*epoch.Document) {})}); !errors.Is(err, change.ErrNothingToChange) {
				t.Errorf("the content that %s works under: %v", h.Name, err)
			}
		}
		by := w.hosts[[]int{0, 3, 4}[seed]]
		id, err := by.Core.Promote(w.Now, uint64(w.Now/1e6)+1)
		if err != nil {
			t.Fatal(err)
		}
		w.until(6*time.Second, "active everywhere", w.everywhere(id))
		if w.limit != 5000*allocator.Unit {
			t.Errorf("limit %d", w.limit)
		}
		if lost, ok := w.hosts[0].Core.SupersededBy(p.Epoch); !ok || lost.Winner != id || len(lost.Differs) != 0 {
			t.Errorf("a caller that waits for the trial gets %+v %v", lost, ok)
		}
		if _, err := by.Core.Promote(w.Now, 1); !errors.Is(err, change.ErrNoCanary) {
			t.Errorf("promoted again: %v", err)
		}
	}
}

func TestACanaryThatMissedItsEpochIsSentItAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 74, fiveNodes)
	w.start()
	w.run(time.Second)
	deaf := true
	w.lost = func(_, to *host) bool { return deaf && to.Name == "n3" }
	p := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(5000, 60, 40)), Canary: "n3"})
	w.run(500 * time.Millisecond)
	deaf = false
	// No gossip row mentions the new config epoch, so the canary node cannot request it and must be
	// sent it again.
	w.until(2*time.Second, "the canary works under it", func() bool { return w.hosts[3].Core.Epoch().ID == p.Epoch })
}

func TestACanaryThatFailsIsUndone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 75, fiveNodes)
	w.start()
	w.even(4000)
	w.run(2 * time.Second)
	content, _ := epoch.ContentOf(w.hosts[0].Core.Document())
	w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(5000, 60, 40)), Canary: "n3"})
	w.run(2 * time.Second)
	base := w.hosts[3].share()
	w.hosts[0].Kill() // the node that made the change dies during the trial; any other node can end the trial
	p, err := w.hosts[1].Core.Abandon(w.Now, uint64(w.Now/1e6)+1)
	if err != nil {
		t.Fatal(err)
	}
	w.run(time.Second)
	w.hosts[0].Start(false)
	w.until(8*time.Second, "undone everywhere", w.everywhere(p.Epoch))
	if got, _ := epoch.ContentOf(w.hosts[3].Core.Document()); got != content {
		t.Error("the content is not the one before")
	}
	w.until(3*time.Second, "the canary has its share again", func() bool { return w.hosts[3].share() > base })
	// The failed configuration was never in force, so it can be applied again.
	w.hosts[2].apply(core.Change{Document: w.hosts[2].edit(limited(5000, 60, 40))})
}

func TestADeadCanaryIsForgottenAndTheOthersGoOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 76, fiveNodes)
	w.start()
	w.run(2 * time.Second)
	w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(5000, 60, 40)), Canary: "n3"})
	w.run(time.Second)
	w.hosts[3].Kill()
	w.run(4 * time.Second)
	p, err := w.hosts[1].Core.Apply(w.Now, uint64(w.Now/1e6)+1, forget("n3"))
	if err != nil {
		t.Fatal(err)
	}
	w.until(8*time.Second, "active everywhere", w.everywhere(p.Epoch))
	if w.limit != 10_000*allocator.Unit {
		t.Errorf("the trial's limit %d is in force though nobody promoted it", w.limit)
	}
}
