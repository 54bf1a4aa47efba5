package change_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/sim/simtest"
)

// The tests in this file cover rule "finish-or-postpone".

func TestAPlanSaysWhichNodesAPostponedChangeWaitsFor(t *testing.T) {
	c := simtest.Started(t, 5)
	h := c.Hosts[0]
	c.Add("guest")
	c.Crash(c.Hosts[3], c.Hosts[4])
	both := forget("n03", "n04")
	withAbsent := forget("n03", "n04")
	withAbsent.Document = simtest.Edited(h, simtest.WithNodes("absent"))
	onTrial := forget("n03", "n04")
	onTrial.Canary = "n01"
	for name, x := range map[string]struct {
		change                 change.Change
		postponed              bool
		members, joining, dead []string
	}{
		"a limit":                   {change: trial(h, "", simtest.WithLimit(600))},
		"automatic membership":      {change: trial(h, "", simtest.WithAuto(0))},
		"a weight":                  {trial(h, "", simtest.WithWeight(0, 2)), true, []string{"n03", "n04"}, nil, nil},
		"a running node":            {trial(h, "", simtest.WithNodes("guest")), true, []string{"n03", "n04"}, nil, nil},
		"a node that does not run":  {trial(h, "", simtest.WithNodes("absent")), true, []string{"n03", "n04"}, []string{"absent"}, nil},
		"one of two dead nodes":     {forget("n04"), true, []string{"n03"}, nil, nil},
		"both dead nodes":           {change: both, dead: []string{"n03", "n04"}},
		"both, and a missing node":  {withAbsent, true, nil, []string{"absent"}, []string{"n03", "n04"}},
		"both, in a canary's trial": {onTrial, true, nil, nil, nil},
	} {
		x.change.DryRun = true
		p := c.Apply(h, x.change)
		if got := len(p.Postponed.Differences) > 0; got != x.postponed || got != p.Postponed.MayForget {
			t.Errorf("%s: got %+v", name, p.Postponed)
		}
		wantNames(t, name+": awaited members", p.Postponed.Members, x.members...)
		wantNames(t, name+": awaited new nodes", p.Postponed.Joining, x.joining...)
		wantNames(t, name+": declared dead", p.Forgotten, x.dead...)
	}
}

func TestHalfOfTheMembersCannotBeForgottenNowOrLater(t *testing.T) {
	c := simtest.Started(t, 6)
	h := c.Hosts[0]
	c.Crash(c.Hosts[2:]...)
	if _, err := c.Try(h, forget("n03", "n04", "n05")); !errors.Is(err, ledger.ErrTooManyForced) {
		t.Errorf("got %v, want the declaration refused for its size", err)
	}
	if p := c.Edit(h, simtest.WithWeight(0, 2)); p.Postponed.MayForget {
		t.Errorf("the plan suggests a forget: %+v", p.Postponed)
	}
}

func TestAPostponedChangeBeginsWhenItsLastMemberReturns(t *testing.T) {
	c := simtest.Started(t, 5)
	h := c.Hosts[0]
	c.Crash(c.Hosts[3], c.Hosts[4])
	p := c.Apply(h, forget("n04"))
	c.Run(simtest.Tick)
	if got := c.Hosts[1].Core.Progress(c.Hosts[1].Reading()).Postponed; !reflect.DeepEqual(got, p.Postponed) {
		t.Errorf("a peer reports %+v, want %+v", got, p.Postponed)
	}
	c.Edit(c.Hosts[1], simtest.WithLimit(600)) // it keeps the declaration
	c.Run(simtest.Tick)
	staysUnchanged(c, time.Second)
	c.Hosts[3].Start(false)
	c.Within(3*simtest.Term, "the dead node is removed", membersAre(h, "n00", "n01", "n02", "n03"))
	if doc := h.Core.Document(); limitAt(h) != 600 || len(doc.Notes.Retired) > 0 || len(h.Core.Dropped()) > 0 {
		t.Errorf("a limit of %d/s with the notes %+v", limitAt(h), doc.Notes)
	}
}

func TestAPostponedDeclarationEndsWhenItsNodeReturnsOrIsListedAgain(t *testing.T) {
	for name, end := range map[string]func(*simtest.Cluster){
		"the same process": func(c *simtest.Cluster) { c.Isolate(c.Hosts[3]) },
		"a later process that has stopped too": func(c *simtest.Cluster) {
			c.Hosts[4].Kill()
			c.Hosts[4].Start(false)
			c.Isolate(c.Hosts[3])
			c.Run(time.Second)
			c.Crash(c.Hosts[4])
		},
		"listed again": func(c *simtest.Cluster) {
			c.Apply(c.Hosts[0], change.Change{Document: simtest.Edited(c.Hosts[0], simtest.WithNodes("n04"), simtest.WithWeight(0, 2)), Adds: []string{"n04"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 5)
			h := c.Hosts[0]
			c.Isolate(c.Hosts[3], c.Hosts[4])
			c.Run(simtest.Term + simtest.Tick)
			c.Apply(h, forget("n04"))
			end(c)
			c.Run(time.Second)
			c.Edit(h, withLongerBurst)
			if dead := adopted(h).Dead(); len(dead) > 0 {
				t.Errorf("the next change declares %v dead", dead)
			}
		})
	}
}

func TestANewNodeIsAddedOnlyOnceTheMembersHaveConfirmedIt(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Net.Cut = func(from, to int) bool { return max(from, to) == 3 && min(from, to) > 0 } // it reaches only one member
	c.Add("n03")
	c.Run(time.Second)
	wantNames(t, "awaited", c.Edit(h, simtest.WithNodes("n03")).Postponed.Joining, "n03")
	c.Run(simtest.Tick)
	staysUnchanged(c, time.Second)
	c.Heal()
	c.Within(3*simtest.Term, "the node is added", membersAre(h, "n00", "n01", "n02", "n03"))
}

func TestAMemberWithoutItsStateDelaysNoChangeOfWeights(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Net.Cut = func(from, to int) bool { return from+to == 3 }
	restartEmpty(t, c.Hosts[2], h)
	c.Run(time.Second)
	if p := c.Edit(h, simtest.WithWeight(0, 2)); len(p.Postponed.Differences) > 0 {
		t.Errorf("the change is postponed: %+v", p.Postponed)
	}
}

func TestOnlyAMinorityOfUnlistedNodesIsRetiredAfterAHandover(t *testing.T) {
	c := simtest.Started(t, 4, simtest.WithTakeover(0))
	h := c.Hosts[0]
	c.Run(simtest.Term)
	for _, gone := range c.Hosts[2:] {
		c.Leave(gone)
		c.Run(time.Second)
	}
	p := c.Apply(h, change.Change{Document: simtest.Edited(h, simtest.WithoutNodes("n02", "n03")), DryRun: true})
	wantNames(t, "half are removed: awaited", p.Postponed.Members, "n02", "n03")
	p = c.Apply(h, change.Change{Document: simtest.Edited(h, simtest.WithoutNodes("n03")), DryRun: true})
	wantNames(t, "one stays listed: awaited", p.Postponed.Members, "n02")
}

func TestAReturningNodeDoesNotWaitForTheMembersOfTheEpochThatItLastKnew(t *testing.T) {
	c := simtest.Started(t, 5)
	h, returning := c.Hosts[0], c.Hosts[3]
	withholdEpochs(c.Hosts[4])
	c.Edit(h, withLongerBurst) // it stays pending at the returning node
	c.Run(simtest.Tick)
	c.Crash(returning, c.Hosts[4])
	c.Apply(h, forget("n03", "n04"))
	c.Settle()
	c.Edit(h, withLongerBurst)
	c.Settle()
	returning.Start(false)
	c.Run(simtest.Term + time.Second)
	c.Edit(h, simtest.WithNodes("n03"))
	if dead := adopted(h).Forced(); len(dead) != 0 {
		t.Errorf("the change declares %v dead", dead)
	}
	c.Within(3*simtest.Term, "the node is added", membersAre(returning, "n00", "n01", "n02", "n03"))
}

func TestAChangeOfNodesIsPostponedIfAMemberFailsDuringItsTrial(t *testing.T) {
	for _, promoter := range []int{0, 1} {
		c := simtest.Started(t, 3)
		c.Apply(c.Hosts[0], trial(c.Hosts[0], "n01", simtest.WithWeight(0, 2)))
		c.Crash(c.Hosts[2])
		h := c.Hosts[promoter]
		if err := promote(h); err != nil {
			t.Fatal(err)
		}
		if now, wanted := h.Core.Document().Nodes[0].Weight, h.Core.Wanted().Nodes[0].Weight; now != 1 || wanted != 2 {
			t.Errorf("%s promotes a weight of %d and postpones %d, want 1 and 2", h.Name, now, wanted)
		}
	}
}

func TestAPostponedChangeWaitsForTheEndOfATrialAndSurvivesIt(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Edit(h, simtest.WithNodes("n03"))
	c.Settle()
	p := c.Apply(h, trial(h, "n01", simtest.WithLimit(600)))
	c.Add("n03")
	c.Throughout(simtest.Term+time.Second, "the trial goes on", func() bool { return h.Core.Progress(h.Reading()).Trial == p.Epoch })
	if err := abandon(h); err != nil {
		t.Fatal(err)
	}
	c.Within(3*simtest.Term, "the node is added", membersAre(h, "n00", "n01", "n02", "n03"))
}

// awaitingFormerMember returns a cluster to which the forgotten n04 has returned with a higher epoch of its own. It still
// waits for n03, a member of that epoch.
func awaitingFormerMember(t *testing.T) *simtest.Cluster {
	c := simtest.Started(t, 5)
	h, former, returning := c.Hosts[0], c.Hosts[3], c.Hosts[4]
	c.Crash(former)
	c.Isolate(returning)
	for limit := range int64(3) {
		c.Edit(returning, simtest.WithLimit(500+limit))
	}
	c.Crash(returning)
	c.Heal()
	c.Apply(h, forget("n03", "n04"))
	c.Settle()
	c.Edit(h, withLongerBurst)
	c.Settle()
	c.Crash(c.Hosts[2])
	c.Edit(h, withOtherBudget)
	c.Edit(h, withOtherBudget)
	c.Hosts[2].Start(false)
	returning.Start(false)
	c.Run(3 * simtest.Term)
	return c
}

func TestAFormerMemberIsNotedAsRetiredAlsoWhileAMemberIsUnconfirmed(t *testing.T) {
	c := awaitingFormerMember(t)
	h := c.Hosts[0]
	c.Net.Cut = func(from, to int) bool { return min(from, to) == 1 && max(from, to) == 2 } // so that n01 cannot confirm n02
	restartEmpty(t, c.Hosts[2], h)
	c.Run(simtest.Term)
	c.Edit(h, simtest.WithNodes("n04"))
	wantNames(t, "retired", h.Core.Document().Notes.Retired, "n03")
}

func TestOnlyAChangeWithoutACanaryDeclaresAFormerMemberDead(t *testing.T) {
	for _, canary := range []string{"", "n01"} {
		c := awaitingFormerMember(t)
		h := c.Hosts[0]
		p := c.Apply(h, trial(h, canary, simtest.WithNodes("n04")))
		if r := h.Core.Record(p.Epoch); (r.Forced()["n03"] != 0) != (canary == "") {
			t.Errorf("with the canary %q, the epoch declares %v dead", canary, r.Forced())
		}
	}
}
