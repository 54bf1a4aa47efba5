package ledger

import (
	"errors"
	"testing"

	"github.com/subak-io/subak/allocator"
)

func durable(cfg *Config) { cfg.Bootstrap, cfg.Durable = true, true }

// fullDisk returns the fixture of node a in a cluster of three. The node lent to b while its saves
// still succeeded, and its targets call for a loan to c as well.
func fullDisk(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t, durable, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	f.meet()
	f.lendToB(2)
	f.l.Saved()
	f.l.Hold(true)
	return f
}

func TestWhileSavesFailOnlyNamesOnDiskGetLoans(t *testing.T) {
	f := fullDisk(t)
	version := f.l.StoredVersion()
	f.settle(4, 13, 13)
	if !f.l.Remember(f.now) {
		t.Error("nothing to save, yet c has never had a loan")
	}
	r := f.publish()
	if toB, toC := loanTo(r.Sections[0].Loans, b), loanTo(r.Sections[0].Loans, c); toB != 3*unit || toC != 0 {
		t.Errorf("lends %d to b and %d to c, want 3 units and 0", toB, toC)
	}
	if f.l.StoredVersion() != version {
		t.Error("the row depends on state that is not on disk")
	}
	f.l.Saved() // the save of the borrowers that Remember added has succeeded
	f.l.Hold(false)
	r = f.publish()
	if toC := loanTo(r.Sections[0].Loans, c); toC != 3*unit || f.l.StoredVersion() != version {
		t.Errorf("after the save it lends %d to c, version moved: %v", toC, f.l.StoredVersion() != version)
	}
}

func TestRememberAddsTheNextBorrowersToStored(t *testing.T) {
	f := fullDisk(t)
	f.settle(4, 13, 13)
	f.l.Remember(f.now)
	if got := f.l.Stored().LentTo; len(got) != 2 {
		t.Errorf("stores loans to %v, want b and c", got)
	}
}

func TestWhileSavesFailANewIncarnationOfAPeerCountsAsLost(t *testing.T) {
	f := fullDisk(t)
	version := f.l.StoredVersion()
	r := f.row(b, incB+1, 1, f.seq(), f.epoch)
	if got := f.l.Merge(f.now, r); got != Unsaved {
		t.Fatalf("outcome %v, want unsaved", got)
	}
	if h := f.publish().Heard[b]; h.Inc != incB || f.l.StoredVersion() != version {
		t.Errorf("says that it heard incarnation %d of b", h.Inc)
	}
	f.l.Hold(false)
	if got := f.l.Merge(f.now, r); got != Applied {
		t.Errorf("once saves succeed: %v", got)
	}
}

func TestWhileSavesFailAnEpochWaitsAndItsRowsAreRead(t *testing.T) {
	f := fullDisk(t)
	next := epochOf(2, f.epoch, map[NodeID]allocator.Rate{a: 5, b: 15, c: 10})
	if err := f.l.Adopt(f.now, next); !errors.Is(err, ErrHeld) {
		t.Fatalf("adopt: %v", err)
	}
	if f.l.Epoch() != f.epoch || f.publish().Epoch != f.epoch.ID {
		t.Error("it was adopted")
	}
	f.merge(f.row(b, incB, 9, f.seq(), next))
	f.l.Hold(false)
	f.adopt(next)
	if f.l.Epoch() != next {
		t.Error("not adopted once saves succeed")
	}
}

func TestWhileSavesFailARestartedNodeStaysInQuarantineAndUnproved(t *testing.T) {
	f := fullDisk(t)
	stored := store(t, f.l)
	g := startFixture(t, func(cfg *Config) {
		cfg.Inc = incA + 1
		cfg.Durable = true
		cfg.Stored = stored
	}, f.dir, f.epoch)
	g.l.Hold(true)
	g.witnessed(f.epoch, 2)
	g.now = g.l.incarnation.QuarantineEnd() + 1
	g.l.Control(g.now)
	g.wantEnforced(0)
	g.l.Hold(false)
	g.l.Control(g.now)
	g.wantEnforced(10)
}
