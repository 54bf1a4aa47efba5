package ledger

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

// scaling returns a child of parent with these bases, in units, whose limit applies at once.
func scaling(version uint64, parent *Epoch, bases ...allocator.Rate) *Epoch {
	byNode := map[NodeID]allocator.Rate{}
	for id, base := range bases {
		byNode[NodeID(id)] = base
	}
	ep := epochOf(version, parent, byNode)
	ep.Scales = true
	return ep
}

func (f *fixture) wantCeilingUnder(ep *Epoch, units allocator.Rate) {
	f.Helper()
	if err := f.l.Adopt(f.now, ep); err != nil {
		f.Fatal(err)
	}
	f.l.Control(f.now)
	if got := f.l.Ceiling(f.now, 0); got != units*unit {
		// make suite NAME=mutants recognizes this form.
		f.Errorf(`checker "ceiling" objects at a peak of 0 ppm: under epoch %v the ceiling is %d, want %d units`, ep.ID, got, units)
	}
}

// quickRestart restarts node a without any peer, and returns the new incarnation at the end of its quarantine.
func (f *fixture) quickRestart(quick bool) *fixture {
	f.Helper()
	s := store(f.T, f.l)
	g := startFixture(f.T, func(cfg *Config) {
		cfg.Inc = f.l.Incarnation() + 1
		cfg.Stored = s
		cfg.QuickRestart = quick
	}, f.dir, f.l.Epoch())
	g.now = leaseWait(g.l, term)
	g.l.Control(g.now - 1)
	if got := g.l.Ceiling(g.now-1, 0); got != 0 {
		f.Errorf("the ceiling is %d during the quarantine", got)
	}
	g.l.Control(g.now)
	return g
}

func TestRuleOwnFraction_FollowsTheLimitWithoutAnyPeer(t *testing.T) {
	f := three(t)
	f.wantCeilingUnder(scaling(2, f.epoch, 2, 2, 2), 2)
	f.wantCeilingUnder(scaling(3, f.epoch, 10, 10, 10), 10)
	f.wantCeilingUnder(scaling(4, f.epoch, 15, 15, 15), 15)
	f.wantCeilingUnder(epochOf(5, f.epoch, map[NodeID]allocator.Rate{a: 20, b: 20, c: 20}), 15)
}

func TestRuleOwnFraction_IsTheSmallestSinceTheActivation(t *testing.T) {
	f := three(t)
	f.wantCeilingUnder(scaling(2, f.epoch, 40, 10, 10), 20)
	f.wantCeilingUnder(scaling(3, f.epoch, 3, 12, 15), 3) // another node may activate this epoch
	f.wantCeilingUnder(scaling(4, f.epoch, 20, 20, 20), 6)
	f.quickRestart(true).wantCeilingUnder(scaling(5, f.epoch, 30, 30, 30), 9)
}

func TestRuleOwnFraction_IsNotGuessedFromTheStateOfAnOlderRelease(t *testing.T) {
	f := three(t)
	f.wantCeilingUnder(scaling(2, f.epoch, 2, 2, 2), 2)
	s := store(t, f.l)
	s.Fractions = nil
	g := startFixture(t, func(cfg *Config) {
		cfg.Inc = incA + 1
		cfg.Stored = s
		cfg.QuickRestart = true
	}, f.dir, f.l.Epoch())
	g.now = leaseWait(g.l, term)
	g.wantCeilingUnder(scaling(3, f.epoch, 10, 10, 10), 2)
}

func TestRuleOwnFraction_KeepsTheSoftPartInProportion(t *testing.T) {
	halfSoft := func(ep *Epoch) *Epoch {
		ep.Budgets[0].Takeover = true
		ep.Budgets[0].SoftPPM = 500_000
		return ep
	}
	first := halfSoft(epochOf(1, nil, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10}))
	f := startFixture(t, bootstrapped, directory(), first)
	f.wantCeilingUnder(halfSoft(scaling(2, first, 2, 2, 2)), 1)
	f.wantCeilingUnder(halfSoft(scaling(3, first, 20, 20, 20)), 10)
	g := f.quickRestart(true)
	g.wantCeilingUnder(g.l.Epoch(), 10)
}

func TestRuleResumeWithVotes_KeepsThePercentageOnlyIfItNeverChanged(t *testing.T) {
	soft := func(ep *Epoch, ppm int64) *Epoch {
		ep.Budgets[0].Takeover = true
		ep.Budgets[0].SoftPPM = ppm
		return ep
	}
	first := soft(epochOf(1, nil, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10}), 1_000_000)
	f := startFixture(t, bootstrapped, directory(), first)
	f.wantCeilingUnder(soft(scaling(2, first, 10, 10, 10), 0), 0)
	f.wantCeilingUnder(soft(scaling(3, first, 20, 20, 20), 0), 0)
	g := f.quickRestart(true)
	g.wantCeilingUnder(g.l.Epoch(), 0)
}

func TestRuleQuickRestart_NeedsNoWitness(t *testing.T) {
	for quick, want := range map[bool]allocator.Rate{true: 10, false: 0} {
		g := three(t).quickRestart(quick)
		g.wantCeilingUnder(g.l.Epoch(), want)
		if g.l.Continuable() != quick {
			t.Errorf("quick %v: the next restart may be a quick one: %v", quick, g.l.Continuable())
		}
	}
}

func TestRuleQuickRestart_DoesNotApplyIfMembersRemoveEachOther(t *testing.T) {
	first := epochOf(1, nil, fiveBases)
	first.Auto = true
	g := startFixture(t, bootstrapped, directory(), first).quickRestart(true)
	g.wantCeilingUnder(first, 0)
}
