package change_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func TestAnUnusableEpochFromAPeerIsCountedAndChangesNothing(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	first := adopted(h)
	valid := *childOf(t, first, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(600)), Above: 1 << 32}).Epoch
	otherLineage, err := epoch.Found(simtest.Edited(h), 7, nil, ledger.NewDirectory())
	if err != nil {
		t.Fatal(err)
	}
	relabelled := *childOf(t, otherLineage, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(600))}).Epoch
	relabelled.Root = valid.Root
	wrongParent, wrongRoot, laterFormat := valid, valid, valid
	wrongParent.Parent.Hash++
	wrongRoot.Root ^= 1<<32 | 1 // packets carry only a short tag of the root in their header
	laterFormat.Body = slices.Concat([]byte{200}, valid.Body[1:])

	for name, x := range map[string]struct {
		epoch  *ledger.Epoch
		reason string
	}{
		"another lineage":          {&relabelled, "epoch-refused"},
		"a wrong root":             {&wrongRoot, "foreign_root"},
		"a wrong parent":           {&wrongParent, "epoch-refused"},
		"another cluster":          {childOf(t, first, epoch.Edit{Document: simtest.Edited(h, func(d *epoch.Document) { d.Cluster = "other" })}).Epoch, "epoch-refused"},
		"a version far ahead":      {childOf(t, first, epoch.Edit{Document: simtest.Edited(h), Above: 1<<32 + 1}).Epoch, "epoch-refused"},
		"a later release's format": {&laterFormat, "epoch-newer"},
	} {
		clear(c.Drops[h.Name])
		deliver(t, h, x.epoch)
		if drops := c.Drops[h.Name]; drops[x.reason] != 1 || adopted(h) != first {
			t.Fatalf("%s: got the drops %v under %v, want %s", name, drops, h.Core.Epoch().ID, x.reason)
		}
	}
	deliver(t, h, &valid)
	if got := h.Core.Epoch().ID; got != valid.ID {
		t.Errorf("the node has adopted %v, want the valid epoch %v", got, valid.ID)
	}
}

func TestANodeNeverGoesBackToALowerEpoch(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	lower := childOf(t, adopted(h), epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(300))})
	higher := childOf(t, adopted(h), epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(600)), Above: 5})
	deliver(t, h, higher.Epoch)
	c.Settle()
	deliver(t, h, lower.Epoch)
	c.Run(time.Second)
	if got := h.Core.Epoch().ID; got != higher.Epoch.ID || c.Drops[h.Name]["epoch-refused"]+c.Drops[h.Name]["epoch-put-off"] > 0 {
		t.Errorf("the node has adopted %v, want %v\n%s", got, higher.Epoch.ID, c)
	}
	if got, superseded := h.Core.SupersededBy(lower.Epoch.ID); !superseded || got.Undone {
		t.Errorf("the lower epoch is reported as %+v, %v; want it to be superseded by another change", got, superseded)
	}
}

func TestARefusedEpochIsRequestedAgainOnlyAfterHalfAMinute(t *testing.T) {
	c := simtest.Started(t, 2)
	author, h := c.Hosts[0], c.Hosts[1]
	withholdEpochs(h)
	c.Edit(author, simtest.WithLimit(600))
	unreadable := *author.Core.Epoch()
	unreadable.Body = slices.Concat([]byte{200}, unreadable.Body[1:])
	deliver(t, h, &unreadable)
	requests := 0
	author.Receiving = func(p engine.Packet) {
		if kindOf(p) == wire.KindEpochWanted {
			requests++
		}
	}
	if took := c.Within(33*time.Second, "a request", func() bool { return requests > 0 }); took < 30*time.Second {
		t.Errorf("the epoch is requested after %v", took)
	}

	deliver(t, h, &unreadable)
	requests = 0
	c.Edit(author, simtest.WithLimit(300))
	c.Within(simtest.Term, "another epoch is requested at once", func() bool { return requests > 0 })
}

func TestANodeAdoptsAnEpochAsSoonAsItsDiskWorksAgain(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[1]
	h.DiskFull = true
	c.Edit(c.Hosts[0], simtest.WithLimit(600))
	c.Throughout(2*time.Second, "the node keeps its limit", func() bool { return limitAt(h) == simtest.Limit })
	withholdEpochs(h)
	h.DiskFull = false
	c.Within(2*time.Second, "the node adopts the epoch", func() bool { return limitAt(h) == 600 })
}

// failingSaves is the outbox of a host whose disk fails after some more saves.
type failingSaves struct {
	*engine.Host
	left int // negative for no failure
}

func (f *failingSaves) Save(s ledger.Stored) error {
	if f.left == 0 {
		return errors.New("disk full")
	}
	f.left--
	return f.Host.Save(s)
}

func TestAnAcceptedChangeIsOnDiskWheneverTheDiskBeginsToFail(t *testing.T) {
	accepted := false
	for saves := 0; !accepted; saves++ {
		c := simtest.New(t, simtest.Setup(2))
		h := c.Hosts[0]
		disk := &failingSaves{h, -1}
		h.Outbox = disk
		c.Bootstrap().Run(time.Second)
		disk.left = saves
		p, err := c.Try(h, trial(h, "", simtest.WithLimit(600)))
		accepted = err == nil
		if accepted && h.Disk.Epoch != p.Epoch || !accepted && !errors.Is(err, change.ErrNotSaved) || saves > 9 {
			t.Fatalf("after %d saves: got %v, with epoch %v on disk", saves, err, h.Disk.Epoch)
		}
	}
}

// An older release did not save the active epoch beside the adopted one.
func TestANodeThatKnowsOnlyThePendingEpochCanReplaceIt(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Crash(c.Hosts[2])
	first := c.Edit(h, simtest.WithLimit(600))
	c.Run(time.Second)
	h.Kill()
	h.Disk.ActiveBody = nil
	h.Start(false)
	c.Within(2*simtest.Term, "the node is confirmed", h.Ledger.Usable)
	c.Edit(h, withLongerBurst)
	if got := h.Core.Epoch(); got.Parent != first.Parent || limitAt(h) != 600 {
		t.Errorf("a limit of %d/s in a child of %v, want 600/s in one of %v", limitAt(h), got.Parent, first.Parent)
	}
}

func TestTheCacheOfEpochsIsBoundedAndKeepsThoseInUse(t *testing.T) {
	const cached = 64
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	c.Isolate(h)
	active := adopted(h)
	c.Edit(h, simtest.WithLimit(600))
	pending := adopted(h)
	tried := childOf(t, active, epoch.Edit{Document: simtest.Edited(h, withLongerBurst), Canary: "n01", Above: 99})
	deliver(t, h, tried.Epoch)
	var others []*epoch.Record
	for i := range int64(cached) {
		others = append(others, childOf(t, active, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(1+i)), Canary: "n01", Above: 9}))
		deliver(t, h, others[i].Epoch)
	}
	for i, r := range append(others, active, pending, tried) {
		if known := h.Core.Record(r.Epoch.ID) != nil; known != (i >= 3) {
			t.Errorf("epoch %d is cached: %v; want all but the three oldest unused ones", i, known)
		}
	}
}

// epochsSent returns the times at which each host receives an epoch from sender without having asked for it. All
// epochs are lost, except those for which arrives is true.
func epochsSent(c *simtest.Cluster, sender *engine.Host, arrives func(from, to *engine.Host) bool) map[int][]time.Duration {
	times, start := map[int][]time.Duration{}, c.Now
	for _, h := range c.Hosts {
		h.Intercept = func(p engine.Packet) bool {
			if kindOf(p) != wire.KindEpoch {
				return kindOf(p) == wire.KindEpochWanted
			}
			if p.From == sender {
				times[h.ID] = append(times[h.ID], time.Duration(c.Now-start))
			}
			return !arrives(p.From, h)
		}
	}
	return times
}

func TestANodeForwardsANewEpochOnceToPeersAtDoublingDistances(t *testing.T) {
	c := simtest.Started(t, 7)
	author, relay := c.Hosts[0], c.Hosts[1]
	times := epochsSent(c, relay, func(from, to *engine.Host) bool { return from != author || to == relay })
	c.Edit(author, simtest.WithLimit(600))
	c.Within(simtest.Tick, "all nodes have the epoch", func() bool {
		return !slices.ContainsFunc(c.Hosts, func(h *engine.Host) bool { return limitAt(h) != 600 })
	})
	c.Run(2 * time.Second)
	if len(times) != 3 || len(times[2]) != 1 || len(times[3]) != 1 || len(times[5]) != 1 {
		t.Errorf("the second node has sent the epoch at %v, want once to nodes 2, 3 and 5", times)
	}
}

func TestAnEpochIsResentWithABackoffAndOnlyToAReachablePeerThatShouldAdoptIt(t *testing.T) {
	for _, canary := range []string{"", "n01"} {
		c := simtest.Started(t, 4)
		author := c.Hosts[0]
		c.Net.Cut = func(from, _ int) bool { return from == 3 }
		c.Run(simtest.Term + simtest.Tick)
		times := epochsSent(c, author, func(_, _ *engine.Host) bool { return false })
		c.Apply(author, trial(author, canary, simtest.WithLimit(600)))
		c.Run(8 * time.Second)

		// The first packet goes to all nodes.
		if len(times[3]) != 1 || (len(times[2]) == 1) != (canary != "") || len(times[1]) != 6 {
			t.Fatalf("canary %q: the epoch is sent at %v", canary, times)
		}
		for i, ticks := range []time.Duration{3, 2, 4, 8, 16} {
			if gap := times[1][i+1] - times[1][i]; gap < ticks*simtest.Tick || gap > (ticks+1)*simtest.Tick {
				t.Errorf("canary %q: resend %d comes after %v, want %d ticks", canary, i, gap, ticks)
			}
		}
	}
}

// Rule "former-roster".
func TestTheMembersRepeatTheirEpochOnlyIfTheFormerRosterCannotConfirmAStart(t *testing.T) {
	for name, x := range map[string]struct {
		edit    edit // may be nil
		repeats bool
	}{
		"the first epoch":      {nil, false},
		"the same members":     {withLongerBurst, false},
		"a member has left":    {simtest.WithoutNodes("n03"), true},
		"a member is replaced": {func(d *epoch.Document) { simtest.WithoutNodes("n03")(d); simtest.WithNodes("n04")(d) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 4)
			h, empty := c.Hosts[0], c.Hosts[1]
			c.Add("n04")
			c.Run(simtest.Term + time.Second)
			if x.edit != nil {
				c.Edit(h, x.edit)
				c.Settle()
			}
			if x.repeats {
				staysUnchanged(c, 2*simtest.Term+time.Second)
			}
			before := adopted(h)
			c.Net.Cut = func(from, to int) bool { return (from == empty.ID || to == empty.ID) && min(from, to) != h.ID }
			restartEmpty(t, empty, h)
			staysUnchanged(c, 2*simtest.Term-simtest.Tick)
			c.Run(time.Second)
			if got := adopted(h); (got != before) != x.repeats || got.Content != before.Content {
				t.Errorf("epoch %v follows %v", got.Epoch.ID, before.Epoch.ID)
			}
		})
	}
}
