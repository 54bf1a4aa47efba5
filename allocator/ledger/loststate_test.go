package ledger

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

// ackedWithoutState merges b's acknowledgement of ep, sent while b has lost its persisted state and
// is not yet proved.
func (f *fixture) ackedWithoutState(ep *Epoch) {
	f.Helper()
	r := f.row(b, incB, 1, 0, ep)
	r.Recovering = true
	f.merge(r)
}

func TestRuleLostWitness_DelaysAForcedRemovalUntilItIsProved(t *testing.T) {
	f := three(t)
	e2 := f.child(map[NodeID]allocator.Rate{a: 20, b: 10})
	e2.Forced = map[NodeID]uint64{c: incC}
	f.adopt(e2)
	f.now = leaseWait(f.l, term)
	f.ackedWithoutState(e2)
	f.wantEnforced(10)
	if !f.l.LostWitness(b) {
		t.Error("b is not named as the reason")
	}
	f.ackedBy(e2, b)
	f.wantEnforced(20)
}

func TestRuleLostWitness_CountsOnceAllOthersHaveRecordedItsIncarnation(t *testing.T) {
	f := three(t)
	e2 := f.child(map[NodeID]allocator.Rate{a: 20, b: 5, c: 5})
	f.adopt(e2)
	f.ackedWithoutState(e2)
	for i, step := range []struct {
		heard uint64
		want  allocator.Rate
	}{{0, 10}, {incB - 1, 10}, {incB, 20}} {
		r := f.row(c, incC, uint64(i+1), 0, e2)
		r.Heard[b].Inc = step.heard
		f.merge(r)
		f.wantEnforced(step.want)
	}
}

func TestRuleReplacedWitness_DoesNotCountUntilItsNewIncarnationVouches(t *testing.T) {
	f := newFixture(t, bootstrapped, five).restarted()
	seq := f.publish().Seq
	f.merge(f.row(b, incB, 1, seq, f.epoch))
	r := f.row(c, incC, 1, seq, f.epoch)
	r.Heard[b] = Heard{Inc: incB + 1, Seq: 1}
	f.merge(r)
	f.wantEnforced(0)
	f.merge(f.row(b, incB+1, 2, seq, f.epoch))
	f.wantEnforced(10)
}
