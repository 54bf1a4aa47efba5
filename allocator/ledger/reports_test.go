package ledger

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

func TestADoubtedBootstrapWaitsOutTheQuarantineAndReportsIt(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Bootstrap, c.Doubt = true, true }, firstThree)
	end := leaseWait(f.l, term)
	f.l.SetDigest(9)
	var s Status
	f.l.Status(end-5, &s)
	self := MemberStatus{Node: a, Self: true, Live: true, Inc: incA, Epoch: f.epoch.ID, Acked: true, Digest: 9}
	if s.Quarantine != 5 || s.Members[a] != self || f.l.MayEdit() || f.l.NextEvent(0) != end {
		t.Errorf("got %+v; MayEdit is %v, and the next event at %d", s, f.l.MayEdit(), f.l.NextEvent(0))
	}
	f.wantEnforced(0)
	f.now = end
	f.l.Control(f.now)
	f.wantEnforced(10)
}

func TestASupersededIncarnationDoesNothingMore(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(2)
	next := f.child(map[NodeID]allocator.Rate{a: 20, b: 5, c: 5})
	if err := f.l.Adopt(f.now, next); err != nil {
		t.Fatal(err)
	}
	for _, r := range []*Row{f.row(a, incA+5, 1, 0, f.epoch), f.row(b, incB, 2, 0, next)} {
		if got := f.l.Merge(f.now, r); got != OwnNameHigher {
			t.Errorf("the row of node %d is %v", r.Node, got)
		}
	}
	f.l.Control(f.now)
	if f.l.Standing().Acked || f.l.NextEvent(f.now) != math.MaxInt64 || f.l.Continuable() || f.settle(5, 15, 10) != 0 {
		t.Errorf("got %+v, and an event at %d", f.l.Standing(), f.l.NextEvent(f.now))
	}
	if got := f.l.HighestOf(a); got != incA+5 {
		t.Errorf("the highest own incarnation is %d", got)
	}
}

func TestAdoptingACopyOfTheAdoptedEpochChangesNothing(t *testing.T) {
	f := three(t)
	pending := f.child(firstThree)
	f.adopt(pending)
	version, again := f.l.StoredVersion(), *pending
	if err := f.l.Adopt(f.now, &again); err != nil || f.l.StoredVersion() != version || !f.l.Standing().Acked {
		t.Errorf("got %v and %+v", err, f.l.Standing())
	}
	if f.l.PendingAfter(f.epoch) != nil || f.l.PendingAfter(&again) == nil {
		t.Error("only the child is a pending change")
	}
}

func TestTheEpochsThatAreInUseStayKnownAmongManyOthers(t *testing.T) {
	f := three(t)
	used, unused := epochOf(2, f.epoch, firstThree), epochOf(3, f.epoch, firstThree)
	if err := errors.Join(f.l.Learn(used), f.l.Learn(unused)); err != nil {
		t.Fatal(err)
	}
	f.merge(f.row(b, incB, 1, 0, used))
	for version := range uint64(100) {
		if err := f.l.Learn(epochOf(4+version, f.epoch, firstThree)); err != nil {
			t.Fatal(err)
		}
	}
	if got := []bool{f.l.Knows(f.epoch.ID), f.l.Knows(used.ID), f.l.Knows(unused.ID)}; !slices.Equal(got, []bool{true, true, false}) {
		t.Errorf("the adopted epoch, a peer's and an unused one are known: %v", got)
	}
}

func TestOnlyANodeWhoseLostStateDelaysTheChangeIsReported(t *testing.T) {
	f := three(t)
	want := func(when string, ids ...NodeID) {
		t.Helper()
		for _, id := range []NodeID{a, b, c} {
			if f.l.LostWitness(id) != slices.Contains(ids, id) {
				t.Errorf("%s: LostWitness(%d) is %v", when, id, f.l.LostWitness(id))
			}
		}
	}
	f.ackedWithoutState(f.epoch)
	want("without a change")
	f.adopt(f.child(firstThree))
	want("during a change", b)
	r := f.row(c, incC, 1, 0, f.epoch)
	r.Heard[b].Inc = incB
	f.merge(r)
	want("once all others have recorded its restart")
	f = newFixture(t, withoutState, firstThree)
	want("at the node itself", a)
}

func TestOnlyANodeThatIsDeclaredDeadHasAWait(t *testing.T) {
	f := three(t)
	removal := f.child(map[NodeID]allocator.Rate{a: 15, b: 15})
	removal.Forced = map[NodeID]uint64{c: incC}
	f.adopt(removal)
	wait := leaseWait(f.l, term)
	if got := []int64{f.l.ForceWait(0, b), f.l.ForceWait(0, c), f.l.NextEvent(0)}; !slices.Equal(got, []int64{0, wait, wait}) {
		t.Errorf("the waits for b and c, and the next event: %v", got)
	}
}

func TestTheStateKeepsTheActiveEpochAndTheFormerTermWhileTheyMatter(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Bootstrap, c.Term = true, 5*time.Second }, firstThree)
	f.epoch.Body = []byte("first")
	if s := f.l.Stored(); s.ActiveBody != nil || s.Fractions != nil {
		t.Errorf("without a change, the state is %+v", s)
	}
	f.adopt(f.child(firstThree))
	f.adopt(epochOf(3, f.epoch, firstThree))
	if s := f.restarted().l.Stored(); string(s.ActiveBody) != "first" || s.Term != 5*time.Second {
		t.Errorf("in the quarantine, during a change, the state is %+v", s)
	}
}

// With a limit of 30, a's fraction is a third.
func TestRuleOwnFraction_SurvivesARestartUnderTheActiveEpoch(t *testing.T) {
	f := three(t).quickRestart(true)
	f.wantCeilingUnder(scaling(2, f.epoch, 20, 20, 20), 20)
	version := f.l.StoredVersion()
	f.l.Control(f.now)
	if f.l.StoredVersion() != version {
		t.Error("each call of Control needs a save")
	}
}

func TestTenureAndPartsDescribeTheEffectOfTakeover(t *testing.T) {
	v := newVoters(t, 3, 50)
	l := v.all[a]
	want := func(when string, tenure Tenure, parts Parts) {
		t.Helper()
		got := l.Tenure(v.now)
		got.Until = 0
		if got != tenure || l.Parts(v.now, 0) != parts {
			t.Errorf("%s: got %+v and %+v, want %+v and %+v", when, got, l.Parts(v.now, 0), tenure, parts)
		}
	}
	want("all are alive", Tenure{On: true, Held: true, Votes: 3, Needed: 2}, Parts{Hard: 6 * unit, Soft: 6 * unit})
	v.split(c)
	v.run(termAndMargin)
	want("c is gone", Tenure{On: true, Held: true, Votes: 2, Needed: 2}, Parts{Hard: 6 * unit, Soft: 6 * unit, Taken: 3 * unit})
	v.split(a)
	v.run(termAndMargin)
	want("a is cut off", Tenure{On: true, Votes: 1, Needed: 2}, Parts{Hard: 6 * unit, Soft: 6 * unit, GivenUp: 6 * unit})

	v, state, _ := afterHandover(t)
	v.start(c, state)
	l = v.all[c]
	want("c has restarted after its handover", Tenure{On: true, Returning: true, Votes: 1, Needed: 2}, Parts{})

	v = newVoters(t, 3, 50)
	l = v.all[a]
	l.Leave()
	v.run(round)
	want("a has handed over", Tenure{On: true, Leaving: true, HandedOver: true, Votes: 3, Needed: 2}, Parts{Soft: 12 * unit, GivenUp: 12 * unit})
	if l.Continuable() {
		t.Error("a quick restart may follow the handover")
	}

	v = newVoters(t, 3, -1)
	l = v.all[a]
	want("no takeover", Tenure{}, Parts{})
}
