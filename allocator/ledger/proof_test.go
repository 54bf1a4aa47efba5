package ledger

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

var five = map[NodeID]allocator.Rate{a: 10, b: 10, c: 10, d: 10, e: 10}

func TestBootstrapUsesTheBaseAtOnceAndNeverMore(t *testing.T) {
	f := three(t)
	f.wantEnforced(10)
	if r := f.publish(); !r.Acked || r.Recovering || r.Sections[0].Ceiling != 10*unit {
		t.Errorf("first row %+v", r)
	}
	f.l.SetDemand(0, []allocator.Rate{60 * unit})
	f.settle(10, 10, 10) // no peer's row has arrived
	f.publish()
	f.wantEnforced(10)
}

func TestBootstrapIsIgnoredWithStateOnDisk(t *testing.T) {
	f := three(t)
	s := store(t, f.l)
	g := startFixture(t, func(c *Config) {
		c.Inc = incA + 1
		c.Stored = s
		c.Bootstrap = true
	}, f.dir, f.epoch)
	g.wantEnforced(0)
}

func TestRuleProof_WithoutDiskTheConfiguredBaseIsNotUsed(t *testing.T) {
	f := newFixture(t, withoutState, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	f.now = leaseWait(f.l, term)
	f.l.Control(f.now)
	f.wantEnforced(0)
	f.witnessed(f.epoch, 1)
	f.wantEnforced(0)
	f.witnessed(f.epoch, 2) // proved, and all acknowledge the epoch
	f.wantEnforced(10)
}

func TestARestartWithDiskKeepsItsCeilingAfterQuarantineAndProof(t *testing.T) {
	f := newFixture(t, bootstrapped, five)
	s := store(t, f.l)
	g := startFixture(t, func(c *Config) { c.Inc, c.Stored = incA+1, s }, f.dir, f.epoch)
	if next := g.l.NextEvent(0); next != leaseWait(g.l, term) {
		t.Errorf("next event at %d", next)
	}
	g.now = leaseWait(g.l, term)
	g.witnessed(g.epoch, 1)
	g.wantEnforced(0) // one witness is not enough: in a cluster of five, both it and this node could be declared dead
	g.witnessed(g.epoch, 2)
	g.wantEnforced(10)
}

func TestOfThreeNodesOneBringsAnotherBackWhileTheThirdIsDead(t *testing.T) {
	f := three(t)
	s := store(t, f.l)
	g := startFixture(t, func(c *Config) { c.Inc, c.Stored = incA+1, s }, f.dir, f.epoch)
	g.now = leaseWait(g.l, term)
	g.witnessed(g.epoch, 1)
	g.wantEnforced(10)
}

func TestRuleWitnessHasState_StatelessNodesDoNotVouchForOneAnother(t *testing.T) {
	f := newFixture(t, withoutState, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	f.now = leaseWait(f.l, term)
	seq := f.publish().Seq
	if !f.l.last.Recovering {
		t.Error("does not say that it is recovering")
	}
	for _, id := range []NodeID{b, c} {
		r := f.row(id, incB, 1, seq, f.epoch)
		r.Recovering = true
		f.merge(r)
	}
	f.wantEnforced(0)
	if f.l.incarnation.Proved() {
		t.Error("proved by nodes without persisted state")
	}
}

func TestRuleWitnessHasState_LostStateStaysLostOverARestart(t *testing.T) {
	f := newFixture(t, withoutState, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	s := store(t, f.l) // saved by an incarnation that was never proved
	g := startFixture(t, func(c *Config) {
		c.Inc = incA + 1
		c.Stored = s
		c.Durable = true
	}, f.dir, f.epoch)
	g.l.Control(0)
	if !g.publish().Recovering || !g.l.incarnation.Quarantined() {
		t.Errorf("counts as remembering: %+v", g.l.last)
	}
}

func TestASingleNodeWithDiskNeedsNoWitness(t *testing.T) {
	alone := map[NodeID]allocator.Rate{a: 10}
	f := newFixture(t, bootstrapped, alone)
	s := store(t, f.l)
	g := startFixture(t, func(c *Config) {
		c.Inc = incA + 1
		c.Stored = s
		c.Durable = true
	}, f.dir, f.epoch)
	g.l.Control(0)
	g.wantEnforced(10) // the node had no borrowers, so it needs no quarantine
}

// A single node adds two members in one config epoch, and restarts before it activates that epoch.
// The parent epoch has no other member, so the two joining nodes are enough to confirm (witness)
// the restart.
func TestAJoiningNodeCanWitnessTheOnlyMemberOfTheParent(t *testing.T) {
	former := newFixture(t, func(c *Config) { c.Bootstrap, c.Durable = true, true }, map[NodeID]allocator.Rate{a: 30})
	wider := epochOf(2, former.epoch, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	former.adopt(wider)
	f := startFixture(t, func(cfg *Config) {
		cfg.Inc = incA + 1
		cfg.Durable = true
		cfg.Stored = store(t, former.l)
	}, former.dir, wider)
	f.now = f.l.incarnation.QuarantineEnd()
	f.l.Control(f.now)
	f.wantEnforced(0)
	f.witnessed(wider, 1)
	if !f.l.incarnation.Proved() {
		t.Error("not proved by a joiner's word")
	}
	f.witnessed(wider, 2)
	f.wantEnforced(10)
}

// A node restarts with a stored config epoch that it never activated, and must get no ceiling from
// that epoch. The reason: a concurrent epoch with a lower ID may have declared the previous
// incarnation dead and reassigned its base. The peers that confirm the restart may have
// acknowledged that lower epoch earlier, and another node could still activate it from their old
// rows.
func TestRuleNoCarryOver_AnEpochThatWasNotActivatedGivesNoCeilingToANewIncarnation(t *testing.T) {
	former := newFixture(t, func(c *Config) { c.Bootstrap, c.Durable = true, true }, five)
	next := epochOf(2, former.epoch, five)
	former.adopt(next)
	f := startFixture(t, func(cfg *Config) {
		cfg.Inc = incA + 1
		cfg.Durable = true
		cfg.Stored = store(t, former.l)
	}, former.dir, next)
	f.now = f.l.incarnation.QuarantineEnd()
	seq := f.publish().Seq
	for i := range 4 { // all peers have recorded the new incarnation, but none has acknowledged the epoch
		r := f.row(b+NodeID(i), incB+uint64(i)*1000, 900+seq, seq, next)
		r.Acked = false
		f.merge(r)
	}
	if !f.l.incarnation.Proved() {
		t.Fatal("not proved by four witnesses")
	}
	f.wantEnforced(0)
	f.witnessed(next, 4)
	f.wantEnforced(10)
}

func TestRuleWitnessHasState_ASingleNodeWithoutStateIsNeverProved(t *testing.T) {
	f := newFixture(t, withoutState, map[NodeID]allocator.Rate{a: 10})
	f.now = 10 * leaseWait(f.l, term)
	f.l.Control(f.now)
	f.wantEnforced(0)
}

func TestRuleWitnessQuorum_AWitnessMustHaveHadASayInWhatCouldReplaceTheEpoch(t *testing.T) {
	root := epochOf(1, nil, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	dir := directory()
	former := startFixture(t, bootstrapped, dir, root)
	e2 := epochOf(2, root, map[NodeID]allocator.Rate{a: 10, b: 10, d: 5, e: 5})
	former.adopt(e2)
	s := store(t, former.l)
	g := startFixture(t, func(c *Config) { c.Inc, c.Stored = incA+1, s }, dir, e2)
	g.now = leaseWait(g.l, term)
	seq := g.publish().Seq
	// D and e are a quorum of e2, but both are new, so a concurrent epoch would not need their
	// acknowledgement.
	for i, id := range []NodeID{d, e} {
		r := g.row(id, incC+uint64(i), 1, seq, e2)
		r.Extra = []NodeID{a, b, c, d, e} // this peer has not activated the epoch yet
		g.merge(r)
	}
	if g.l.incarnation.Proved() {
		t.Error("proved by joiners")
	}
	g.merge(g.row(b, incB, 1, seq, e2)) // b is a member of both epochs
	if !g.l.incarnation.Proved() {
		t.Error("not proved by a member of both rosters")
	}
}

// Node a has lost its state, and may have acknowledged a child of epoch e2. Node b is a member of
// e2's parent only, so it need not have seen that child. Its confirmation is therefore not enough
// to complete a's restart.
func TestRuleWitnessQuorum_AWitnessOfTheParentAloneDoesNotVouchAgainstChildren(t *testing.T) {
	root := epochOf(1, nil, map[NodeID]allocator.Rate{a: 20, b: 10})
	e2 := epochOf(2, root, map[NodeID]allocator.Rate{a: 10, c: 20})
	g := startFixture(t, withoutState, directory(), e2)
	g.now = leaseWait(g.l, term)
	seq := g.publish().Seq
	vouch := func(id NodeID, inc uint64) {
		r := g.row(id, inc, 1, seq, e2)
		r.Extra = []NodeID{a, b, c}
		g.merge(r)
	}
	vouch(b, incB)
	if g.l.incarnation.Proved() {
		t.Error("proved by one that left")
	}
	vouch(c, incC)
	if !g.l.incarnation.Proved() {
		t.Error("not proved by all others of both rosters")
	}
}

// Once some node has activated a config epoch, a restarted node needs no confirmation from the
// members that the epoch removed, because those members may have stopped.
func TestThoseWhoLeftNeedNotVouchForAnEpochThatIsActiveSomewhere(t *testing.T) {
	root := epochOf(1, nil, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	e2 := epochOf(2, root, map[NodeID]allocator.Rate{a: 10, d: 10, e: 10})
	for _, active := range []bool{false, true} {
		g := startFixture(t, withoutState, directory(), e2)
		g.now = leaseWait(g.l, term)
		seq := g.publish().Seq
		for i, id := range []NodeID{d, e} {
			r := g.row(id, incC+uint64(i), 1, seq, e2)
			r.Extra = []NodeID{a, b, c, d, e}
			if active {
				r.Extra = []NodeID{a, d, e}
			}
			g.merge(r)
		}
		if g.l.incarnation.Proved() != active {
			t.Errorf("active elsewhere %v: proved %v", active, g.l.incarnation.Proved())
		}
	}
}

func TestRuleProof_AForcedOutNodeThatReturnsUsesNothing(t *testing.T) {
	f := three(t)
	s := store(t, f.l)
	g := startFixture(t, func(c *Config) { c.Inc, c.Stored = incA+1, s }, f.dir, f.epoch)
	g.now = leaseWait(g.l, term)
	e2 := g.child(map[NodeID]allocator.Rate{b: 15, c: 15})
	e2.Forced = map[NodeID]uint64{a: incA}
	g.l.learn(e2)
	g.witnessed(e2, 2) // the witnesses run an epoch that the restarted node has not adopted
	g.wantEnforced(0)
}

// This shows why one peer's confirmation of a restart is not enough. Only b has recorded node a's
// new incarnation, and b dies. The operator correctly declares b and a's previous incarnation dead.
// No remaining node then has a record of a's new incarnation.
func TestRuleWitnessQuorum_OneWitnessWouldNotSurviveALaterForce(t *testing.T) {
	f := newFixture(t, bootstrapped, five)
	s := store(t, f.l)
	g := startFixture(t, func(c *Config) { c.Inc, c.Stored = incA+1, s }, f.dir, f.epoch)
	g.now = leaseWait(g.l, term)
	g.witnessed(g.epoch, 1)
	mine := g.enforced()
	e2 := g.child(map[NodeID]allocator.Rate{c: 20, d: 20, e: 10})
	e2.Forced = map[NodeID]uint64{a: incA, b: incB}
	cc := startFixture(t, func(cfg *Config) {
		cfg.Self = c
		cfg.Inc = incC
		cfg.Bootstrap = true
	}, f.dir, f.epoch)
	if err := cc.l.Adopt(0, e2); err != nil {
		t.Fatal(err)
	}
	for _, id := range []NodeID{d, e} {
		r := g.row(id, 9000, 1, 0, e2)
		if got := cc.l.Merge(0, r); got != Applied {
			t.Fatal(got)
		}
	}
	cc.now = leaseWait(cc.l, term)
	cc.l.Control(cc.now)
	cc.wantEnforced(20) // d and e enforce the same, which adds up to the entire budget
	if mine != 0 {
		t.Errorf("a enforces %d beside a budget given to others", mine)
	}
}

func TestProofTakesOverTheWitnessesKnowledgeOfIncarnations(t *testing.T) {
	f := newFixture(t, withoutState, map[NodeID]allocator.Rate{a: 10, b: 10})
	seq := f.publish().Seq
	r := f.row(b, incB, 1, seq, f.epoch)
	r.Heard[c] = Heard{Inc: incC, Seq: 9}
	f.merge(r)
	if !f.l.incarnation.Proved() {
		t.Fatal("of two, the other is enough")
	}
	if got := f.l.Merge(0, f.row(c, incC-1, 5, 0, f.epoch)); got != BelowFloor {
		t.Errorf("row of an ended incarnation: %v", got)
	}
}

func TestRuleShortQuarantine_TheShortQuarantineWaitsForTheNamesLentTo(t *testing.T) {
	f := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	f.meet()
	before := f.l.StoredVersion()
	f.lendToB(6)
	if f.l.StoredVersion() == before {
		t.Error("the first loan to a name must be on disk before it is published")
	}
	s := store(t, f.l)
	// b has since been removed from the membership roster.
	e2 := f.child(map[NodeID]allocator.Rate{a: 15, c: 15})
	s.Epoch = e2.ID
	s.Active = e2.ID
	s.Wait = []string{"a", "c"}
	g := startFixture(t, func(c *Config) {
		c.Inc = incA + 1
		c.Stored = s
		c.Durable = true
	}, f.dir, e2)
	g.confirm(c, incC, 4, e2)
	seq := g.publish().Seq
	g.merge(g.row(c, incC, 5, seq, e2)) // c is the only other member
	if !g.l.incarnation.Proved() {
		t.Fatal("not proved")
	}
	g.wantEnforced(0)
	if again := store(t, g.l); len(again.LentTo) != 1 { // a second crash in quarantine
		t.Errorf("lent to %v", again.LentTo)
	}
	g.l.learn(f.epoch)
	g.merge(g.row(b, incB, 5, seq, f.epoch)) // b dropped the loan
	g.wantEnforced(10)
}

func TestTheShortQuarantineNeedsADisk(t *testing.T) {
	f := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{a: 10, b: 10})
	s := store(t, f.l)
	for _, durable := range []bool{true, false} {
		g := startFixture(t, func(c *Config) {
			c.Inc = incA + 1
			c.Stored = s
			c.Durable = durable
		}, f.dir, f.epoch)
		g.confirm(b, incB, 4, g.epoch)
		g.witnessed(g.epoch, 1)
		if got := g.enforced() > 0; got != durable {
			t.Errorf("durable %v: base in use at once: %v", durable, got)
		}
	}
}

func TestRuleQuarantine_LastsForTheLongestTermOfAFormerLoan(t *testing.T) {
	f := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{a: 10, b: 10})
	s := store(t, f.l)
	shorter := func(c *Config) {
		c.Inc = incA + 1
		c.Stored = s
		c.Term = term / 2
	}
	g := startFixture(t, shorter, f.dir, f.epoch)
	if got := g.l.incarnation.QuarantineEnd(); got != leaseWait(g.l, term) {
		t.Errorf("ends at %d with the longer term on disk", got)
	}
	r := g.row(b, incB, 1, 0, g.epoch)
	r.Term = 5 * time.Second
	g.merge(r)
	if got := g.l.incarnation.QuarantineEnd(); got != leaseWait(g.l, 5*time.Second) {
		t.Errorf("ends at %d with a borrower of a longer term", got)
	}
}

func TestRuleSaveFirst_StoredSaysWhatTheNextIncarnationNeeds(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(6)
	e2 := f.child(map[NodeID]allocator.Rate{a: 4, b: 10, c: 10, d: 6})
	before := f.l.StoredVersion()
	f.adopt(e2)
	if f.l.StoredVersion() == before {
		t.Error("an adopted epoch must be on disk before the next row")
	}
	s := store(t, f.l)
	if s.Epoch != e2.ID || s.Active != f.epoch.ID || s.Incarnation != incA || s.Term != term || s.Recovering || s.LentUnknown ||
		len(s.Ceilings) != 1 || s.Ceilings[0] != (StoredCeiling{"origin", 4 * unit}) ||
		len(s.Wait) != 4 || len(s.LentTo) != 1 || s.LentTo[0] != "b" ||
		len(s.Floors) != 2 || s.Floors[0] != (StoredFloor{"b", incB}) {
		t.Errorf("stored %+v", s)
	}
	cfg := config(f.dir)
	cfg.Stored = s
	if _, err := New(cfg, e2, 0); err == nil {
		t.Error("an incarnation that was used before was accepted")
	}
	cfg.Inc++
	if _, err := New(cfg, f.epoch, 0); err == nil {
		t.Error("started under another epoch than the stored one")
	}
}
