package change_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func TestThePlanOfAForgetSaysWhichNodeMustStayStoppedAndForHowLong(t *testing.T) {
	for name, x := range map[string]struct {
		edits     []edit
		handsOver bool
		resumes   bool
	}{
		"a listed node":        {nil, false, true},
		"automatic membership": {[]edit{simtest.WithAuto(0)}, false, false},
		"after a handover":     {[]edit{simtest.WithTakeover(0)}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 3, x.edits...)
			gone := c.Hosts[2]
			if x.handsOver { // the node then need not be silent
				c.Run(simtest.Term)
				c.Leave(gone)
				c.Run(time.Second)
				gone.Kill()
			} else {
				c.Crash(gone)
			}
			p := c.Apply(c.Hosts[0], forget("n02"))
			wantNames(t, "forgotten", p.Forgotten, "n02")
			wantNames(t, "must acknowledge", p.MustAck, "n00", "n01")
			if (len(p.MustBeStopped) == 0) != x.handsOver {
				t.Errorf("must be stopped: %q", p.MustBeStopped)
			}
			silent := change.QuickRestartMax - p.MayResumeFor
			if x.resumes && (silent < simtest.Term || silent > 2*simtest.Term) || !x.resumes && p.MayResumeFor != 0 {
				t.Errorf("the node may resume for %v", p.MayResumeFor)
			}
			if noted := c.Hosts[0].Core.Document().Notes.Forgotten; (len(noted) == 0) != (c.Hosts[0].Core.Document().Auto != nil) {
				t.Errorf("the notes name %q, want the node only with a list of nodes", noted)
			}
		})
	}
}

func TestANodeThatWasNeverSeenCanBeForgottenAndCannotResume(t *testing.T) {
	c := simtest.New(t, simtest.Setup(3))
	h := c.Hosts[0]
	h.Start(true)
	c.Hosts[1].Start(true)
	c.Within(2*simtest.Term, "the node may edit", h.Ledger.MayEdit)
	if n := progressOf(h, "n02"); n.Why != "never seen" {
		t.Errorf("got %+v", n)
	}
	if p := c.Apply(h, forget("n02")); p.MayResumeFor != 0 || adopted(h).Forced()["n02"] != 1 {
		t.Errorf("got %+v, which declares %v dead", p, adopted(h).Forced())
	}
	c.Within(2*simtest.Term, "the node is removed", membersAre(h, "n00", "n01"))
}

func TestARowThatAPeerPassesOnDoesNotShowThatItsNodeRuns(t *testing.T) {
	c := simtest.Started(t, 3)
	h, peer := c.Hosts[0], c.Hosts[1]
	c.Crash(c.Hosts[2], h)
	h.Start(false)
	c.Within(2*simtest.Term, "the node may edit", h.Ledger.MayEdit)
	h.Core.ReceiveState(h.Reading(), peer.Name, peer.Core.State())
	if heard := progressOf(h, "n02").Heard; heard < 0 || heard > time.Second {
		t.Fatalf("the dead node's row arrived %v ago, want just now", heard)
	}
	if _, err := c.Try(h, forget("n01")); !errors.Is(err, change.ErrAlive) {
		t.Errorf("got %v for a running node", err)
	}
	c.Apply(h, forget("n02"))
}

// Files often still list a forgotten node. Adding it would give it a base that nobody can use.
func TestAForgottenNodeStaysOutUntilItRunsOrIsAddedOnPurpose(t *testing.T) {
	c := simtest.Started(t, 3)
	h, gone := c.Hosts[0], c.Hosts[2]
	file := simtest.Edited(h, simtest.WithLimit(600))
	c.Crash(gone)
	c.Apply(h, forget("n02"))
	c.Settle()

	p := c.Apply(h, change.Change{Document: simtest.Edited(h, withLongerBurst), DryRun: true})
	wantNames(t, "left out of a file without the node", p.StayOut)
	p = c.Apply(h, change.Change{Document: file.Clone(), Adds: []string{"n02"}, DryRun: true})
	wantNames(t, "left out although it is added", p.StayOut)
	wantNames(t, "awaited", p.Postponed.Joining, "n02")
	p = c.Apply(h, change.Change{Document: file.Clone(), File: 77})
	wantNames(t, "left out", p.StayOut, "n02")
	wantNames(t, "noted", h.Core.Document().Notes.Forgotten, "n02")
	c.Settle()

	// A process that starts now knows the node only from the notes.
	restartEmpty(t, c.Hosts[1], h)
	c.Settle()
	p, _ = c.Try(c.Hosts[1], change.Change{Document: file.Clone(), DryRun: true})
	wantNames(t, "left out by a new process", p.StayOut, "n02")

	gone.Start(false)
	c.Run(simtest.Term + time.Second)
	c.Apply(h, change.Change{Document: file.Clone(), File: 77})
	c.Within(2*simtest.Term, "the same file adds the running node", membersAre(h, "n00", "n01", "n02"))
	wantNames(t, "noted", h.Core.Document().Notes.Forgotten)
}

func TestANodeThatAnOlderReleaseHasForgottenStaysOutToo(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	file, incarnation := simtest.Edited(h, simtest.WithLimit(600)), c.Hosts[2].Ledger.Incarnation()
	c.Crash(c.Hosts[2])
	withoutNotes := epoch.Edit{Document: simtest.Edited(h, simtest.WithoutNodes("n02")), Forced: map[string]uint64{"n02": incarnation}}
	deliver(t, h, childOf(t, adopted(h), withoutNotes).Epoch)
	c.Settle()
	wantNames(t, "left out", c.Apply(h, change.Change{Document: file}).StayOut, "n02")
}

func TestTheNotesKeepOnlyTheNewestForgottenNodes(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	many := simtest.Edited(h, withLongerBurst)
	for i := range 256 {
		many.Notes.Forgotten = append(many.Notes.Forgotten, fmt.Sprint("old", i))
	}
	deliver(t, h, childOf(t, adopted(h), epoch.Edit{Document: many}).Epoch)
	c.Settle()
	c.Crash(c.Hosts[2])
	c.Apply(h, forget("n02"))
	wantNames(t, "noted", h.Core.Document().Notes.Forgotten, append(many.Notes.Forgotten[1:], "n02")...)
}

func TestANodeThatHasHandedOverIsRetiredWithoutAForget(t *testing.T) {
	for name, x := range map[string]struct {
		next               change.Change
		edit               edit
		retired, forgotten []string
	}{
		"another change":       {edit: withLongerBurst, retired: []string{"n02"}},
		"a script's forget":    {next: forget("n02"), forgotten: []string{"n02"}},
		"it is listed again":   {next: change.Change{Revert: true}, edit: simtest.WithNodes("n02")},
		"automatic membership": {edit: simtest.WithAuto(0)},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 3, simtest.WithTakeover(0))
			h, gone := c.Hosts[0], c.Hosts[2]
			c.Run(simtest.Term)
			c.Leave(gone)
			c.Run(time.Second)
			gone.Kill()
			p := c.Edit(h, simtest.WithoutNodes("n02"))
			wantNames(t, "declared dead", p.Forgotten, "n02")
			c.Settle()

			if x.edit != nil {
				x.next.Document = simtest.Edited(h, x.edit)
			}
			p = c.Apply(h, x.next)
			wantNames(t, "left out", p.StayOut)
			wantNames(t, "must be stopped", p.MustBeStopped)
			wantNames(t, "retired", h.Core.Document().Notes.Retired, x.retired...)
			wantNames(t, "forgotten", h.Core.Document().Notes.Forgotten, x.forgotten...)
		})
	}
}

func TestAChangeThatReplacesAPendingForgetStillDeclaresTheNodeDead(t *testing.T) {
	c := simtest.Started(t, 5)
	h := c.Hosts[0]
	c.Crash(c.Hosts[4])
	c.Apply(h, forget("n04"))
	wantNames(t, "declared dead", c.Edit(h, simtest.WithLimit(600)).Forgotten, "n04")
	again := forget("n04")
	again.DryRun = true
	wantNames(t, "must be stopped", c.Apply(h, again).MustBeStopped, "n04")
	c.Within(2*simtest.Term, "the node is removed", membersAre(h, "n00", "n01", "n02", "n03"))

	if _, err := c.Try(h, forget("n04")); !errors.Is(err, change.ErrUnknownNode) {
		t.Errorf("a forget after the removal: got %v, want %v", err, change.ErrUnknownNode)
	}
	wantNames(t, "declared dead by the next change", c.Edit(h, withLongerBurst).Forgotten)
}

func TestWithAutomaticMembershipADeclarationEndsWhenItsNodeRestarts(t *testing.T) {
	c := simtest.Started(t, 5, simtest.WithAuto(0))
	h, back := c.Hosts[0], c.Hosts[4]
	c.Crash(c.Hosts[3], back)
	c.Apply(h, forget("n04"))
	back.Start(false)
	c.Run(time.Second)
	wantNames(t, "declared dead", c.Apply(h, forget("n03")).Forgotten, "n03")
}

// Rule "force-by-member": such a removal could override an active epoch that only the dead nodes have.
func TestANodeThatHasSkippedAnEpochDeclaresNoNodeDead(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Crash(c.Hosts[2])
	skipped := childOf(t, adopted(h), epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(600))})
	deliver(t, h, childOf(t, skipped, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(300))}).Epoch)
	if _, err := c.Try(h, forget("n02")); !errors.Is(err, change.ErrNotReady) {
		t.Errorf("got %v, want %v", err, change.ErrNotReady)
	}
}
