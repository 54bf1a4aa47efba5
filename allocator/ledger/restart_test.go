package ledger

import (
	"math"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

var firstTwo = map[NodeID]allocator.Rate{a: 10, b: 10}

// startFrom returns a's next incarnation at the time 0, with a disk.
func (f *fixture) startFrom(mod func(*Config)) *fixture {
	f.Helper()
	s := store(f.T, f.l)
	return startFixture(f.T, func(cfg *Config) {
		cfg.Inc, cfg.Stored, cfg.Durable = f.l.Incarnation()+1, s, true
		mod(cfg)
	}, f.dir, f.l.Epoch())
}

func unchanged(*Config) {}

// hearsOf merges a row of b that names one of a's rows.
func (f *fixture) hearsOf(seq uint64, h Heard) {
	f.Helper()
	r := f.row(b, incB, seq, 0, f.epoch)
	r.Heard[a] = h
	f.merge(r)
}

func TestRuleShortQuarantine_APeerCanConfirmOnlyACompleteStateOfTheAdoptedEpoch(t *testing.T) {
	for name, tc := range map[string]struct {
		then                     func(*fixture) *fixture
		unconfirmed, lentUnknown bool
	}{
		"no row yet":                  {func(g *fixture) *fixture { return g }, true, true},
		"a peer that knows no a":      {func(g *fixture) *fixture { g.hearsOf(5, Heard{}); return g }, true, true},
		"a peer that knows the state": {func(g *fixture) *fixture { g.hearsOf(5, Heard{Inc: incA, Seq: 1}); return g }, false, false},
		"another epoch":               {func(g *fixture) *fixture { g.adopt(g.child(firstThree)); return g }, false, true},
		"a restart in the quarantine": {func(g *fixture) *fixture { return g.startFrom(unchanged) }, false, true},
		"the quarantine is over":      {func(g *fixture) *fixture { g.l.Control(leaseWait(g.l, term)); return g }, false, false},
	} {
		f := three(t)
		f.meet()
		f.lendToB(2)
		g := tc.then(f.startFrom(unchanged))
		if s := g.l.Stored(); g.l.Unconfirmed() != tc.unconfirmed || s.LentUnknown != tc.lentUnknown {
			t.Errorf("%s: unconfirmed %v, other borrowers possible %v", name, g.l.Unconfirmed(), s.LentUnknown)
		}
	}
}

func TestRuleShortQuarantine_ABorrowerMustHaveMergedARowOfTheNewIncarnation(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(2)
	g := f.startFrom(unchanged)
	g.publish()
	for i, heard := range []Heard{{Inc: incA, Seq: 2}, {Inc: incA + 1, Seq: 0}, {Inc: incA + 1, Seq: 1}} {
		g.hearsOf(uint64(5+i), heard)
		if got := g.l.Standing().Quarantine; got != (i < 2) {
			t.Errorf("the borrower has %+v, and the quarantine lasts: %v", heard, got)
		}
	}
}

func TestTheStateDropsABorrowerAtTheFirstSaveAfterItsLoanHasEnded(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(2)
	f.lendToB(0)
	for i, want := range [][]string{{"b"}, nil} {
		f.merge(f.row(c, incC+1+uint64(i), 1, 0, f.epoch)) // a peer's restart needs a save
		if got := f.l.Stored().LentTo; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		f.merge(f.row(b, incB, uint64(2+i), f.seq(), f.epoch))
	}
}

func TestRulePairAlone_TheNodeWakesWhenItsWaitEnds(t *testing.T) {
	g := newFixture(t, bootstrapped, firstTwo).startFrom(unchanged)
	wait := leaseWait(g.l, term)
	for _, want := range []int64{wait, 4 * wait, math.MaxInt64} {
		g.l.Control(g.now)
		if g.now = g.l.NextEvent(g.now); g.now != want {
			t.Fatalf("the next event is at %d, want %d", g.now, want)
		}
	}
	if g = three(t).restarted(); g.l.NextEvent(g.now) != math.MaxInt64 {
		t.Errorf("one of three expects an event at %d", g.l.NextEvent(g.now))
	}
}

// No member of a pair can be declared dead.
func TestRuleNoCarryOver_AMemberOfAPairKeepsItsCeilingDuringAChange(t *testing.T) {
	f := newFixture(t, bootstrapped, firstTwo)
	heavier := f.child(firstTwo)
	heavier.Roster[a].Weight++
	f.adopt(heavier)
	g := f.restarted()
	g.l.Control(g.now)
	g.wantEnforced(10)
}

func TestRuleWitnessQuorum_ANodeWithoutStateNeedsAStrictMajority(t *testing.T) {
	for name, tc := range map[string]struct {
		node   *fixture
		needed int
	}{
		"with its state": {newFixture(t, bootstrapped, firstFour).restarted(), 1},
		"without":        {newFixture(t, withoutState, firstFour), 3},
	} {
		for witnesses := range 4 {
			tc.node.witnessed(tc.node.epoch, witnesses)
			if got := tc.node.l.Standing().Proved; got != (witnesses >= tc.needed) {
				t.Errorf("%s: proved by %d witnesses: %v", name, witnesses, got)
			}
		}
	}
}

// activateAlone makes node a activate a change of the members, which its peers have only acknowledged.
func (f *fixture) activateAlone(ep *Epoch) (notActive []NodeID) {
	f.Helper()
	f.adopt(ep)
	notActive = f.publish().Extra
	for id := b; id <= e; id++ {
		f.mergeWith(id, ep, notActive)
	}
	if f.l.Active() != ep.ID {
		f.Fatal("the change is not active")
	}
	return notActive
}

// mergeWith merges a peer's row that has the given wait set, and acknowledges a new row of node a.
func (f *fixture) mergeWith(id NodeID, ep *Epoch, wait []NodeID) {
	f.Helper()
	seq := f.publish().Seq
	r := f.row(id, 1000*uint64(id+1), seq, seq, ep)
	r.Extra = wait
	f.merge(r)
}

func TestRuleFormerRoster_HalfOfItOrAllThatRemainAreEnough(t *testing.T) {
	for name, tc := range map[string]struct {
		before, after map[NodeID]allocator.Rate
		witnesses     []NodeID
		want          bool
	}{
		"three of five":          {fiveBases, firstFour, []NodeID{b, c}, true},
		"two of five":            {fiveBases, firstFour, []NodeID{b}, false},
		"all that remain":        {fiveBases, firstTwo, []NodeID{b}, true},
		"new members only":       {map[NodeID]allocator.Rate{a: 10, d: 10, e: 10}, fiveBases, []NodeID{b, c}, false},
		"new and former members": {firstThree, fiveBases, []NodeID{b, d}, true},
		"a pair, alone":          {fiveBases, firstTwo, nil, false},
	} {
		f := newFixture(t, bootstrapped, tc.before)
		change := f.child(tc.after)
		notActive := f.activateAlone(change)
		g := f.restarted()
		g.now *= 5 // longer than one of a pair waits for the other
		for _, id := range tc.witnesses {
			g.mergeWith(id, change, notActive)
		}
		g.l.Control(g.now)
		if got := g.l.Standing().Proved; got != tc.want {
			t.Errorf("%s: proved: %v", name, got)
		}
	}
}

func TestOnlyAnIncarnationWhoseCeilingsAreStillItsOwnIsContinuable(t *testing.T) {
	quick := func(cfg *Config) { cfg.QuickRestart = true }
	heavier := func(f *fixture) *fixture {
		ep := f.child(firstThree)
		ep.Roster[a].Weight++
		f.adopt(ep)
		return f
	}
	proved := func(f *fixture) *fixture {
		f.witnessed(f.l.Epoch(), 1)
		return f
	}
	for name, tc := range map[string]struct {
		node *fixture
		want bool
	}{
		"a running node":                        {three(t), true},
		"in the quarantine of a quick restart":  {three(t).startFrom(quick), true},
		"the same, during a change of weights":  {heavier(three(t).startFrom(quick)), false},
		"the same, from an incomplete state":    {newFixture(t, withoutState, firstThree).startFrom(quick), false},
		"proved, but its ceilings are withheld": {proved(heavier(three(t)).restarted()), false},
	} {
		if got := tc.node.l.Continuable(); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// The node is then where a process would be that was only paused, unless it may have been declared dead.
func TestRuleQuickHardPart_AQuickRestartKeepsItsCeilingThroughAChangeOfTheMembers(t *testing.T) {
	for name, tc := range map[string]struct {
		quick bool
		edit  func(*Epoch)
		want  allocator.Rate
	}{
		"a quick restart":           {true, func(*Epoch) {}, 10},
		"a slow restart":            {false, func(*Epoch) {}, 0},
		"it is declared dead":       {true, func(ep *Epoch) { ep.Forced = map[NodeID]uint64{a: incA} }, 0},
		"it has missed an epoch":    {true, func(ep *Epoch) { ep.Parent.Hash++ }, 0},
		"members remove each other": {true, func(ep *Epoch) { ep.Auto = true }, 0},
	} {
		g := three(t).startFrom(func(cfg *Config) { cfg.QuickRestart = tc.quick })
		change := g.child(firstFour)
		tc.edit(change)
		g.adopt(change)
		g.now = leaseWait(g.l, term)
		g.witnessed(change, 2)
		if got := g.enforced(); got != tc.want*unit || !g.l.Usable() {
			t.Errorf("%s: the node enforces %d, want %d units; usable: %v", name, got, tc.want, g.l.Usable())
		}
	}
}

func TestRulePairAlone_NotForANonMemberOrBeforeThePairIsActive(t *testing.T) {
	shrinking := three(t)
	shrinking.adopt(shrinking.child(firstTwo))
	outside := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{b: 10, c: 10})
	for name, f := range map[string]*fixture{"the pair is not active": shrinking, "a node outside the pair": outside} {
		g := f.restarted()
		g.l.Control(10 * g.now)
		if g.l.Standing().Proved {
			t.Errorf("%s: the node is proved without a witness", name)
		}
	}
}

// A peer that can be reached has that long to reveal a removal.
func TestRuleQuickRestart_WaitsForATermEvenAfterAShortQuarantine(t *testing.T) {
	g := three(t).startFrom(func(cfg *Config) { cfg.QuickRestart = true })
	g.hearsOf(5, Heard{Inc: incA, Seq: 1})
	end := leaseWait(g.l, term)
	if s := g.l.Standing(); s.Quarantine || s.Proved || g.l.NextEvent(0) != end {
		t.Errorf("got %+v, and the next event at %d", s, g.l.NextEvent(0))
	}
	g.now = end
	g.l.Control(g.now)
	g.wantEnforced(10)
}

func TestRuleStaleAck_ARowOfAnIncarnationThatAWitnessKnowsToBeOverCountsForNothing(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(2)
	g := f.startFrom(unchanged)
	g.hearsOf(5, Heard{Inc: incA, Seq: 2})
	seq := g.publish().Seq
	witness := g.row(c, incC, 5, seq, g.epoch)
	witness.Heard[b].Inc = incB + 1
	g.l.Merge(g.now, g.row(b, incB, 6, seq, g.epoch))
	g.merge(witness)
	if s := g.l.Standing(); !s.Proved || !s.Quarantine || g.l.Concurs(g.now, b) {
		t.Errorf("got %+v; b has acknowledged the epoch: %v", s, g.l.Concurs(g.now, b))
	}
}

func TestRuleFormerRoster_EndsWithOneSaveWithoutWaitingForNewMembers(t *testing.T) {
	f := three(t)
	change := f.child(firstFour)
	f.activateAlone(change)
	for _, id := range []NodeID{b, c} {
		f.mergeWith(id, change, []NodeID{a, b, c, d})
	}
	version := f.l.StoredVersion()
	f.l.Control(f.now)
	if f.l.Stored().Replaceable || f.l.StoredVersion() != version {
		t.Errorf("the state is %+v, and its version goes from %d to %d", f.l.Stored(), version, f.l.StoredVersion())
	}
}

func TestTheStateSaysWhetherAReplacedChangeAddedMembers(t *testing.T) {
	for want, replaced := range map[bool]map[NodeID]allocator.Rate{true: firstFour, false: firstTwo} {
		f := three(t)
		f.adopt(f.child(replaced))
		f.adopt(epochOf(3, f.epoch, firstThree))
		if got := f.l.Stored().OtherRoster; got != want || f.l.NextEvent(f.now) != math.MaxInt64 {
			t.Errorf("after a change to %v: got %v, and an event at %d", replaced, got, f.l.NextEvent(f.now))
		}
	}
}
