package change_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func progressOf(h *engine.Host, node string) change.NodeProgress {
	nodes := h.Core.Progress(h.Reading()).Nodes
	return nodes[slices.IndexFunc(nodes, func(n change.NodeProgress) bool { return n.Node == node })]
}

// wantProgress checks the lines of a host's report. Each has a node's name, the stages that it has reached, and the
// beginning of the reason why the change is not in force there.
func wantProgress(t *testing.T, h *engine.Host, want ...string) {
	t.Helper()
	var got []string
	for _, n := range h.Core.Progress(h.Reading()).Nodes {
		line := n.Node
		for i, reached := range []bool{n.Adopted, n.Deferred, n.Acked, n.InForce, n.Forced} {
			if reached {
				line += " " + []string{"adopted", "deferred", "acked", "in-force", "forced"}[i]
			}
		}
		got = append(got, line+": "+n.Why+".")
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("%s reports\n\t%s\nwant\n\t%s", h.Name, strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

func wantInForce(t *testing.T, h *engine.Host, here, everywhere bool) {
	t.Helper()
	if p := h.Core.Progress(h.Reading()); p.InForce != here || p.Everywhere != everywhere {
		t.Errorf("%s: in force %v and everywhere %v, want %v and %v", h.Name, p.InForce, p.Everywhere, here, everywhere)
	}
}

const done = " adopted acked in-force: ."

func TestProgressFollowsAChangeOfMembersUntilItIsInForceEverywhere(t *testing.T) {
	c := simtest.Started(t, 4)
	h, late := c.Hosts[0], c.Hosts[2]
	withholdEpochs(late)
	c.Edit(h, simtest.WithoutNodes("n03"))
	c.Run(time.Second)
	const short = " adopted acked: has acknowledged it, but does not offer its entire base yet."
	for _, reporter := range []*engine.Host{h, c.Hosts[1]} {
		wantProgress(t, reporter, "n00"+short, "n01"+short, "n02: has not adopted it.", "n03"+done)
		wantInForce(t, reporter, false, false)
	}
	wantProgress(t, c.Hosts[3], "n00"+short, "n01"+short, "n02: has not adopted it.", "n03 adopted acked")
	late.Intercept = nil
	c.Settle()
	wantProgress(t, h, "n00"+done, "n01"+done, "n02"+done)
	wantInForce(t, h, true, true)
}

// A new limit needs no activation, so it is in force at each node that has adopted it.
func TestANewLimitIsInForceAtTheReachableNodes(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Crash(c.Hosts[2])
	c.Edit(h, simtest.WithLimit(2400))
	c.Run(time.Second)
	wantProgress(t, h, "n00"+done, "n01"+done, "n02: has not adopted it; silent for ")
	wantInForce(t, h, false, false)
}

func TestProgressNamesANodeThatRecallsItsLoans(t *testing.T) {
	c := simtest.Started(t, 3)
	h, borrower := c.Hosts[0], c.Hosts[2]
	borrower.Load[0][0] = 10 * simtest.Limit * 1000
	c.Run(2 * time.Second)
	c.Isolate(borrower)
	c.Edit(h, simtest.WithLimit(60))
	c.Run(2 * simtest.Tick)
	const recalls = " adopted: is recalling loans that exceed its new base, or is starting."
	wantProgress(t, h, "n00"+recalls, "n01"+recalls, "n02: has not adopted it.")
}

func TestProgressCountsDownTheLoansOfAForgottenNode(t *testing.T) {
	c := simtest.Started(t, 5)
	h, late := c.Hosts[0], c.Hosts[3]
	c.Crash(c.Hosts[4])
	withholdEpochs(late)
	pending := c.Apply(h, forget("n04")).Epoch
	c.Run(time.Second)
	other := trial(h, "n01", withLongerBurst)
	if n := progressOf(h, "n04"); !n.Forced || !strings.HasPrefix(n.Why, "declared dead; its loans expire in 2.") {
		t.Errorf("after a second: %+v", n)
	}
	if _, err := c.Try(h, other); !isUnderWay(err, pending, "n03", "n04") {
		t.Errorf("after a second: got %v, want it to wait for n03 and n04", err)
	}
	c.Run(simtest.Term)
	if n := progressOf(h, "n04"); n.Why != "declared dead" {
		t.Errorf("after a term: %+v", n)
	}
	if _, err := c.Try(h, other); !isUnderWay(err, pending, "n03") {
		t.Errorf("after a term: got %v, want it to wait only for n03", err)
	}
}

func TestProgressDescribesTheEpochOnTrial(t *testing.T) {
	c := simtest.Started(t, 3)
	h, canary := c.Hosts[0], c.Hosts[1]
	withholdEpochs(canary)
	p := c.Apply(h, trial(h, "n01", simtest.WithLimit(600)))
	c.Run(simtest.Tick)
	const waits = ": waits for the end of the trial."
	wantProgress(t, h, "n00"+waits, "n01: has not adopted it.", "n02"+waits)
	canary.Intercept = nil
	c.Run(2 * time.Second)
	wantProgress(t, h, "n00"+waits, "n01"+done, "n02"+waits)
	wantProgress(t, canary, "n00"+waits, "n01 adopted acked: ", "n02"+waits)
	wantInForce(t, h, true, false)
	if got := c.Hosts[2].Core.Progress(h.Reading()); got.Trial != p.Epoch || got.Canary != "n01" || got.Epoch != p.Parent {
		t.Errorf("a bystander reports %+v", got)
	}
}

func TestProgressExplainsAcknowledgementsThatWaitForAllAdoptions(t *testing.T) {
	const deferred = " adopted deferred: waits until all nodes have adopted it"
	for name, turnOn := range map[string]edit{"takeover": simtest.WithTakeover(500_000), "automatic membership": simtest.WithAuto(removeAfter)} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, 3)
			h, late := c.Hosts[0], c.Hosts[2]
			withholdEpochs(late)
			c.Edit(h, turnOn)
			c.Run(time.Second)
			wantProgress(t, h, "n00"+deferred, "n01"+deferred, "n02: has not adopted it.")
			late.Intercept = nil
			c.Settle()

			// With the feature on, a node that has not acknowledged has another reason.
			withholdEpochs(late)
			c.Edit(h, withLongerBurst)
			c.Run(simtest.Tick)
			c.Hosts[1].Kill()
			c.Hosts[1].Start(false)
			if n := progressOf(c.Hosts[1], "n01"); n.Acked || n.Deferred {
				t.Errorf("a starting node reports %+v", n)
			}
		})
	}
}

func TestProgressExplainsWhyARestartedNodeHasNoBase(t *testing.T) {
	c := simtest.Started(t, 3)
	h, restarted := c.Hosts[0], c.Hosts[2]
	c.Isolate(restarted)
	restarted.Kill()
	restarted.Start(false)
	c.Run(simtest.Term + time.Second)
	wantInForce(t, restarted, false, false)
	if n := progressOf(restarted, "n02"); n.InForce || n.Why != "is starting" {
		t.Errorf("with its state: %+v", n)
	}

	c.Net.Cut = func(from, to int) bool { return from+to == 3 }
	restartEmpty(t, restarted, h)
	c.Run(simtest.Term + 2*time.Second)
	for _, reporter := range []*engine.Host{h, restarted} {
		if n := progressOf(reporter, "n02"); n.InForce || !strings.HasPrefix(n.Why, "started without saved state") {
			t.Errorf("without its state, %s reports %+v", reporter.Name, n)
		}
	}
}

func TestOnlyAnEpochThatIsNoAncestorOfTheNewestIsSuperseded(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	check := func(what string, p change.Plan, superseded, undone, differs bool) {
		t.Helper()
		got, ok := h.Core.SupersededBy(p.Epoch)
		if ok != superseded || got.Undone != undone || (len(got.Differs) > 0) != differs || ok && got.Winner != h.Core.Epoch().ID {
			t.Errorf("%s: got %+v, %v", what, got, ok)
		}
	}
	var ancestors []change.Plan
	for _, limit := range []int64{600, 700, 800} {
		ancestors = append(ancestors, c.Edit(h, simtest.WithLimit(limit)))
		c.Settle()
	}
	for _, p := range ancestors {
		check("an ancestor", p, false, false, false)
	}
	check("an unknown epoch", change.Plan{}, false, false, false)

	failed := c.Apply(h, trial(h, "n01", simtest.WithLimit(1)))
	if err := abandon(h); err != nil {
		t.Fatal(err)
	}
	check("an abandoned trial", failed, true, true, true)
	c.Settle()
	passed := c.Apply(h, trial(h, "n01", simtest.WithLimit(2)))
	if err := promote(h); err != nil {
		t.Fatal(err)
	}
	check("a promoted trial", passed, true, false, false)
}

func TestANodeThatIsNoMemberReportsTheMembersProgress(t *testing.T) {
	c := simtest.Started(t, 2)
	guest := c.Add("guest")
	c.Run(simtest.Term)
	wantProgress(t, guest, "n00"+done, "n01"+done)
}
