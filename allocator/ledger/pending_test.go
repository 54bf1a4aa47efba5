package ledger

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

var fiveBases = map[NodeID]allocator.Rate{a: 10, b: 10, c: 10, d: 10, e: 10}

// adding returns a child of parent that has a second budget with these bases, in units.
func adding(version uint64, parent *Epoch, bases ...allocator.Rate) *Epoch {
	ep := epochOf(version, parent, fiveBases)
	added := BudgetBase{Name: "search", Classes: 1}
	for _, base := range bases {
		added.Base = append(added.Base, base*unit)
	}
	ep.Budgets = append(ep.Budgets, added)
	return ep
}

// confirmedBy merges rows with the given support, in which the peers confirm node a's incarnation.
func (f *fixture) confirmedBy(support peers.Support, ids ...NodeID) {
	f.Helper()
	seq := f.publish().Seq
	for _, id := range ids {
		r := f.row(id, 1000+1000*uint64(id), 900+seq, seq, f.l.Epoch())
		r.Tagged = r.Tagged.With(tagSupport, support)
		f.merge(r)
	}
}

// nextIncarnation restarts node a from its state, and returns the new incarnation, whose quarantine is over.
func (f *fixture) nextIncarnation() *fixture {
	f.Helper()
	s := store(f.T, f.l)
	g := startFixture(f.T, func(cfg *Config) { cfg.Inc, cfg.Stored = f.l.Incarnation()+1, s }, f.dir, f.l.Epoch())
	g.now = leaseWait(g.l, term)
	g.l.Control(g.now)
	return g
}

func (f *fixture) wantAdded(units allocator.Rate) {
	f.Helper()
	if got := f.l.Ceiling(f.now, 1); got != units*unit {
		f.Errorf("the ceiling of the added budget is %d, want %d units", got, units)
	}
}

func TestRuleSteady_EndsWithAnyEpochThatCouldReassignABase(t *testing.T) {
	for name, change := range map[string]func(*Epoch){
		"forced removal": func(ep *Epoch) { ep.Forced = map[NodeID]uint64{e: 1} },
		"another parent": func(ep *Epoch) { ep.Parent = EpochID{Version: 2, Hash: 99} },
		"another weight": func(ep *Epoch) { ep.Roster[1].Weight++ },
		"another roster": func(ep *Epoch) { ep.Roster, ep.Budgets[0].Base = ep.Roster[:4], ep.Budgets[0].Base[:4] },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, bootstrapped, fiveBases)
			steady := func() bool { return peers.Support(f.publish().Tagged.Part(tagSupport)).Steady() }
			f.adopt(epochOf(2, f.epoch, fiveBases))
			if !steady() {
				t.Fatal("not steady under a change that keeps the members")
			}
			other := epochOf(3, f.epoch, fiveBases)
			change(other)
			f.adopt(other)
			f.adopt(epochOf(4, f.epoch, fiveBases))
			if steady() {
				t.Error("steady again without an activation")
			}
		})
	}
}

func TestRuleSteady_DoesNotBeginWhileARosterChangeMayBeReplaced(t *testing.T) {
	f := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10, d: 10})
	joined := epochOf(2, f.epoch, fiveBases)
	f.adopt(joined)
	seq := f.publish().Seq
	for id := b; id <= e; id++ {
		r := f.row(id, 1000+1000*uint64(id), 1, seq, joined)
		r.Extra = r.Extra[:4] // the peer has not activated the epoch
		f.merge(r)
	}
	if f.l.Active() != joined.ID {
		t.Fatal("the roster change is not active")
	}
	if p := f.l.PendingAfter(epochOf(3, joined, fiveBases)); p != nil {
		t.Errorf("steady: %+v", p)
	}
}

func TestRuleSteadyWitnesses_ARestartResumesTheLowerCeiling(t *testing.T) {
	lowered := map[NodeID]allocator.Rate{a: 6, b: 14, c: 10, d: 10, e: 10}
	for _, adoptsFirst := range []bool{true, false} {
		f := newFixture(t, bootstrapped, fiveBases)
		pending := epochOf(2, f.epoch, lowered)
		if adoptsFirst {
			f.adopt(pending)
		}
		f = f.nextIncarnation()
		f.adopt(pending)
		f = f.nextIncarnation() // the withheld ceiling is saved too
		f.confirmedBy(nil, b, c, d)
		f.confirmedBy(peers.NewSupport(nil), b)
		f.wantEnforced(0)
		if !f.l.Usable() {
			t.Error("the restart is not confirmed")
		}
		f.confirmedBy(peers.NewSupport(nil), c)
		f.wantEnforced(6)
	}
}

func TestRuleSteadyWitnesses_AStateFileOfAnOlderReleaseWaitsForTheActivation(t *testing.T) {
	f := newFixture(t, bootstrapped, fiveBases)
	f.adopt(epochOf(2, f.epoch, fiveBases))
	s := store(t, f.l)
	s.Pending = nil
	f = startFixture(t, func(cfg *Config) { cfg.Inc, cfg.Stored = incA+1, s }, f.dir, f.l.Epoch())
	f.now = leaseWait(f.l, term)
	f.confirmedBy(peers.NewSupport(nil), b, c, d)
	f.wantEnforced(0)
}

func TestRuleResumeWithVotes_TheSoftPartStillNeedsAMajority(t *testing.T) {
	for softPPM, hard := range map[int64]allocator.Rate{400_000: 6, 100_000: 0} {
		first := epochOf(1, nil, fiveBases)
		first.Budgets[0].Takeover, first.Budgets[0].SoftPPM = true, 400_000
		f := startFixture(t, bootstrapped, directory(), first)
		pending := epochOf(2, first, fiveBases)
		pending.Budgets[0].Takeover, pending.Budgets[0].SoftPPM = true, softPPM
		f.adopt(pending)
		f = f.nextIncarnation()
		f.confirmedBy(peers.NewSupport(nil), b, c) // these rows have no votes
		f.wantEnforced(hard)
	}
}

func TestRuleAddedByMajority_OpensTheBaseAndSurvivesARestart(t *testing.T) {
	f := newFixture(t, bootstrapped, fiveBases)
	f.adopt(adding(2, f.epoch, 4, 4, 4, 4, 4))
	f.confirmedBy(peers.NewSupport(nil), c, d)
	f.confirmedBy(peers.NewSupport([]int{1}), b)
	f.wantAdded(0)
	f.confirmedBy(peers.NewSupport([]int{1}), c)
	f.wantAdded(4)

	f = f.nextIncarnation()
	f.wantAdded(0)
	f.confirmedBy(peers.NewSupport(nil), b, c)
	f.wantAdded(4)
}

func TestRuleAddedOnlyFalls_ARivalWithAHigherBaseGetsNoSupport(t *testing.T) {
	first := epochOf(1, nil, fiveBases)
	added := adding(2, first, 4, 4, 4, 4, 4)
	for name, tc := range map[string]struct {
		next []*Epoch
		want bool
	}{
		"the same bases":       {[]*Epoch{adding(3, first, 4, 4, 4, 4, 4)}, true},
		"lower bases":          {[]*Epoch{adding(3, first, 2, 2, 2, 2, 4)}, true},
		"one higher base":      {[]*Epoch{adding(3, first, 5, 3, 3, 3, 3)}, false},
		"higher, then as low":  {[]*Epoch{adding(3, first, 5, 3, 3, 3, 3), adding(4, first, 5, 3, 3, 3, 3)}, false},
		"removed, then listed": {[]*Epoch{epochOf(3, first, fiveBases), adding(4, first, 5, 3, 3, 3, 3)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := startFixture(t, bootstrapped, directory(), first)
			for _, ep := range slices.Insert(tc.next, 0, added) {
				f.adopt(ep)
				f = f.nextIncarnation()
			}
			support := peers.Support(f.publish().Tagged.Part(tagSupport))
			if support.Covers(0) || support.Covers(1) != tc.want {
				t.Errorf("the row's support is %08b, want %v for the added budget only", support, tc.want)
			}
		})
	}
}

func TestRuleRestoredByMajority_ARemovedBudgetReturnsWithItsSmallestFraction(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		f := newFixture(t, bootstrapped, fiveBases)
		first := f.epoch
		renamed := epochOf(2, first, fiveBases)
		renamed.Budgets[0].Name = "renamed"
		f.adopt(renamed)
		if restarts {
			f = f.nextIncarnation()
		}
		restored := epochOf(3, first, map[NodeID]allocator.Rate{a: 14, b: 6, c: 10, d: 10, e: 10})
		restored.Scales = true
		f.adopt(restored)
		f.confirmedBy(peers.NewSupport(nil), b)
		// c, d and e may have activated the removal, and then added the budget with other bases.
		if got := f.enforced(); got != 0 {
			t.Errorf(`checker "ceiling" objects at a peak of 0 ppm: a minority enforces %d`, got)
		}
		f.confirmedBy(peers.NewSupport(nil), c)
		f.wantEnforced(10)
	}
}
