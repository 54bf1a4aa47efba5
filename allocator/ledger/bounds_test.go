package ledger

import (
	"errors"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

// The stored state comes from disk. Each value is accepted up to its bound, and not beyond.
func TestALedgerStartsOnlyWithinTheBoundsOfItsConfigurationAndState(t *testing.T) {
	f := three(t)
	earlier := EpochID{Hash: 1}
	pendingSince := func(active EpochID) func(*Config) {
		return func(c *Config) { c.Stored.Pending, c.Stored.Active = &Pending{}, active }
	}
	ceiling := func(r allocator.Rate) func(*Config) { return func(c *Config) { c.Stored.Ceilings[0].Ceiling = r } }
	fraction := func(base allocator.Rate) func(*Config) {
		return func(c *Config) { c.Stored.Fractions = []StoredFraction{{"origin", base, 5}} }
	}
	hard := func(ppm ...int64) func(*Config) { return func(c *Config) { c.Stored.HardPPM = ppm } }
	floor := func(inc uint64) func(*Config) { return func(c *Config) { c.Stored.Floors = []StoredFloor{{"b", inc}} } }
	for _, tc := range []struct {
		name  string
		edit  func(*Config)
		valid bool
	}{
		{"a negative ID", func(c *Config) { c.Self = -1 }, false},
		{"the last incarnation", func(c *Config) { c.Inc = MaxIncarnation }, true},
		{"a later incarnation", func(c *Config) { c.Inc = MaxIncarnation + 1 }, false},
		{"the longest durations", func(c *Config) { c.Term, c.Live, c.Stored.Term = MaxTerm, MaxTerm, MaxTerm }, true},
		{"a longer term", func(c *Config) { c.Term = MaxTerm + 1 }, false},
		{"a longer liveness window", func(c *Config) { c.Live = MaxTerm + 1 }, false},
		{"the largest margins", func(c *Config) { c.EpsPPM, c.Guard = 1_000_000, term/2 }, true},
		{"more drift", func(c *Config) { c.EpsPPM = 1_000_001 }, false},
		{"a guard above half the term", func(c *Config) { c.Guard = term/2 + 1 }, false},
		{"a negative stored term", func(c *Config) { c.Stored.Term = -1 }, false},
		{"a longer stored term", func(c *Config) { c.Stored.Term = MaxTerm + 1 }, false},
		{"the longest votes", func(c *Config) { c.Stored.Votes = &StoredVotes{Term: MaxTerm} }, true},
		{"longer votes", func(c *Config) { c.Stored.Votes = &StoredVotes{Term: MaxTerm + 1} }, false},
		{"a negative term of votes", func(c *Config) { c.Stored.Votes = &StoredVotes{Term: -1} }, false},
		{"a pending change", pendingSince(earlier), true},
		{"a pending change that is active", pendingSince(f.epoch.ID), false},
		{"a pending change of nothing", pendingSince(EpochID{}), false},
		{"the largest ceiling", ceiling(MaxRate), true},
		{"a larger ceiling", ceiling(MaxRate + 1), false},
		{"a negative ceiling", ceiling(-1), false},
		{"the whole limit", fraction(5), true},
		{"more than the limit", fraction(6), false},
		{"a negative fraction", fraction(-1), false},
		{"a ceiling that is all hard", hard(allocator.Whole), true},
		{"a hard part above the ceiling", hard(allocator.Whole + 1), false},
		{"a negative hard part", hard(-1), false},
		{"hard parts of two budgets", hard(0, 0), false},
		{"a peer's last incarnation", floor(MaxIncarnation), true},
		{"a later one", floor(MaxIncarnation + 1), false},
	} {
		cfg := config(f.dir)
		cfg.Inc, cfg.Stored = incA+1, store(t, f.l)
		tc.edit(&cfg)
		if _, err := New(cfg, f.epoch, 0); (err == nil) != tc.valid {
			t.Errorf("%s: got the error %v, want valid: %v", tc.name, err, tc.valid)
		}
	}
}

func TestANewIncarnationIsAboveAllKnownOnesAndWithinTheBound(t *testing.T) {
	byClock := NewIncarnation(5000, 7)
	if got, err := IncarnationAbove(1, 5000, 7); got != byClock || err != nil {
		t.Errorf("long after the last start: got %d and %v, want the clock's %d", got, err, byClock)
	}
	if err := three(t).l.Restart(0, MaxIncarnation+1); !errors.Is(err, ErrIncarnation) {
		t.Errorf("a restart above the bound: %v", err)
	}
}

func TestACallWithTheWrongNumberOfValuesPanics(t *testing.T) {
	l := three(t).l
	for name, call := range map[string]func(){
		"Settle":    func() { l.Settle(0, 0, make([]allocator.Rate, 4)) },
		"SetDemand": func() { l.SetDemand(0, nil) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s has returned", name)
				}
			}()
			call()
		}()
	}
}

// The wire codec adds names to the directory before the ledger sees them in a row.
func TestANodeThatTheLedgerHasNotSeenHasNoLoansOrVotes(t *testing.T) {
	v := newVoters(t, 3, 50)
	l, stranger := v.all[a], v.dir.Intern("stranger")
	r := *v.all[b].Publish(v.now, 0)
	r.Node = stranger
	before, after := l.Foresee(0, &r)
	left, _ := l.HasLeft(stranger)
	rates := []allocator.Rate{l.Lent(v.now, 0, stranger), l.Borrowed(v.now, 0, stranger), l.HeldFrom(stranger), before.Amount, after.Amount}
	votes := []Vote{l.VoteOf(a, stranger), l.VoteOf(stranger, a), l.Verdict(v.now, stranger)}
	if slices.Max(rates) != 0 || slices.Max(votes) != NoVote || left || l.Dealing(stranger) {
		t.Errorf("got the rates %v and the votes %v; left: %v", rates, votes, left)
	}
	if l.PeerRow(stranger) != nil || l.WholeRow(stranger) != nil || l.HighestOf(stranger) != 0 || !l.NewLife(&r) {
		t.Error("the ledger claims to know the node")
	}
	if l.NewLife(l.Publish(v.now, 0)) {
		t.Error("the node's own row counts as a peer's restart")
	}
}

func TestForeseeFindsNoLoanInARowThatMergeWouldRefuse(t *testing.T) {
	f := three(t)
	f.meet()
	for name, spoil := range map[string]func(*Row){
		"a negative node":    func(r *Row) { r.Node = -1 },
		"no section":         func(r *Row) { r.Sections = nil },
		"a copy for another": func(r *Row) { r.Only, r.Heard = &Entry{c, r.Heard[a]}, nil },
	} {
		r := f.row(b, incB, 2, f.seq(), f.epoch, Loan{a, unit})
		spoil(r)
		if _, after := f.l.Foresee(0, r); after.Amount != 0 {
			t.Errorf("%s: got %+v", name, after)
		}
	}
}

func TestAnExtensionFieldIsReadOnlyIfItIsComplete(t *testing.T) {
	whole := Tagged(nil).With(TagSteering, []byte{1}).With(TagTenants, nil).With(TagTenants, make([]byte, 20))
	if want := 1 + 1 + 2 + 20; len(whole) != want || len(whole.Part(TagTenants)) != 20 {
		t.Errorf("got %x, want %d bytes", whole, want)
	}
	for size := range whole {
		if part := whole[:size:size].Part(TagTenants); part != nil {
			t.Errorf("the first %d bytes have the part %x", size, part)
		}
	}
	if part := (Tagged{byte(TagTenants)}).Part(TagTenants); part != nil {
		t.Errorf("a field without bytes gives %#v", part)
	}
}
