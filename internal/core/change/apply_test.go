package change_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func TestAChangeIsRefusedForItsReasonAndItsValidNeighbourIsAccepted(t *testing.T) {
	c := simtest.Started(t, 5, withAllowances(calendar.Day, calendar.Month), simtest.WithBudget("b1", withAllowances(calendar.Day)))
	h, first := c.Hosts[0], simtest.Edited(c.Hosts[0])
	c.Edit(h, simtest.WithLimit(600))
	c.Settle()
	c.Add("guest")
	incarnation := c.Hosts[4].Ledger.Incarnation()
	c.Crash(c.Hosts[4])
	newest := h.Core.Epoch().ID
	onlyFirstBudget := func(d *epoch.Document) { d.Budgets = d.Budgets[:1] }

	for name, x := range map[string]struct {
		change change.Change
		want   error
	}{
		"the expected epoch":       {change.Change{Document: simtest.Edited(h, simtest.WithLimit(1)), Expect: &newest}, nil},
		"another expected epoch":   {change.Change{Document: simtest.Edited(h, simtest.WithLimit(1)), Expect: &h.Core.Epoch().Parent}, change.ErrConflict},
		"another cluster":          {change.Change{Document: simtest.Edited(h, func(d *epoch.Document) { d.Cluster = "other" })}, change.ErrForeign},
		"the present file":         {change.Change{Document: simtest.Edited(h)}, change.ErrNothingToChange},
		"the present file, forced": {change.Change{Document: simtest.Edited(h), Replace: true}, change.ErrNothingToChange},
		"no dropped changes":       {change.Change{AcceptDropped: true}, change.ErrNothingToChange},
		"an earlier file":          {change.Change{Document: first.Clone()}, change.ErrOlder},
		"a revert":                 {change.Change{Document: first.Clone(), Revert: true}, nil},

		"forget a dead node":              {forget("n04"), nil},
		"forget its last incarnation":     {change.Change{Forget: map[string]uint64{"n04": incarnation}}, nil},
		"forget an earlier incarnation":   {change.Change{Forget: map[string]uint64{"n04": incarnation - 1}}, change.ErrAlive},
		"forget a running node":           {forget("n03"), change.ErrAlive},
		"forget this node":                {forget("n00"), change.ErrAlive},
		"forget an unknown name":          {forget("typo"), change.ErrUnknownNode},
		"forget a node that is no member": {forget("guest"), change.ErrUnknownNode},

		"try a limit beside allowances":   {trial(h, "n01", simtest.WithLimit(1)), nil},
		"try the removal of an allowance": {trial(h, "n01", withAllowances(calendar.Month)), change.ErrTrialUncounted},
		"try the removal of its budget":   {trial(h, "n01", onlyFirstBudget), change.ErrTrialUncounted},
		"remove an allowance":             {trial(h, "", withAllowances()), nil},
	} {
		x.change.DryRun = x.want == nil
		p, err := c.Try(h, x.change)
		if !errors.Is(err, x.want) {
			t.Errorf("%s: got %v, want %v", name, err, x.want)
		}
		if created := newest.Less(p.Epoch); p.Parent != newest || created != (x.want == nil) || errors.Is(err, change.ErrNothingToChange) && p.Epoch != newest {
			t.Errorf("%s: the plan leads from %v to %v, under %v", name, p.Parent, p.Epoch, newest)
		}
		if got := h.Core.Progress(h.Reading()); got.Epoch != newest || got.Canary != "" {
			t.Fatalf("%s has an effect: %+v", name, got)
		}
	}
}

func TestOnlyAConfirmedMemberWithAWorkingDiskMakesAChange(t *testing.T) {
	c := simtest.Started(t, 3)
	guest, empty, full := c.Add("guest"), c.Hosts[1], c.Hosts[2]
	c.Run(simtest.Term + simtest.Tick)
	c.Isolate(empty)
	restartEmpty(t, empty, full)
	full.DiskFull = true
	for i, want := range map[int]error{guest.ID: change.ErrNotMember, empty.ID: change.ErrNotReady, full.ID: change.ErrNotSaved} {
		h := c.Hosts[i]
		if _, err := c.Try(h, change.Change{Document: simtest.Edited(h, simtest.WithLimit(600))}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", h.Name, err, want)
		}
	}
	full.DiskFull = false
	staysUnchanged(c, 2*time.Second)
}

func TestADryRunPredictsThePlanAndTheSameChangeGivesOneEpochEverywhere(t *testing.T) {
	c := simtest.Started(t, 3)
	guest := c.Add("n03")
	c.Run(simtest.Term + time.Second)
	doc := simtest.Edited(c.Hosts[0], simtest.WithNodes(guest.Name), simtest.WithoutNodes("n02"))
	predicted := c.Apply(c.Hosts[0], change.Change{Document: doc.Clone(), DryRun: true})
	for _, h := range c.Hosts[:2] {
		p := c.Apply(h, change.Change{Document: doc.Clone()})
		if p.Epoch != predicted.Epoch || p.Epoch != h.Core.Epoch().ID || p.Replaces != (ledger.EpochID{}) || len(p.Differences) != 2 {
			t.Errorf("%s: got %+v after the prediction %+v", h.Name, p, predicted)
		}
		wantNames(t, "must acknowledge", p.MustAck, "n00", "n01", "n02", "n03")
	}
	c.Settle()
	if got := guest.Core.Active(); got != predicted.Epoch {
		t.Errorf("epoch %v is active, want %v", got, predicted.Epoch)
	}
}

// An unreachable node can keep a change pending for days, so a further change takes its place and contains it.
func TestAChangeAmendsOneThatWaitsForAnUnreachableNode(t *testing.T) {
	for name, membership := range map[string]edit{"listed": func(*epoch.Document) {}, "automatic": simtest.WithAuto(0)} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 3, membership)
			h := c.Hosts[0]
			c.Crash(c.Hosts[2])
			first := c.Edit(h, simtest.WithLimit(600))
			amended := simtest.Edited(h)
			c.Run(simtest.Tick)
			if _, err := c.Try(h, trial(h, "n01", withLongerBurst)); !isUnderWay(err, first.Epoch, "n02") {
				t.Errorf("a trial: got %v, want it to wait for n02", err)
			}
			second := c.Edit(c.Hosts[1], withLongerBurst)
			if second.Replaces != first.Epoch {
				t.Errorf("the change replaces %v, want %v", second.Replaces, first.Epoch)
			}
			c.Run(simtest.Tick)
			if _, err := c.Try(h, change.Change{Document: amended}); !errors.Is(err, change.ErrOlder) {
				t.Errorf("the amended file: got %v, want %v", err, change.ErrOlder)
			}
			c.Hosts[2].Start(false)
			c.Settle()
			if h.Core.Active() != second.Epoch || limitAt(h) != 600 {
				t.Errorf("a limit of %d under %v, want 600 under %v", limitAt(h), h.Core.Active(), second.Epoch)
			}
		})
	}
}

// isUnderWay reports whether err refuses a change because the pending one waits for exactly the given things.
func isUnderWay(err error, pending ledger.EpochID, waiting ...string) bool {
	e, ok := errors.AsType[*change.UnderWayError](err)
	if !ok || e.Epoch != pending || strings.Contains(e.Error(), "waits for") != (len(waiting) > 0) {
		return false
	}
	return slices.EqualFunc(e.Waiting, waiting, func(got, want string) bool {
		return strings.HasPrefix(got, want) && strings.Contains(e.Error(), got)
	})
}

func TestWithAutomaticMembershipAChangeWaitsForOneThatEndsSoon(t *testing.T) {
	c := simtest.Started(t, 3, simtest.WithAuto(removeAfter))
	h := c.Hosts[0]
	first := c.Edit(h, simtest.WithLimit(600))
	second := change.Change{Document: simtest.Edited(h, simtest.WithLimit(300))}
	if _, err := c.Try(h, second); !isUnderWay(err, first.Epoch, "n01", "n02") {
		t.Errorf("got %v, want it to wait for both peers", err)
	}
	second.Replace = true
	if p := c.Apply(h, second); p.Replaces != first.Epoch {
		t.Errorf("the change replaces %v, want %v", p.Replaces, first.Epoch)
	}
}

// A roster change takes the next version, so an operator's change skips one to win against it.
func TestOnlyAnOperatorsChangeUnderAutomaticMembershipSkipsAVersion(t *testing.T) {
	for membership, skipped := range map[*epoch.Auto]uint64{nil: 0, {MaxNodes: 9, JoinsPerSecond: 1}: 1} {
		c := simtest.Started(t, 3, func(d *epoch.Document) { d.Auto = membership })
		h := c.Hosts[0]
		c.Crash(c.Hosts[2])
		removal := forget("n02")
		removal.DryRun = true
		ofRoster, ofLimit := c.Apply(h, removal).Epoch.Version, c.Edit(h, simtest.WithLimit(600)).Epoch.Version
		if ofRoster != 2 || ofLimit != 2+skipped {
			t.Errorf("with %+v: version %d for the roster and %d for the limit", membership, ofRoster, ofLimit)
		}
	}
}

func TestAFileKeepsThePinsAndTheRecordOfSources(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	pin := epoch.LimitValue{Budget: "b0", Rate: 100 * allocator.Unit, Unit: "/s"}
	pinned, err := simtest.Edited(h).WithSource(epoch.Program("shop"), simtest.Edited(h)).WithPins(epoch.PinSet{}.With(pin, 1))
	if err != nil {
		t.Fatal(err)
	}
	c.Apply(h, change.Change{Document: pinned, SetsPins: true})
	c.Settle()

	file := c.Setup.Document()
	simtest.WithLimit(600)(file)
	c.Apply(h, change.Change{Document: file})
	if doc := h.Core.Document(); limitAt(h) != 100 || len(doc.Notes.Sources.Programs()) != 1 {
		t.Errorf("a limit of %d/s and the sources %v, want the pin of 100/s and the program", limitAt(h), doc.Notes.Sources)
	}
	c.Settle()
	c.Apply(h, change.Change{Document: h.Core.Unpinned().Clone(), SetsPins: true})
	if got := limitAt(h); got != 600 {
		t.Errorf("without the pin the limit is %d/s, want the file's 600/s", got)
	}
}

func TestNewNotesAreAChangeButDoNotDisturbATrial(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	declaredBy := func(program string) change.Change {
		d := simtest.Edited(h)
		d.Notes.Sources = epoch.Sources{epoch.Program(program): d.Declarations()}
		return change.Change{Document: d}
	}
	inForce := c.Apply(h, declaredBy("shop")).Epoch
	c.Settle()
	c.Apply(h, trial(h, "n01", simtest.WithLimit(600)))
	if p, err := c.Try(h, declaredBy("blog")); !errors.Is(err, change.ErrNothingToChange) || p.Epoch != inForce {
		t.Errorf("during a trial: got %v under %v, want nothing to change under %v", err, p.Epoch, inForce)
	}
}

func TestOnlyAChangeWithAnAuthorEntersTheJournal(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	c.Apply(h, change.Change{Document: simtest.Edited(h, simtest.WithLimit(600), withSize(epoch.Size{})), Author: &epoch.Author{By: "subak apply"}})
	c.Settle()
	c.Edit(h, withLongerBurst)
	c.Settle()
	if j := c.Hosts[1].Core.Document().Journal; len(j) != 1 || j[0].By != "subak apply" {
		t.Errorf("the peer's journal is %+v", j)
	}
}

// Such a file's content never appears in the history of epochs.
func TestAFileThatResultedInAnotherContentIsRefusedOnceItIsOutdated(t *testing.T) {
	const fileHash = 77
	for name, x := range map[string]struct {
		edit edit
		file uint64
	}{
		"an overridden limit": {simtest.WithLimit(600), fileHash},
		"a postponed node":    {simtest.WithNodes("absent"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 2)
			h := c.Hosts[0]
			doc := simtest.Edited(h, x.edit)
			c.Apply(h, change.Change{Document: doc.Clone(), File: x.file})
			c.Settle()
			if _, err := c.Try(h, change.Change{Document: doc.Clone(), File: x.file}); !errors.Is(err, change.ErrNothingToChange) {
				t.Errorf("the same file: got %v", err)
			}
			c.Edit(h, withLongerBurst)
			c.Settle()
			if x.file != 0 {
				simtest.WithLimit(300)(doc) // the override has changed meanwhile
			}
			if _, err := c.Try(h, change.Change{Document: doc, File: x.file}); !errors.Is(err, change.ErrOlder) {
				t.Errorf("the outdated file: got %v", err)
			}
		})
	}
}

func TestAFileThatOnlyChangesSizesIsNotOutdatedAfterARevert(t *testing.T) {
	c := simtest.Started(t, 2)
	h, first := c.Hosts[0], simtest.Edited(c.Hosts[0])
	c.Edit(h, simtest.WithLimit(600))
	c.Settle()
	c.Apply(h, change.Change{Document: first, Revert: true})
	c.Settle()
	c.Edit(h, func(d *epoch.Document) { d.Sizes = epoch.Sizes{"b0": {Largest: 5000}} })
	if got := h.Budget("b0").LargestCost(); got != 5000 {
		t.Errorf("the largest cost is %d, want 5000", got)
	}
}

func TestARefusalNamesNoNodeIfThePendingChangeWaitsForNone(t *testing.T) {
	if err := (&change.UnderWayError{}); !isUnderWay(err, ledger.EpochID{}) {
		t.Errorf("got %q", err)
	}
}

// Rule "wait-set".
func TestAChangeThatReplacesAJoinMustBeAcknowledgedByTheNewNodeToo(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	c.Add("n02")
	c.Run(simtest.Term + time.Second)
	c.Edit(h, simtest.WithNodes("n02"))
	wantNames(t, "must acknowledge", c.Edit(h, simtest.WithoutNodes("n02"), withLongerBurst).MustAck, "n00", "n01", "n02")
}

// A merge would otherwise take a limit for changed although its change has long been active.
func TestTheNotesOnReplacedChangesEndWithTheNextActivation(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	c.Edit(h, simtest.WithLimit(600))
	c.Edit(h, simtest.WithLimit(300))
	if notes := h.Core.Document().Notes; len(notes.Amended) == 0 || len(notes.Values) == 0 {
		t.Errorf("while the changes are pending: got %+v", notes)
	}
	c.Settle()
	c.Edit(h, withLongerBurst)
	if notes := h.Core.Document().Notes; len(notes.Amended)+len(notes.Values) > 0 {
		t.Errorf("afterwards: got %+v", notes)
	}
}
