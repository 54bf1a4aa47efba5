package scenarios

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
)

var perMinute = epoch.Size{Period: time.Minute, Largest: 7}

func sized(s epoch.Size) func(*epoch.Document) {
	return func(d *epoch.Document) { d.Sizes = epoch.Sizes{"origin": s} }
}

// filesWorld returns five nodes. The nodes named in files have the cluster's configuration file
// with the given bucket size, and the other nodes have no file.
func filesWorld(t *testing.T, seed uint64, files map[string]epoch.Size) *world {
	w := newWorld(t, seed, fiveNodes)
	w.alter = func(c *core.Config) {
		c.File = epoch.File{}
		if size, ok := files[c.Self]; ok {
			d := fiveNodes()
			sized(size)(d)
			c.File = epoch.FileOf(d)
		}
	}
	w.even(2000)
	return w
}

// size returns the period and the largest request cost for which the node's buckets are sized.
func (h *host) size() epoch.Size {
	b := h.Core.Budgets()[0]
	return epoch.Size{Period: b.Pace().Period, Largest: b.LargestCost()}
}

// settlesAt waits until one epoch is active everywhere and all nodes have the wanted bucket size.
// It then checks that this state is stable.
func (w *world) settlesAt(want epoch.Size) (version uint64) {
	w.t.Helper()
	settled := func() bool {
		for _, h := range w.hosts {
			if h.Up && h.size() != want {
				return false
			}
		}
		return w.hosts[0].Core.Document().Notes.Postponed == nil && w.everywhere(w.hosts[0].Core.Epoch().ID)()
	}
	w.until(10*time.Second, "all nodes have the size", settled)
	id := w.hosts[0].Core.Epoch().ID
	w.run(3 * time.Second)
	if !settled() || w.hosts[0].Core.Epoch().ID != id {
		w.t.Fatalf("epoch %v was followed by %v", id, w.hosts[0].Core.Epoch().ID)
	}
	return id.Version
}

func TestNodesWithOtherRulesOrNoFileComeToTheSameSizes(t *testing.T) {
	t.Parallel()
	for seed := range seeds(6) {
		w := filesWorld(t, seed, map[string]epoch.Size{"n0": {Period: time.Minute, Largest: 2}, "n1": perMinute, "n2": {Period: time.Minute}})
		w.loss = float64(seed%3) / 10
		w.start()
		w.settlesAt(perMinute)
		joiner := w.addNode("late")
		w.hosts[3].apply(core.Change{Document: w.hosts[3].Core.Document().WithNodes(append(fiveNodes().Nodes, epoch.Node{Name: "late", Weight: 9}))})
		w.settlesAt(perMinute)
		if joiner.Core.Position() < 0 {
			t.Error("the late node is no member")
		}
	}
}

func TestFilesWithoutPeriodsAndCostsMakeNoEpoch(t *testing.T) {
	t.Parallel()
	w := filesWorld(t, 1, map[string]epoch.Size{"n0": {Largest: 1}, "n1": {}})
	w.start()
	_, err := w.hosts[0].Core.Apply(w.Now, 1, core.Change{Document: w.hosts[0].edit(sized(epoch.Size{}))})
	if version := w.settlesAt(epoch.Size{Largest: 1}); version != 1 || !errors.Is(err, change.ErrNothingToChange) {
		t.Errorf("version %d, and applying the file: %v", version, err)
	}
}

func TestSizesWaitForAMemberThatIsDown(t *testing.T) {
	t.Parallel()
	w := filesWorld(t, 2, map[string]epoch.Size{"n0": perMinute})
	for _, h := range w.hosts[:4] {
		h.Start(true)
	}
	w.run(8 * time.Second)
	_, err := w.hosts[0].Core.Apply(w.Now, 1, core.Change{Document: w.hosts[0].edit(sized(perMinute))})
	if h := w.hosts[0]; h.Core.Epoch().ID.Version != 1 || h.size() != perMinute || !errors.Is(err, change.ErrNothingToChange) {
		t.Errorf("%+v under %v, and reading the file again: %v", h.size(), h.Core.Epoch().ID, err)
	}
	w.hosts[4].Start(true)
	w.settlesAt(perMinute)
}

func TestAppliedSizesOutliveTheFilesAndRestarts(t *testing.T) {
	t.Parallel()
	w := filesWorld(t, 3, map[string]epoch.Size{"n0": {Period: time.Minute}, "n1": {Period: time.Minute}})
	w.start()
	w.settlesAt(epoch.Size{Period: time.Minute, Largest: 1})
	for _, want := range []epoch.Size{{Period: time.Hour, Largest: 30}, {Largest: 1}} {
		w.hosts[2].apply(core.Change{Document: w.hosts[2].edit(sized(want))})
		version := w.settlesAt(want)
		w.hosts[0].Kill()
		w.hosts[0].Start(false)
		if w.settlesAt(want) != version {
			t.Error("the restart made an epoch")
		}
	}
}

func TestANodeKeepsTheCostOfItsOwnRuleWithoutUndoingAChange(t *testing.T) {
	t.Parallel()
	w := filesWorld(t, 4, map[string]epoch.Size{"n0": perMinute})
	w.start()
	w.settlesAt(perMinute)
	lower := epoch.Size{Period: time.Minute, Largest: 2}
	p := w.hosts[1].apply(core.Change{Document: w.hosts[1].edit(sized(lower))})
	w.run(5 * time.Second)
	if !w.everywhere(p.Epoch)() || w.hosts[0].size() != perMinute || w.hosts[1].size() != lower {
		t.Errorf("%+v and %+v under %v", w.hosts[0].size(), w.hosts[1].size(), w.hosts[0].Core.Epoch().ID)
	}
}

// The test creates a config epoch without bucket sizes, as a node of the released version would,
// and checks that the sizes are restored.
func TestSizesComeBackAfterAnEpochWithoutThem(t *testing.T) {
	t.Parallel()
	w := filesWorld(t, 5, map[string]epoch.Size{"n0": perMinute})
	w.start()
	before := w.settlesAt(perMinute)
	h := w.hosts[1]
	dir := ledger.NewDirectory()
	present, err := epoch.Decode(h.Core.Epoch().ID, h.Core.Epoch().Body, dir)
	if err != nil {
		t.Fatal(err)
	}
	bare, err := present.Child(epoch.Edit{Document: present.Doc.WithSizes(nil)}, dir)
	if err != nil {
		t.Fatal(err)
	}
	packets, err := wire.NewEncoder(bare.Epoch.Root, dir, nil).Epoch(bare.Epoch)
	if err != nil {
		t.Fatal(err)
	}
	h.Core.Receive(h.Reading(), "n2", packets[0])
	if h.size().Period != 0 {
		t.Fatal("a node without a file has a period under an epoch without sizes")
	}
	if after := w.settlesAt(perMinute); after != before+2 {
		t.Errorf("version %d after %d", after, before)
	}
}

func TestACanaryTriesSizesAlone(t *testing.T) {
	t.Parallel()
	w := filesWorld(t, 6, nil)
	w.start()
	editor, plain := w.hosts[0], epoch.Size{Largest: 1}
	try := func() core.Plan {
		p := editor.apply(core.Change{Document: editor.edit(sized(perMinute)), Canary: "n3"})
		w.run(2 * time.Second)
		if w.hosts[3].size() != perMinute || editor.size() != plain {
			t.Fatalf("the canary has %+v, and another node %+v", w.hosts[3].size(), editor.size())
		}
		return p
	}
	p := try()
	if _, err := editor.Core.Abandon(w.Now, 1); err != nil {
		t.Fatal(err)
	}
	w.settlesAt(plain)
	if lost, _ := editor.Core.SupersededBy(p.Epoch); !lost.Undone || len(lost.Differs) == 0 {
		t.Errorf("a caller that waits for the trial gets %+v", lost)
	}
	try()
	if _, err := w.hosts[4].Core.Promote(w.Now, 1); err != nil {
		t.Fatal(err)
	}
	w.settlesAt(perMinute)
}
