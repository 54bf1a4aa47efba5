package change_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func wantDropped(t *testing.T, h *engine.Host, part string) {
	t.Helper()
	if got := strings.Join(h.Core.Dropped(), "; "); !strings.Contains(got, part) || part == "" && got != "" {
		t.Errorf("%s reports the dropped changes %q, want %q", h.Name, got, part)
	}
}

// Rules "lower-stays" and "later-value-stays". The side with more changes has the higher epoch.
func TestTheChangesOfBothSidesOfAPartitionAreMerged(t *testing.T) {
	limits := func(units ...int64) (edits []edit) {
		for _, u := range units {
			edits = append(edits, simtest.WithLimit(u))
		}
		return edits
	}
	for name, x := range map[string]struct {
		loser, winner []edit
		want          int64
		dropped       string
	}{
		"the loser's limit is lower":  {limits(300), limits(900, 600), 300, "600/s"},
		"the winner's limit is lower": {limits(600), limits(900, 300), 300, "600/s"},
		"other settings":              {limits(300), []edit{withOtherBudget, withOtherBudget}, 300, ""},
		"the same result":             {limits(300), limits(900, 300), 300, ""},
		"the winner has lifted it":    {limits(300), limits(300, 900), 900, ""},
		"the loser has lifted it":     {limits(300, 900), append(limits(300), withOtherBudget, withOtherBudget), 900, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 2)
			loser, winner := c.Hosts[0], c.Hosts[1]
			c.Isolate(loser)
			for _, e := range x.loser {
				c.Edit(loser, e)
			}
			for _, e := range x.winner {
				c.Edit(winner, e)
			}
			c.Heal()
			c.Settle()
			staysUnchanged(c, time.Second)
			if got := limitAt(winner); got != x.want {
				t.Errorf("the limit is %d/s, want %d/s", got, x.want)
			}
			wantDropped(t, winner, x.dropped)
		})
	}
}

func TestALostChangeThatTheWinnerContainsCostsNoFurtherEpoch(t *testing.T) {
	c := simtest.Started(t, 2)
	c.Isolate(c.Hosts[0])
	c.Edit(c.Hosts[0], withLongerBurst)
	c.Edit(c.Hosts[1], simtest.WithLimit(600))
	p := c.Edit(c.Hosts[1], withLongerBurst)
	c.Heal()
	c.Settle()
	if got := c.Hosts[0].Core.Active(); got != p.Epoch {
		t.Errorf("epoch %v is active, want %v", got, p.Epoch)
	}
}

func TestTheAlarmForDroppedChangesLastsUntilTheyAreAccepted(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	c.Isolate(h)
	c.Edit(h, simtest.WithLimit(300))
	c.Edit(c.Hosts[1], simtest.WithLimit(600))
	c.Heal()
	c.Settle()
	if _, err := c.Try(h, change.Change{Document: simtest.Edited(h)}); !errors.Is(err, change.ErrNothingToChange) {
		t.Errorf("a reload of the same file: got %v", err)
	}
	accepting := change.Change{Document: simtest.Edited(h, withLongerBurst), AcceptDropped: true, DryRun: true}
	if p := c.Apply(h, accepting); len(p.Differences) != 1 {
		t.Errorf("the plan has the differences %v, want only the burst", p.Differences)
	}
	c.Edit(h, withLongerBurst)
	c.Settle()
	wantDropped(t, h, "600/s")
	if p := c.Apply(h, change.Change{AcceptDropped: true}); len(p.Differences) != 1 {
		t.Errorf("the plan has the differences %v, want only the acceptance", p.Differences)
	}
	c.Settle()
	wantDropped(t, c.Hosts[1], "")
}

func TestALostChangeIsMergedOnlyAfterTheTrialThatHasWon(t *testing.T) {
	c := simtest.Started(t, 3)
	loser, author := c.Hosts[0], c.Hosts[1]
	c.Isolate(loser)
	c.Edit(loser, simtest.WithLimit(300))
	c.Apply(author, trial(author, "n00", withLongerBurst))
	again := trial(author, "n00", withLongerBurst, withLongerBurst)
	again.Replace = true
	p := c.Apply(author, again)
	deliver(t, loser, author.Core.Record(p.Epoch).Epoch)
	c.Heal()
	c.Throughout(time.Second, "the trial goes on", onTrialAt(loser))
	wantDropped(t, loser, "300/s")
	if err := promote(author); err != nil {
		t.Fatal(err)
	}
	c.Within(simtest.Term, "the lower limit returns", func() bool { return limitAt(author) == 300 })
}

func TestALostForgetIsNotDropped(t *testing.T) {
	c := simtest.Started(t, 5)
	loser := c.Hosts[0]
	c.Isolate(c.Hosts[3])
	c.Crash(c.Hosts[4])
	c.Apply(loser, forget("n04")) // which waits for n03
	c.Run(time.Second)
	for _, limit := range []int64{900, 800, 700} {
		c.Edit(c.Hosts[3], simtest.WithLimit(limit))
	}
	c.Heal()
	c.Within(4*simtest.Term, "the dead node is removed", membersAre(loser, "n00", "n01", "n02", "n03"))
	if got := limitAt(loser); got != 700 {
		t.Errorf("the limit is %d/s, want the other side's 700/s", got)
	}
}

// Rule "active-stays".
func TestTheChangesOfAForgottenNodeAreOnlyReported(t *testing.T) {
	for name, x := range map[string]struct {
		nodes   int
		changes int64
	}{
		"its epoch is higher":      {3, 4},
		"its epoch is lower":       {3, 1},
		"the removal is postponed": {5, 4},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, x.nodes)
			h, gone := c.Hosts[0], c.Hosts[x.nodes-1]
			c.Isolate(gone)
			for i := range x.changes {
				c.Edit(gone, simtest.WithLimit(300+x.changes-i))
			}
			c.Crash(c.Hosts[x.nodes/2+1:]...)
			c.Apply(h, forget(gone.Name))
			c.Run(simtest.Term + time.Second)
			c.Edit(h, withLongerBurst)
			c.Run(time.Second)
			c.Heal()
			gone.Start(false)
			c.Throughout(2*simtest.Term, "the members keep their limit", func() bool { return limitAt(h) == simtest.Limit && limitAt(c.Hosts[1]) == simtest.Limit })
			if limitAt(gone) != simtest.Limit || len(gone.Core.Wanted().Nodes) != x.nodes-1 {
				t.Errorf("the node has not adopted the members' configuration\n%s", c)
			}
			wantDropped(t, gone, "301/s")
		})
	}
}

func TestDuringATrialNoNodeCreatesAnEpochToOverruleOneWithAnOutdatedParent(t *testing.T) {
	for _, knowsActive := range []bool{false, true} {
		c := simtest.Started(t, 2, simtest.WithAuto(removeAfter))
		h, first := c.Hosts[0], adopted(c.Hosts[0])
		c.Edit(h, withLongerBurst)
		c.Settle()
		e := epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(1)), Above: 9}
		if knowsActive {
			e.Replaces = []*epoch.Record{adopted(h)}
		}
		replacing := childOf(t, first, e).Epoch
		p := c.Apply(h, trial(h, "n01", simtest.WithLimit(600)))
		c.Run(simtest.Tick)
		for _, x := range c.Hosts {
			// An epoch that knows the active one is valid, and is adopted unchanged.
			deliver(t, x, replacing)
			if got := x.Core.Progress(x.Reading()); (got.Trial == p.Epoch) == knowsActive || (got.Epoch == replacing.ID) != knowsActive {
				t.Errorf("it knows the active one: %v; %s reports %+v", knowsActive, x.Name, got)
			}
		}
	}
}

func TestANodeThatMissedEpochsHasLostNoChange(t *testing.T) {
	for _, hasState := range []bool{true, false} {
		c := simtest.Started(t, 2)
		h := c.Hosts[0]
		c.Edit(h, simtest.WithLimit(300))
		c.Settle()
		c.Isolate(h)
		if !hasState {
			restartEmpty(t, h, c.Hosts[1])
		}
		// After this many epochs, the history no longer shows the node's own.
		r := adopted(h)
		for i := range int64(epoch.HistoryMax + 2) {
			r = childOf(t, r, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(600+i))})
		}
		deliver(t, h, childOf(t, r, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(900))}).Epoch)
		if got := limitAt(h); got != 900 {
			t.Errorf("with state %v: the limit is %d/s, want the newest", hasState, got)
		}
		wantDropped(t, h, "")
	}
}

// Rule "newest-parent". The epoch comes from a member that has adopted the active epoch, but has missed its activation.
func TestWithAutomaticMembershipAnEpochWithAnOutdatedParentIsMovedOntoTheActiveOne(t *testing.T) {
	for name, x := range map[string]struct {
		auto, pending bool
		canary        string
		moved         bool
	}{
		"automatic membership":    {auto: true, moved: true},
		"beside a pending change": {auto: true, pending: true, moved: true},
		"a trial":                 {auto: true, canary: "n00"},
		"a list of nodes":         {},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 3, func(d *epoch.Document) {
				if x.auto {
					simtest.WithAuto(removeAfter)(d)
				}
			})
			h := c.Hosts[0]
			first := adopted(h)
			c.Edit(h, simtest.WithLimit(900))
			c.Settle()
			active := adopted(h)
			outdated := childOf(t, first, epoch.Edit{Document: simtest.Edited(h, withOtherBudget), Above: 9, Replaces: []*epoch.Record{active}, Canary: x.canary})
			want := int64(900)
			if x.pending {
				want = 300
				c.Edit(h, simtest.WithLimit(want))
			}
			deliver(t, h, outdated.Epoch)
			got := h.Core.Epoch()
			if moved := got.Parent == active.Epoch.ID; moved != x.moved || moved == (got.ID == outdated.Epoch.ID) {
				t.Errorf("the node has adopted %v, a child of %v", got.ID, got.Parent)
			}
			if budgets := len(h.Core.Budgets()); budgets != 2 || limitAt(h) != want {
				t.Errorf("%d budgets and a limit of %d/s, want 2 and %d/s", budgets, limitAt(h), want)
			}
		})
	}
}

func TestWithAutomaticMembershipANodeThatHasMissedAnActivationCreatesNoEpoch(t *testing.T) {
	for auto, want := range map[*epoch.Auto]error{nil: nil, {MaxNodes: 9, JoinsPerSecond: 1}: change.ErrNotReady} {
		c := simtest.Started(t, 3, func(d *epoch.Document) { d.Auto = auto })
		h := c.Hosts[0]
		missed := childOf(t, adopted(h), epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(900))})
		deliver(t, h, childOf(t, missed, epoch.Edit{Document: simtest.Edited(h, simtest.WithLimit(600))}).Epoch)
		if _, err := c.Try(h, change.Change{Document: simtest.Edited(h, withLongerBurst), Replace: true}); !errors.Is(err, want) {
			t.Errorf("with %+v: got %v, want %v", auto, err, want)
		}
	}
}

// While a member is down, no change is activated, so each one replaces the last. A node that misses more of them than
// a history has room for takes its own epoch for a lost change.
func TestTheMergeOfALongHistoryEnds(t *testing.T) {
	for _, before := range []int{1, epoch.HistoryMax} {
		for _, missed := range []int{1, epoch.HistoryMax / 2, epoch.HistoryMax + 2} {
			t.Run(fmt.Sprint(before, " changes, and ", missed, " that are missed"), func(t *testing.T) {
				c := simtest.Started(t, 3)
				author, behind := c.Hosts[0], c.Hosts[1]
				c.Crash(c.Hosts[2])
				limit := int64(900)
				lower := func(times int) {
					for range times {
						limit--
						c.Apply(author, change.Change{Document: simtest.Edited(author, pinnedAt(t, limit)), SetsPins: true, Replace: true})
					}
					c.Run(time.Second)
				}
				lower(before)
				c.Isolate(behind)
				lower(missed)
				epochs := len(c.Epochs)
				c.Heal()
				c.Throughout(5*time.Second, "one epoch merges the two", func() bool { return len(c.Epochs) <= epochs+1 })
				if got := limitAt(behind); got != limit || adopted(behind).Epoch.ID != adopted(author).Epoch.ID {
					t.Errorf("the limit is %d/s, want %d/s: %v", got, limit, c)
				}
			})
		}
	}
}

func pinnedAt(t *testing.T, units int64) edit {
	return func(d *epoch.Document) {
		value := d.LimitValues()[0]
		value.Rate = allocator.Rate(units) * allocator.Unit
		pinned, err := d.WithPins(d.PinSet().Pinning(value, epoch.CommandTime{Millis: 1e9 - units}))
		if err != nil {
			t.Fatal(err)
		}
		*d = *pinned
	}
}
