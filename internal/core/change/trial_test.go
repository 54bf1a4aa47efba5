package change_test

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func onTrialAt(h *engine.Host) func() bool {
	return func() bool { return h.Core.Progress(h.Reading()).Canary != "" }
}

func not(condition func() bool) func() bool { return func() bool { return !condition() } }

func TestOnlyTheCanaryAdoptsATrialAndAnyMemberEndsIt(t *testing.T) {
	for want, end := range map[int64]func(*engine.Host) error{600: promote, simtest.Limit: abandon} {
		for ender := range 3 {
			c := simtest.Started(t, 3)
			h, canary := c.Hosts[0], c.Hosts[1]
			if err := end(h); !errors.Is(err, change.ErrNoCanary) {
				t.Errorf("without a trial: got %v", err)
			}
			p := c.Apply(h, trial(h, "n01", simtest.WithLimit(600)))
			c.Run(time.Second)
			for _, x := range c.Hosts {
				if (limitAt(x) == 600) != (x == canary) || x.Core.EpochForJoiner().ID != p.Parent {
					t.Errorf("%s has a limit of %d/s, and gives a new node epoch %v", x.Name, limitAt(x), x.Core.EpochForJoiner().ID)
				}
			}
			if err := end(c.Hosts[ender]); err != nil {
				t.Fatal(err)
			}
			c.Settle()
			if limitAt(canary) != want || len(canary.Core.Dropped()) > 0 || canary.Core.Epoch().ID.Version != p.Epoch.Version+1 {
				t.Errorf("ended at node %d: a limit of %d/s, want %d/s from one epoch\n%s", ender, limitAt(canary), want, c)
			}
		}
	}
}

func TestDuringATrialAChangeIsRefusedUnlessItReplacesTheTrial(t *testing.T) {
	c := simtest.Started(t, 3)
	h, before := c.Hosts[0], simtest.Edited(c.Hosts[0])
	tried := simtest.Edited(h, simtest.WithLimit(600))
	p := c.Apply(h, change.Change{Document: tried.Clone(), Canary: "n01"})
	c.Run(time.Second)
	for _, x := range c.Hosts {
		if _, err := c.Try(x, trial(h, "", withLongerBurst)); !isUnderWay(err, p.Epoch, "the end of the trial at n01") {
			t.Errorf("another change at %s: got %v", x.Name, err)
		}
		if again, err := c.Try(x, change.Change{Document: tried.Clone()}); !errors.Is(err, change.ErrNothingToChange) || again.Epoch != p.Epoch {
			t.Errorf("the tried change at %s: got %v under %v", x.Name, err, again.Epoch)
		}
	}
	if got := c.Apply(h, change.Change{Document: before, Replace: true}); got.Replaces != p.Epoch {
		t.Errorf("the former file replaces %v, want the trial %v", got.Replaces, p.Epoch)
	}
	c.Settle()
}

func TestATrialEndsTwoTermsAfterAllMembersDenyEvaluatingIt(t *testing.T) {
	c := simtest.Started(t, 3)
	author, bystander := c.Hosts[0], c.Hosts[2]
	c.Apply(author, trial(author, "n01", simtest.WithLimit(600)))
	c.Run(simtest.Tick)
	c.Throughout(3*simtest.Term, "the evaluator runs", onTrialAt(author))
	author.Kill()
	c.Throughout(4*simtest.Term, "the evaluator may only be unreachable", onTrialAt(bystander))
	author.Start(false)
	if took := c.Within(4*simtest.Term, "the trial is abandoned", not(onTrialAt(bystander))); took < 2*simtest.Term-simtest.Tick {
		t.Errorf("the trial is abandoned after %v, want two terms", took)
	}
	c.Settle()
	if got := limitAt(c.Hosts[1]); got != simtest.Limit {
		t.Errorf("the canary has a limit of %d/s, want the former one", got)
	}
}

func TestATrialIsNotAbandonedWhileAMemberThatDeniedEvaluatingItIsUnreachableOrSilentOnIt(t *testing.T) {
	for name, disturb := range map[string]func(c *simtest.Cluster){
		"unreachable": func(c *simtest.Cluster) {
			c.Run(2 * time.Second)
			c.Hosts[2].Kill()
		},
		"without the epoch": func(c *simtest.Cluster) { withholdEpochs(c.Hosts[2]) },
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 3)
			author := c.Hosts[0]
			c.Apply(author, trial(author, "n01", simtest.WithLimit(600)))
			disturb(c)
			c.Run(simtest.Tick)
			author.Kill()
			author.Start(false)
			c.Throughout(4*simtest.Term, "the trial goes on", onTrialAt(c.Hosts[1]))
		})
	}
}

func TestATrialEndsSoonAfterItsMaximumInAnyCase(t *testing.T) {
	c := simtest.Started(t, 2)
	h := c.Hosts[0]
	c.Skip(time.Hour) // the deadline counts from the start of the trial
	c.Apply(h, trial(h, "n01", simtest.WithLimit(600)))
	c.Run(time.Second)
	c.Skip(change.TrialMax)
	if !onTrialAt(h)() {
		t.Error("the trial has ended within its maximum")
	}
	c.Skip(5 * time.Minute)
	if onTrialAt(h)() || limitAt(c.Hosts[1]) != simtest.Limit {
		t.Errorf("the trial goes on\n%s", c)
	}
}

// Such a trial is in force at once. It would keep other nodes from joining.
func TestATrialAtTheOnlyMemberIsPromoted(t *testing.T) {
	c := simtest.Started(t, 1)
	h := c.Hosts[0]
	c.Apply(h, trial(h, "n00", simtest.WithLimit(600)))
	c.Run(time.Second)
	if got := adopted(h); got.Canary != "" || limitAt(h) != 600 {
		t.Errorf("a limit of %d/s with the canary %q", limitAt(h), got.Canary)
	}
}

// The end of the trial would descend from an older epoch, whose roster may no longer have a majority.
func TestAMemberThatHasNotActivatedTheParentLeavesATrialToItsEvaluator(t *testing.T) {
	c := simtest.Started(t, 3)
	author, behind := c.Hosts[0], c.Hosts[2]
	c.Net.Cut = func(from, to int) bool { return from == 1 && to == 2 }
	c.Edit(author, simtest.WithLimit(900))
	c.Within(simtest.Term, "the author activates the change", author.Ledger.MayEdit)
	c.Apply(author, trial(author, "n01", simtest.WithLimit(600)))
	c.Run(time.Second)
	if err := abandon(behind); !errors.Is(err, change.ErrNotReady) {
		t.Errorf("while the evaluator runs: got %v, want %v", err, change.ErrNotReady)
	}
	c.Crash(author)
	if err := abandon(behind); err != nil || limitAt(behind) != 900 {
		t.Errorf("without the evaluator: got %v and a limit of %d/s, want 900/s", err, limitAt(behind))
	}
}

func TestARestartedCanaryEndsItsTrialOnlyIfItHasSavedTheFormerConfiguration(t *testing.T) {
	for saved, want := range map[bool]error{true: nil, false: change.ErrNotReady} {
		c := simtest.Started(t, 3)
		c.Edit(c.Hosts[0], withLongerBurst)
		c.Settle()
		canary := c.Hosts[1]
		c.Apply(c.Hosts[0], trial(canary, "n01", simtest.WithLimit(600)))
		c.Run(time.Second)
		canary.Kill()
		if !saved { // as by an older release
			canary.Disk.ActiveBody = nil
			withholdEpochs(canary)
		}
		c.Configure = quickRestart
		canary.Start(false)
		c.Run(simtest.Term + time.Second)
		if err := abandon(canary); !errors.Is(err, want) {
			t.Errorf("saved %v: got %v, want %v", saved, err, want)
		}
	}
}

// Only a promotion takes over what a trial has replaced.
func TestAbandoningATrialKeepsTheLowerLimitOfAPendingChange(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Crash(c.Hosts[2])
	c.Edit(h, simtest.WithLimit(300))
	c.Run(time.Second)
	replacing := trial(h, "n01", func(d *epoch.Document) { d.Budgets[0].Shadow = true })
	replacing.Replace = true
	c.Apply(h, replacing)
	c.Run(time.Second)
	if err := abandon(h); err != nil {
		t.Fatal(err)
	}
	c.Run(time.Second)
	for _, x := range c.Running() {
		if shadow := x.Core.Document().Budgets[0].Shadow; limitAt(x) != 300 || shadow {
			t.Errorf("%s has a limit of %d/s with shadow %v, want 300/s without", x.Name, limitAt(x), shadow)
		}
	}
}
