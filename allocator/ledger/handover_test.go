package ledger

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

func TestALeavingLenderGetsItsBorrowersAcknowledgementAtOnce(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.busy = a
	v.run(5 * round)
	v.send(c, a)
	if v.all[a].VotesDue(v.now) {
		t.Error("a row is due for an ordinary loan")
	}
	v.all[c].Leave()
	r := v.all[c].Publish(v.now, 0)
	if r.Sections[0].Ceiling != 0 || len(r.Sections[0].Loans) > 0 {
		t.Errorf("the leaving node offers %+v", r.Sections[0])
	}
	for _, id := range []NodeID{a, b} {
		v.all[id].Merge(v.now, r)
		if got := v.all[id].VotesDue(v.now); got != (id == a) {
			t.Errorf("only a has borrowed; the row of node %d is due: %v", id, got)
		}
	}
}

func TestRuleHandover_NeedsAMajorityAndAWorkingDisk(t *testing.T) {
	deferBy := func(d time.Duration) func(*voters) {
		return func(v *voters) {
			v.all[a].DeferHandover(v.now + int64(d))
			v.all[a].DeferHandover(0)
		}
	}
	for name, tc := range map[string]struct {
		prepare          func(*voters)
		handsOver, waits bool
	}{
		"all is well":           {func(*voters) {}, true, true},
		"deferred for a moment": {deferBy(round), false, true},
		"deferred for long":     {deferBy(2 * term), false, false},
		"saves fail":            {func(v *voters) { v.all[a].Hold(true) }, false, false},
		"cut off":               {func(v *voters) { v.split(a); v.run(termAndMargin) }, false, false},
		"in quarantine":         {func(v *voters) { v.start(a, v.stop(a)); v.start(a, v.stop(a)); v.run(5 * round) }, false, false},
		"a change of weights is pending": {func(v *voters) {
			v.stop(c)
			ep := softEpoch(2, v.epoch, 50, a, b, c)
			ep.Roster[a].Weight++
			v.adopt(ep)
			v.run(3 * round)
		}, false, false},
		"all others leave too": {func(v *voters) {
			for _, id := range []NodeID{b, c} {
				v.all[id].Leave()
				v.send(id, a)
			}
		}, true, false},
		"a loan in a budget without takeover": {func(v *voters) {
			v.withSecondBudget(false)
			v.all[a].Settle(v.now, 1, []allocator.Rate{0, 24 * unit, 12 * unit})
			v.send(a, b)
		}, true, true},
	} {
		v := newVoters(t, 3, 50)
		tc.prepare(v)
		l := v.all[a]
		if l.HandingOver(v.now) {
			t.Errorf("%s: the node is handing over before it leaves", name)
		}
		l.Leave()
		l.Control(v.now)
		if got := l.Tenure(v.now).HandedOver; got != tc.handsOver || l.HandingOver(v.now) != tc.waits {
			t.Errorf("%s: handed over %v, keeps running %v", name, got, l.HandingOver(v.now))
		}
	}
}

func TestALeavingNodeStillOffersTheBudgetsWithoutTakeover(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.withSecondBudget(false)
	v.all[a].Leave()
	v.run(3 * round)
	if s := v.all[a].Publish(v.now, 0).Sections; s[0].Ceiling != 0 || s[1].Ceiling != 12*unit {
		t.Errorf("the row has %+v", s)
	}
}

func TestAHandoverIsEntireOnlyIfEveryBudgetHasTakeover(t *testing.T) {
	for _, second := range []bool{true, false} {
		v := newVoters(t, 3, 50)
		v.withSecondBudget(second)
		v.all[c].Leave()
		v.run(3 * round)
		if left, entirely := v.all[a].HasLeft(c); !left || entirely != second {
			t.Errorf("the second budget has takeover: %v; left %v, entirely %v", second, left, entirely)
		}
	}
}

func TestAHandoverIsNotEntireWhileAnEpochWithoutTakeoverMayBeInForce(t *testing.T) {
	for name, tc := range map[string]struct {
		secondHasTakeover bool
		edit              func(*Epoch)
		want              bool
	}{
		"nothing changes":           {true, func(*Epoch) {}, true},
		"the second budget goes":    {false, func(ep *Epoch) { ep.Budgets = ep.Budgets[:1] }, false},
		"it gets takeover":          {false, func(ep *Epoch) { ep.Budgets[1].Takeover = true }, false},
		"it stays without takeover": {false, func(*Epoch) {}, false},
	} {
		v := newVoters(t, 3, 50)
		v.withSecondBudget(tc.secondHasTakeover)
		v.all[c].Leave()
		v.run(3 * round)
		v.stop(c)
		pending := softEpoch(3, v.epoch, 50, a, b, c)
		pending.Budgets = slices.Clone(v.epoch.Budgets)
		tc.edit(pending)
		v.adopt(pending)
		if left, entirely := v.all[a].HasLeft(c); !left || entirely != tc.want {
			t.Errorf("%s: left %v, entirely %v", name, left, entirely)
		}
	}
}

// A row of a canary, or of a node that has not yet adopted a change, belongs to another epoch.
func TestRuleHandoverStays_ARowUnderAnotherEpochNeedsTheSameVotes(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*Epoch)
		want bool
	}{
		"another limit":       {func(ep *Epoch) { ep.Budgets[0].Base[a]-- }, true},
		"another weight":      {func(ep *Epoch) { ep.Roster[a].Weight++ }, false},
		"another budget":      {func(ep *Epoch) { ep.Budgets[0].Name = "other" }, false},
		"no takeover":         {func(ep *Epoch) { ep.Budgets[0].Takeover, ep.Budgets[0].SoftPPM = false, 0 }, false},
		"an unknown ancestor": {func(ep *Epoch) { ep.Parent.Hash++ }, false},
	} {
		for _, canary := range []NodeID{b, c} { // b's row has a vote on the handover, and c's the handover itself
			v := newVoters(t, 3, 50)
			l, theirs := v.all[a], softEpoch(2, v.epoch, 50, a, b, c)
			tc.edit(theirs)
			if err := l.Learn(theirs); err != nil {
				t.Fatal(err)
			}
			v.all[c].Leave()
			v.all[c].Control(v.now)
			v.send(c, b)
			for _, id := range []NodeID{b, c} {
				r := *v.all[id].Publish(v.now, 0)
				if id == canary {
					r.Epoch = theirs.ID
				}
				l.Merge(v.now, &r)
			}
			l.Publish(v.now, 0)
			l.Control(v.now)
			if got := l.Verdict(v.now, c); (got == Left) != tc.want {
				t.Errorf("%s at node %d: the verdict is %v", name, canary, got)
			}
		}
	}
}

// The node may have handed over before it lost the record of that.
func TestRuleHandoverEnds_ARestartWithoutStoredVotesHasNoBaseUnderTakeover(t *testing.T) {
	for name, tc := range map[string]struct {
		percent int64
		edit    func(*Config)
		want    bool
	}{
		"no state":                       {50, func(cfg *Config) { cfg.Stored = nil }, true},
		"a state without votes":          {50, func(cfg *Config) { cfg.Stored.Votes = nil }, true},
		"takeover comes after the start": {-1, unchanged, false},
	} {
		f := startFixture(t, bootstrapped, directory(), softEpoch(1, nil, tc.percent, a, b, c))
		g := f.startFrom(tc.edit)
		g.adopt(softEpoch(2, f.epoch, 50, a, b, c))
		if got := g.l.Stored().Votes.Returning; got != tc.want {
			t.Errorf("%s: the node is returning: %v", name, got)
		}
	}
}
