package ledger

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

// c lends 5 to b, which has released 3 of them in its row 7. b's target is 5 above its base.
func TestALenderReplacesWhatABorrowerHasReleasedToAnother(t *testing.T) {
	for name, tc := range map[string]struct {
		releases  []Cap
		cHasHeard uint64
		want      allocator.Rate
	}{
		"no release":                 {nil, 6, 0},
		"c has not received it":      {[]Cap{{c, 7, 2 * unit}}, 6, 3},
		"c has lent anew after that": {[]Cap{{c, 7, 2 * unit}}, 7, 0},
	} {
		f := three(t)
		seq := f.publish().Seq
		borrower, lender := f.row(b, incB, 7, seq, f.epoch), f.row(c, incC, 1, seq, f.epoch, Loan{b, 5 * unit})
		borrower.Sections[0].Caps = tc.releases
		lender.Heard[b] = Heard{Inc: incB, Seq: tc.cHasHeard}
		f.merge(borrower)
		f.merge(lender)
		f.settle(5, 15, 5)
		if got := loanTo(f.publish().Sections[0].Loans, b); got != tc.want*unit {
			t.Errorf("%s: a lends %d, want %d units", name, got, tc.want)
		}
	}
}

func TestABorrowerFirstReleasesTheLoansOfNodesThatAreNoMembers(t *testing.T) {
	f := three(t)
	seq := f.publish().Seq
	f.merge(f.row(b, incB, 1, seq, f.epoch, Loan{a, 3 * unit}))
	f.merge(f.row(d, 4000, 1, seq, f.epoch, Loan{a, 3 * unit}))
	f.settle(14, 7, 10)
	if fromB, fromD := f.l.Borrowed(f.now, 0, b), f.l.Borrowed(f.now, 0, d); fromB != 3*unit || fromD != unit {
		t.Errorf("a keeps %d from b and %d from d", fromB, fromD)
	}
}

func TestALoanThatHasExpiredIsNeitherCountedNorReleased(t *testing.T) {
	f := three(t)
	f.merge(f.row(b, incB, 1, f.publish().Seq, f.epoch, Loan{a, 3 * unit}))
	f.now += int64(term)
	f.merge(f.row(c, incC, 1, f.publish().Seq, f.epoch, Loan{a, 3 * unit}))
	_, released := f.l.Settle(f.now, 0, []allocator.Rate{12 * unit, 10 * unit, 7 * unit})
	if released != unit {
		t.Errorf("%d are released, want 1 unit", released)
	}
	f.wantEnforced(12)
}

func TestForeseeCountsAReleaseAndTheKillSwitch(t *testing.T) {
	f := three(t)
	f.merge(f.row(b, incB, 1, f.publish().Seq, f.epoch, Loan{a, 5 * unit}))
	f.settle(12, 5, 10)
	announced := f.publish().Seq
	want := func(what string, heard uint64, units allocator.Rate) {
		t.Helper()
		if _, after := f.l.Foresee(0, f.row(b, incB, 2, heard, f.epoch, Loan{a, 5 * unit})); after.Amount != units*unit {
			t.Errorf("%s: got %+v, want %d units", what, after, units)
		}
	}
	want("the lender has not received the release", announced-1, 2)
	want("it has", announced, 5)
	f.l.Freeze(true)
	want("frozen", announced, 0)
}

func TestANodeKeepsAnnouncingAReleaseUntilTheLenderHasReceivedIt(t *testing.T) {
	f := three(t)
	f.merge(f.row(b, incB, 1, f.publish().Seq, f.epoch, Loan{a, 5 * unit}))
	f.settle(10, 10, 10)
	f.publish()
	if r := f.publish(); len(r.Sections[0].Caps) != 1 || !f.l.Dealing(b) || f.l.Dealing(c) {
		t.Errorf("the second row has %+v; Dealing is %v", r.Sections[0], f.l.Dealing(b))
	}
	f.merge(f.row(b, incB, 2, f.seq(), f.epoch))
	if r := f.publish(); len(r.Sections[0].Caps) != 0 || !f.l.Quiet() {
		t.Errorf("afterwards the row has %+v; Quiet is %v", r.Sections[0], f.l.Quiet())
	}
}

// A caller reads News once for all rows that it has merged.
func TestALaterRowDoesNotClearTheNewsOfAnEarlierOne(t *testing.T) {
	for name, later := range map[string][]Loan{"without a loan": nil, "with the same loan": {{a, unit}}} {
		f := three(t)
		f.meet()
		f.lendToB(2)
		f.merge(f.row(b, incB, 2, f.seq(), f.epoch, later...))
		f.l.News(0)
		f.merge(f.row(b, incB, 3, f.seq(), f.epoch, later...))
		if f.l.News(0) {
			t.Errorf("%s: a repeated row is news", name)
		}
		f.merge(f.row(c, incC, 2, f.seq(), f.epoch, Loan{a, unit}))
		f.merge(f.row(b, incB, 4, f.seq(), f.epoch, later...))
		if !f.l.News(0) {
			t.Errorf("%s: the new loan is no news", name)
		}
	}
}

func TestRuleLoanWithinTenure_NoSoftPartIsLentWhileTakeoverIsBeingTurnedOff(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.all[c].DeferAck(1 << 60)
	v.adopt(softEpoch(2, v.epoch, -1, a, b, c))
	v.busy = a
	v.run(5 * round)
	v.want(24, 6, 6)
}

func TestAFrozenNodeNeitherMakesThePlannedLoansNorExpectsNewOnes(t *testing.T) {
	f := three(t)
	f.meet()
	f.settle(8, 12, 10)
	f.l.Freeze(true)
	_, after := f.l.Foresee(0, f.row(c, incC, 2, f.seq(), f.epoch, Loan{a, unit}))
	if save, r := f.l.Remember(f.now), f.publish(); save || len(r.Sections[0].Loans) > 0 || after.Amount != 0 {
		t.Errorf("a save is needed: %v; the row has %+v; the node expects %+v", save, r.Sections[0], after)
	}
}

func TestANewLoanLeavesThoseToLaterMembersAsTheyAre(t *testing.T) {
	f := three(t)
	f.meet()
	f.settle(7, 10, 13)
	f.publish()
	f.settle(5, 12, 13)
	f.wantLoans(Loan{b, 2}, Loan{c, 3})
}

func TestRuleCountEachIncarnation_ALargerLoanDoesNotReplaceOneToAnEarlierIncarnation(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(2)
	f.merge(f.row(b, incB+1, 7, f.seq(), f.epoch))
	f.settle(5, 13, 10)
	f.publish()
	f.wantOut(5)
}

func TestALivenessWindowAboveTheTermKeepsAPeerLiveButGivesItNoLoanThatHasEnded(t *testing.T) {
	f := newFixture(t, func(cfg *Config) { cfg.Bootstrap, cfg.Live = true, 5*term }, firstThree)
	f.meet()
	for range 4 {
		f.now += int64(term)
		f.publish()
	}
	f.settle(8, 12, 10)
	if r := f.publish(); !f.l.Live(f.now, b) || len(r.Sections[0].Loans) > 0 {
		t.Errorf("b is live: %v; the row has %+v", f.l.Live(f.now, b), r.Sections[0])
	}
}
