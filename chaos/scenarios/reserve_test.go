package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
)

const reserveFile = `
cluster: {name: test}
nodes: [{name: n0}, {name: n1}, {name: n2}, {name: n3}, {name: n4}]
gossip: {listen: "127.0.0.1:7946", seeds: ["127.0.0.1:7947"]}
budgets:
  - name: origin
    limit: 100/s
    %s
    classes:
      - {name: first, reserve: 60%%, %s}
      - {name: second, reserve: 40%%, %s}
`

// reserveSettings are added to the budget and to its two classes in reserveFile.
type reserveSettings struct{ budget, first, second string }

var explicitPoolFirst = reserveSettings{budget: "mode: pool-first"}

func (s reserveSettings) document(t testing.TB) *epoch.Document {
	cfg, err := config.Parse("subak.yaml", fmt.Appendf(nil, reserveFile, s.budget, s.first, s.second))
	if err != nil {
		t.Fatal(err)
	}
	return cfg.Document()
}

// reserveWorld returns five nodes that have the same file, and have not been started.
func reserveWorld(t *testing.T, s reserveSettings) *world {
	w := newWorld(t, 1, func() *epoch.Document { return s.document(t) })
	w.delay = 20 * time.Millisecond
	w.alter = func(c *core.Config) { c.File = epoch.FileOf(s.document(t)) }
	return w
}

// floodBesideReserve sends 300/s of the first class to n0 and 35/s of the second class to n1. It
// returns the rates that are served once the loans have settled and the buckets have refilled.
func (w *world) floodBesideReserve() (first, second float64) {
	const seconds = 10
	flood, quiet := w.hosts[0].send(300, enforce.Request{Class: 0}), w.hosts[1].send(35, enforce.Request{Class: 1})
	w.run(12 * time.Second)
	flood.served, quiet.served = 0, 0
	w.run(seconds * time.Second)
	flood.stopped, quiet.stopped = true, true
	return float64(flood.served) / seconds, float64(quiet.served) / seconds
}

// settlesInMode waits until all nodes use the mode under one epoch, checks that no epoch follows,
// and returns the epoch's version.
func (w *world) settlesInMode(want allocator.Mode) uint64 {
	w.t.Helper()
	settled := func() bool {
		return w.everywhere(w.hosts[0].Core.Epoch().ID)() &&
			!slices.ContainsFunc(w.hosts, func(h *host) bool { return h.Core.Budgets()[0].Spec.Mode != want })
	}
	w.until(10*time.Second, "all nodes use "+epoch.ModeName(want), settled)
	w.run(5 * time.Second)
	if !settled() {
		w.t.Fatalf("the nodes did not stay in mode %s", epoch.ModeName(want))
	}
	id := w.hosts[0].Core.Epoch().ID
	w.run(2 * time.Second)
	if w.hosts[0].Core.Epoch().ID != id {
		w.t.Fatalf("epoch %v was followed by %v", id, w.hosts[0].Core.Epoch().ID)
	}
	return id.Version
}

func TestALowerClassGetsItsReserveAtOneNodeWhileAHigherClassFloodsAnother(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		settings reserveSettings
		want     float64
	}{
		{"default", reserveSettings{}, 35},
		{"insurance", reserveSettings{budget: "insurance: 50%"}, 35},
		{"not revocable", reserveSettings{budget: "revocable: false"}, 35},
		{"the first class lends nothing", reserveSettings{first: "lend: 0%"}, 35},
		{"the first class lends little", reserveSettings{first: "lend: 5%"}, 35},
		{"the second class borrows nothing", reserveSettings{second: "borrow: 0%"}, 35},
		{"the second class borrows little", reserveSettings{second: "borrow: 5%"}, 35},
		{"preemption of a protected reserve", reserveSettings{first: "preempts: true"}, 35},
		{"preemption of half the reserve", reserveSettings{first: "preempts: true", second: "protect: 50%"}, 20},
		{"paper", reserveSettings{budget: "mode: paper"}, 35},
		{"pool-first leaves only the node's own part", explicitPoolFirst, 8},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := reserveWorld(t, c.settings)
			w.start()
			first, second := w.floodBesideReserve()
			if second < c.want-0.2 || second > c.want+0.5 || first < 59.5 {
				t.Errorf("the classes got %.1f/s and %.1f/s, want at least 60/s and %v/s", first, second, c.want)
			}
		})
	}
}

func TestAFileWithoutAModeMakesNoEpoch(t *testing.T) {
	t.Parallel()
	w := reserveWorld(t, reserveSettings{})
	w.start()
	for _, s := range []reserveSettings{{}, {budget: "mode: class-first"}} {
		_, err := w.hosts[0].Core.Apply(w.Now, 1, core.Change{Document: s.document(t)})
		if version := w.settlesInMode(allocator.ClassFirst); version != 1 || !errors.Is(err, change.ErrNothingToChange) {
			t.Errorf("version %d, and applying the file: %v", version, err)
		}
	}
}

func TestAnAppliedModeOutlivesTheFilesAndRestarts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file, applied reserveSettings
		before, after allocator.Mode
	}{
		{reserveSettings{}, explicitPoolFirst, allocator.ClassFirst, allocator.PoolFirst},
		{explicitPoolFirst, reserveSettings{}, allocator.PoolFirst, allocator.ClassFirst},
		{explicitPoolFirst, reserveSettings{budget: "mode: paper"}, allocator.PoolFirst, allocator.Paper},
	} {
		w := reserveWorld(t, c.file)
		w.start()
		w.settlesInMode(c.before)
		plan := w.hosts[2].apply(core.Change{Document: c.applied.document(t)})
		want := epoch.Difference{Subject: "budget origin", What: "mode", Before: epoch.ModeName(c.before), After: epoch.ModeName(c.after)}
		if !slices.Contains(plan.Differences, want) {
			t.Errorf("got the plan %v, want %v in it", plan.Differences, want)
		}
		version := w.settlesInMode(c.after)
		w.hosts[0].Kill()
		w.hosts[0].Start(false)
		if w.settlesInMode(c.after) != version {
			t.Error("the restart made an epoch")
		}
	}
}

// The test creates an epoch whose extension has no mode, as earlier releases do. Only n0 has a
// file, so the other nodes can get the mode only from a further epoch.
func TestPoolFirstComesBackAfterAnEpochWithoutModes(t *testing.T) {
	t.Parallel()
	w := reserveWorld(t, explicitPoolFirst)
	w.alter = func(c *core.Config) {
		if c.Self == "n0" {
			c.File = epoch.FileOf(explicitPoolFirst.document(t))
		}
	}
	w.start()
	before := w.settlesInMode(allocator.PoolFirst)
	h, dir := w.hosts[1], ledger.NewDirectory()
	present, err := epoch.Decode(h.Core.Epoch().ID, h.Core.Epoch().Body, dir)
	if err != nil {
		t.Fatal(err)
	}
	bare, err := present.Child(epoch.Edit{Document: present.Doc.WithSizes(epoch.Sizes{})}, dir)
	if err != nil {
		t.Fatal(err)
	}
	packets, err := wire.NewEncoder(bare.Epoch.Root, dir, nil).Epoch(bare.Epoch)
	if err != nil {
		t.Fatal(err)
	}
	h.Core.Receive(h.Reading(), "n2", packets[0])
	if h.Core.Budgets()[0].Spec.Mode != allocator.ClassFirst {
		t.Fatal("a node without a file does not use the default under an epoch without modes")
	}
	if after := w.settlesInMode(allocator.PoolFirst); after != before+2 {
		t.Errorf("version %d, want %d", after, before+2)
	}
}
