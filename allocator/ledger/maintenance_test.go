package ledger

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
)

// withBases returns a child of parent for a, b and c, with half of each base soft.
func withBases(version uint64, parent *Epoch, units ...allocator.Rate) *Epoch {
	ep := softEpoch(version, parent, 50, a, b, c)
	ep.Scales = true
	for i := range units {
		ep.Budgets[0].Base[i] = units[i] * unit
	}
	return ep
}

func quickly(state func(*Config)) func(*Config) {
	return func(cfg *Config) {
		state(cfg)
		cfg.QuickRestart = true
	}
}

func TestRuleHandoverStays_ThroughAChangeOfTheLimit(t *testing.T) {
	v, _, _ := afterHandover(t)
	v.adopt(withBases(2, v.epoch, 6, 6, 6))
	v.run(2 * termAndMargin)
	v.want(9, 9)
}

func TestRuleHandoverStays_OnBothSidesOfATrial(t *testing.T) {
	v, _, _ := afterHandover(t)
	trial := softEpoch(2, v.epoch, 50, a, b, c)
	if v.all[a].Adopt(v.now, trial) != nil || v.all[b].Learn(trial) != nil {
		t.Fatal("epoch refused")
	}
	v.run(2 * termAndMargin)
	v.want(18, 18)
}

func TestRuleHandoverStays_ANodeHandsOverDuringAPendingChange(t *testing.T) {
	v := newVoters(t, 5, 0)
	v.stop(e)
	v.adopt(softEpoch(2, v.epoch, 0, a, b, c, d, e))
	v.run(2 * termAndMargin)
	v.all[d].Leave()
	v.run(3 * round)
	v.stop(d)
	v.run(termAndMargin)
	v.want(16, 16, 16)
}

func TestRuleHandoverStays_NotWithOtherMajoritiesOrWithoutTakeover(t *testing.T) {
	for name, change := range map[string]func(*Epoch){
		"another weight": func(ep *Epoch) { ep.Roster[0].Weight++ },
		"no takeover":    func(ep *Epoch) { ep.Budgets[0].Takeover, ep.Budgets[0].SoftPPM = false, 0 },
	} {
		v, _, _ := afterHandover(t)
		first, other := v.epoch, softEpoch(2, v.epoch, 50, a, b, c)
		change(other)
		v.adopt(other)
		v.adopt(softEpoch(3, first, 50, a, b, c))
		v.run(round)
		if got := v.all[a].VoteOf(a, c); got != Gone {
			// make suite NAME=mutants recognizes this form.
			t.Errorf(`checker "votes" objects at a peak of 0 ppm: after %s, the vote is %v`, name, got)
		}
		v.want(15, 15)
	}
}

func TestRuleLeastPortions_ARestartKeepsThePortionThatEveryEpochAllows(t *testing.T) {
	for name, tc := range map[string]struct{ bases, want []allocator.Rate }{
		"a lower limit":                    {[]allocator.Rate{6, 6, 6}, []allocator.Rate{9, 9}},
		"a larger base of the absent node": {[]allocator.Rate{6, 6, 24}, []allocator.Rate{9, 9}},
	} {
		t.Run(name, func(t *testing.T) {
			v, _, _ := afterHandover(t)
			v.adopt(withBases(2, v.epoch, tc.bases...))
			for _, id := range []NodeID{a, b} {
				v.start(id, v.stop(id))
				v.run(2 * termAndMargin)
			}
			v.want(tc.want...)
		})
	}
}

func TestStoredBasesThatDoNotFitTheEpochAreRefused(t *testing.T) {
	v, _, _ := afterHandover(t)
	v.adopt(withBases(2, v.epoch, 6, 6, 6))
	cfg := config(v.dir)
	v.stop(a)(&cfg)
	cfg.Stored.Pending.Least[0].Soft = nil
	if _, err := New(cfg, v.epoch, v.now); err == nil {
		t.Error("the state was accepted")
	}
}

func TestRuleRetireAfterHandover_AQuickRestartBehindABrokenLinkGetsNothing(t *testing.T) {
	v, state, _ := afterHandover(t)
	if _, entirely := v.all[a].HasLeft(c); !entirely {
		t.Fatal("the handover does not allow a removal")
	}
	first, removal := v.epoch, softEpoch(2, v.epoch, 50, a, b)
	removal.Budgets[0].Base = []allocator.Rate{18 * unit, 18 * unit}
	removal.Forced = map[NodeID]uint64{c: v.all[a].HighestOf(c)}
	v.adopt(removal)
	v.split(c)
	v.epoch = first
	v.start(c, quickly(state))
	for range 3 {
		v.run(term - 2*round)
		v.want(18, 18, 0)
	}
	if v.all[a].Active() != removal.ID {
		t.Error("the removal is not active")
	}
}

func TestRuleRetireAfterHandover_ARevertDoesNotReturnABaseThatAnotherNodeHas(t *testing.T) {
	v, state, _ := afterHandover(t)
	first, removal := v.epoch, softEpoch(2, v.epoch, -1, a, b)
	removal.Budgets[0].Base = []allocator.Rate{12 * unit, 24 * unit}
	removal.Forced = map[NodeID]uint64{c: v.all[a].HighestOf(c)}
	v.adopt(removal)
	v.hears = func(from, _ NodeID) bool { return from == a } // only b activates the removal
	v.run(2 * termAndMargin)
	v.split(b)
	v.epoch = first
	v.start(c, quickly(state))
	revert := softEpoch(3, first, 50, a, b, c)
	if v.share(b) != 24*unit || v.all[a].Adopt(v.now, revert) != nil || v.all[c].Adopt(v.now, revert) != nil {
		t.Fatal("the removal is not in force at b, or the revert was refused")
	}
	v.stop(b) // so that the check below reports the excess
	v.run(3 * termAndMargin)
	if got := v.all[c].Ceiling(v.now, 0); got != 0 {
		t.Errorf(`checker "budget" objects at a peak of 0 ppm: c has a ceiling of %d`, got)
	}
}

func TestRuleRetireAfterHandover_NotAfterTheHandoverOfAnOlderRelease(t *testing.T) {
	v, _, last := afterHandover(t)
	older, votes := *last, slices.Clone(last.Tagged.Part(TagTakeover))
	votes[0] &^= ballot.Final
	older.Seq, older.Tagged = older.Seq+1, Tagged(nil).With(TagTakeover, votes)
	v.all[a].Merge(v.now, &older)
	for id, want := range map[NodeID]bool{a: false, b: true} {
		v.start(id, v.stop(id))
		if left, entirely := v.all[id].HasLeft(c); !left || entirely != want {
			t.Errorf("node %d after a restart: left %v, entirely %v", id, left, entirely)
		}
	}
}

func TestRuleRetireAfterHandover_NotOnceAPeerReportsARestart(t *testing.T) {
	v, state, _ := afterHandover(t)
	v.hears = func(from, to NodeID) bool { return from == b || to == b }
	v.start(c, state)
	v.run(3 * round)
	if left, _ := v.all[a].HasLeft(c); left {
		t.Error(`checker "votes" objects at a peak of 0 ppm: a running incarnation counts as having left`)
	}
}

func TestRuleQuickHardPart_ARestartDuringAChangeOfWeightsThatCannotFinish(t *testing.T) {
	for percent, hard := range map[int64]allocator.Rate{-1: 12, 0: 12, 50: 6} {
		v := newVoters(t, 3, percent)
		v.stop(c)
		pending := softEpoch(2, v.epoch, percent, a, b, c)
		pending.Roster[0].Weight++
		v.adopt(pending)
		v.start(a, quickly(v.stop(a)))
		v.run(2 * termAndMargin)
		v.start(a, quickly(v.stop(a)))
		v.start(b, v.stop(b))
		v.run(2 * termAndMargin)
		if got := []allocator.Rate{v.all[a].Ceiling(v.now, 0), v.all[b].Ceiling(v.now, 0)}; got[0] != hard*unit || got[1] != 0 {
			t.Errorf("takeover of %d%%: the ceilings after a quick and a slow restart are %v, want %d units and 0", percent, got, hard)
		}
	}
}

func TestRuleQuickHardPart_TheFailedNodeReturnsWhileAnotherIsAway(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.stop(c)
	v.start(a, quickly(v.stop(a)))
	pending := softEpoch(2, v.epoch, 50, a, b, c)
	pending.Roster[0].Weight++
	v.adopt(pending)
	v.run(2 * termAndMargin)
	v.want(15, 15)
	v.split(a)
	v.run(2 * termAndMargin)
	v.want(6, 6)
}

func TestRuleQuickHardPart_NotForANodeThatMayHaveBeenForgotten(t *testing.T) {
	v := newVoters(t, 3, -1)
	state := v.stop(c)
	first, removal := v.epoch, softEpoch(2, v.epoch, -1, a, b)
	removal.Budgets[0].Base = []allocator.Rate{12 * unit, 24 * unit}
	removal.Forced = map[NodeID]uint64{c: v.all[a].HighestOf(c)}
	v.adopt(removal)
	v.hears = func(from, _ NodeID) bool { return from == a } // only b activates the removal
	v.run(2 * termAndMargin)
	ofB := v.share(b)
	v.stop(b) // so that the check below reports the excess
	v.hears, v.epoch = nil, first
	v.start(c, state)
	rival := softEpoch(3, first, -1, a, b, c)
	rival.Roster[0].Weight++
	v.adopt(rival)
	v.run(2 * termAndMargin)
	if sum := v.all[a].Ceiling(v.now, 0) + ofB + v.all[c].Ceiling(v.now, 0); sum != 36*unit {
		t.Errorf(`checker "budget" objects at a peak of %d ppm: the ceilings add up to %d`, sum/36, sum)
	}
}

func TestRuleQuickHardPart_NotIfMembersCouldRemoveTheNode(t *testing.T) {
	v := newVoters(t, 3, -1)
	first, auto := v.epoch, softEpoch(2, v.epoch, -1, a, b, c)
	auto.Auto = true
	v.adopt(auto)
	v.adopt(softEpoch(3, first, -1, a, b, c))
	if parts := v.all[a].Stored().HardPPM; parts != nil {
		t.Errorf("a quick restart would resume %v", parts)
	}
}
