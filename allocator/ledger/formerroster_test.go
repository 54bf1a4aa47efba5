package ledger

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

var (
	firstThree = map[NodeID]allocator.Rate{a: 10, b: 10, c: 10}
	firstFour  = map[NodeID]allocator.Rate{a: 10, b: 10, c: 10, d: 10}
)

// restarted returns a's next incarnation, with its persisted state and past its quarantine.
func (f *fixture) restarted() *fixture {
	f.Helper()
	s := store(f.T, f.l)
	next := startFixture(f.T, func(c *Config) { c.Inc, c.Stored = f.l.Incarnation()+1, s }, f.dir, f.l.Epoch())
	next.now = leaseWait(next.l, term)
	return next
}

func TestRuleFormerRoster_MustKnowOfARestartUntilAllHaveActivated(t *testing.T) {
	for name, before := range map[string]map[NodeID]allocator.Rate{"e leaves": five, "d joins": firstThree} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, bootstrapped, before)
			e2 := f.child(firstFour)
			f.adopt(e2)
			notActive := f.publish()
			for id := b; id <= e; id++ {
				r := f.row(id, 1000*uint64(id+1), 1, notActive.Seq, e2)
				r.Extra = notActive.Extra
				f.merge(r)
			}
			if f.l.Active() != e2.ID || slices.Equal(f.publish().Extra, notActive.Extra) {
				t.Fatal("the change is not active, or rows do not show it")
			}
			restartBeforeDAlone := func(want allocator.Rate) {
				t.Helper()
				next := f.restarted()
				next.merge(next.row(d, 4000, 2000, next.publish().Seq, e2))
				next.wantEnforced(want)
			}
			restartBeforeDAlone(0)
			f.witnessed(e2, 3) // the witnesses' rows show that they have activated the change
			restartBeforeDAlone(10)
		})
	}
}

func TestANodeOutsideTheRosterNeedsHalfOfItAsWitnesses(t *testing.T) {
	f := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{b: 10, c: 10, d: 10}).restarted()
	for i, want := range []bool{false, true} {
		f.witnessed(f.epoch, i+1)
		if f.l.Usable() != want {
			t.Errorf("proved by %d of three: %v", i+1, !want)
		}
	}
}
