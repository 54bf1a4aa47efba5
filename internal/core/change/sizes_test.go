package change_test

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func withSize(size epoch.Size) edit {
	return func(d *epoch.Document) { d.Sizes = epoch.Sizes{"b0": size} }
}

// withFile returns a cluster that has not started. Only its first node has a file, which is the first configuration with the edits.
func withFile(t *testing.T, nodes int, edits ...edit) *simtest.Cluster {
	c := simtest.New(t, simtest.Setup(nodes))
	c.Configure = func(cfg *core.Config) {
		cfg.File = epoch.File{}
		if cfg.Self == "n00" {
			cfg.File = fileOf(c, edits...)
		}
	}
	return c
}

func fileOf(c *simtest.Cluster, edits ...edit) epoch.File {
	d := c.Setup.Document()
	for _, e := range edits {
		e(d)
	}
	return epoch.FileOf(d)
}

func TestAMemberAddsTheSizesOfItsFileIfThatFileIsTheClustersAndHasAny(t *testing.T) {
	size := epoch.Size{Period: time.Minute, Largest: 7}
	for name, x := range map[string]struct {
		nodes int
		file  []edit
		adds  bool
	}{
		"the cluster's file": {2, []edit{withSize(size)}, true},
		"no sizes":           {2, nil, false},
		"another file":       {2, []edit{withSize(size), withLongerBurst}, false},
		"the only member":    {1, []edit{withSize(size)}, false},
	} {
		c := withFile(t, x.nodes, x.file...).Bootstrap()
		c.Run(time.Second)
		last := c.Hosts[x.nodes-1].Core
		if adds := last.Document().Sizes["b0"] == size; adds != x.adds || (last.Epoch().ID.Version == 2) != x.adds {
			t.Errorf("%s: the sizes are %v under %v", name, last.Document().Sizes, last.Epoch().ID)
		}
	}
}

// The epoch would stay pending, and delay the restarts of the other members.
func TestSizesAreAddedOnlyWhileAllMembersCanActivateThem(t *testing.T) {
	sized := withSize(epoch.Size{Largest: 7})
	for name, disturb := range map[string]func(*simtest.Cluster){
		"a member is unreachable": func(c *simtest.Cluster) { c.Isolate(c.Hosts[2]) },
		"a member is unconfirmed": func(c *simtest.Cluster) {
			c.Net.Cut = func(from, to int) bool { return from+to == 3 }
			restartEmpty(t, c.Hosts[2], c.Hosts[0])
		},
	} {
		c := withFile(t, 3).Bootstrap()
		h := c.Hosts[0]
		disturb(c)
		c.Run(simtest.Term + simtest.Tick)
		if err := h.Core.SetFile(h.Reading(), fileOf(c, sized)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Try(h, trial(h, "", sized)); !errors.Is(err, change.ErrNothingToChange) {
			t.Errorf("%s: a reload gives %v", name, err)
		}
		staysUnchanged(c, time.Second)
		c.Heal()
		c.Within(2*simtest.Term, "the sizes are added", func() bool { return h.Core.Document().Sizes != nil })
	}
}

func TestAFileThatOnlyAddsSizesOrAModeIsAChange(t *testing.T) {
	c := withFile(t, 2).Bootstrap()
	h := c.Hosts[0]
	for _, size := range []epoch.Size{{Largest: 7}, {Largest: 7, Mode: epoch.PoolFirst}} {
		// The node already uses the values of its own file, so only its peers see a difference.
		if err := h.Core.SetFile(h.Reading(), fileOf(c, withSize(size))); err != nil {
			t.Fatal(err)
		}
		if p := c.Edit(h, withSize(size)); len(p.Differences) != 1 || p.Differences[0].After != "the same at all nodes" {
			t.Errorf("%+v: the differences are %v", size, p.Differences)
		}
		c.Settle()
		if _, err := c.Try(h, trial(h, "", withSize(size))); !errors.Is(err, change.ErrNothingToChange) {
			t.Errorf("%+v again: got %v", size, err)
		}
	}
	c.Edit(h, withLongerBurst, func(d *epoch.Document) { d.Sizes = nil })
	if got := h.Core.Document().Sizes["b0"]; got.Largest != 7 {
		t.Errorf("after a change without sizes: got %+v, want the former ones", got)
	}
}

func TestAMemberRaisesACostOnlyOnceButAddsAModeAndLostSizesAtAnyTime(t *testing.T) {
	c := withFile(t, 2, withSize(epoch.Size{Largest: 7})).Bootstrap()
	h, peer := c.Hosts[0], c.Hosts[1]
	becomes := func(want epoch.Size) {
		t.Helper()
		c.Run(3 * time.Second)
		if got := peer.Core.Document().Sizes["b0"]; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	becomes(epoch.Size{Largest: 7})
	c.Edit(peer, withSize(epoch.Size{Largest: 2}))
	becomes(epoch.Size{Largest: 2})

	if err := h.Core.SetFile(h.Reading(), fileOf(c, withSize(epoch.Size{Largest: 7, Mode: epoch.PoolFirst}))); err != nil {
		t.Fatal(err)
	}
	becomes(epoch.Size{Largest: 2, Mode: epoch.PoolFirst})

	h.Kill()
	h.Start(false)
	c.Settle()
	becomes(epoch.Size{Largest: 7, Mode: epoch.PoolFirst})

	if err := h.Core.SetFile(h.Reading(), fileOf(c, withSize(epoch.Size{Largest: 7}))); err != nil {
		t.Fatal(err)
	}
	deliver(t, peer, childOf(t, adopted(peer), epoch.Edit{Document: simtest.Edited(peer).WithSizes(nil)}).Epoch) // as from an older release
	becomes(epoch.Size{Largest: 7})
}
