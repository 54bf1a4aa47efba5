package ledger

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

func TestRuleWaitSet_OnlyRowsOfAwaitedNodesUnderTheAdoptedEpochCount(t *testing.T) {
	all, remaining := []NodeID{a, b, c}, []NodeID{a, b}
	for name, tc := range map[string]struct {
		from       NodeID
		underFirst bool
		wait, want []NodeID
	}{
		"a member waits for another node":     {b, false, []NodeID{a, b, c, e}, []NodeID{a, b, c, e}},
		"under an earlier epoch":              {b, true, []NodeID{a, b, c, e}, all},
		"an outsider waits for it":            {d, false, []NodeID{a, b, c, e}, all},
		"a member has activated the removal":  {b, false, remaining, remaining},
		"it omits c under an earlier epoch":   {b, true, remaining, all},
		"a row that does not have a wait set": {b, false, nil, all},
	} {
		f := three(t)
		removal := f.child(firstTwo)
		f.adopt(removal)
		if tc.underFirst {
			removal = f.epoch
		}
		f.mergeWith(tc.from, removal, tc.wait)
		if got := f.l.Concerned(); !slices.Equal(got, tc.want) {
			t.Errorf("%s: the node waits for %v, want %v", name, got, tc.want)
		}
	}
}

func TestANodeOutsideTheEpochsDoesNotDelayAnActivation(t *testing.T) {
	for _, version := range []uint64{2, 3} { // 3 replaces a rival
		f := newFixture(t, bootstrapped, map[NodeID]allocator.Rate{a: 10, c: 10, d: 10})
		change := epochOf(version, f.epoch, map[NodeID]allocator.Rate{a: 20, c: 5, d: 5})
		f.adopt(change)
		outsider := f.row(b, incB, 1, 0, f.epoch)
		outsider.Heard[c].Inc = incC + 1
		f.merge(outsider)
		for _, id := range []NodeID{c, d} {
			r := f.row(id, 1000*uint64(id+1), 1, f.publish().Seq, change)
			r.Heard[b].Inc = incB + 1
			r.Heard[c].Inc, r.Heard[d].Inc = incC, 4000
			r.Recovering = id == c
			f.merge(r)
		}
		f.wantEnforced(20)
		if got := f.publish().Extra; slices.Contains(got, b) {
			t.Errorf("the row waits for %v", got)
		}
	}
}

func TestRuleRecallBeforeAck_ANodeActivatesNothingBeforeItsOwnAcknowledgement(t *testing.T) {
	f := three(t)
	f.l.DeferAck(ms)
	change := f.child(map[NodeID]allocator.Rate{a: 20, b: 5, c: 5})
	f.adopt(change)
	f.ackedBy(change, b, c)
	f.wantEnforced(10)
	f.now = ms
	f.l.Control(f.now)
	f.wantEnforced(20)
}

func TestRuleRivalChange_ANodeThatIsDeclaredDeadNeedNotRecordTheOthers(t *testing.T) {
	f := three(t)
	removal := epochOf(3, f.epoch, map[NodeID]allocator.Rate{a: 20, b: 10})
	removal.Forced = map[NodeID]uint64{c: incC}
	f.adopt(removal)
	f.now = leaseWait(f.l, term)
	f.mergeWith(b, removal, []NodeID{a, b, c})
	f.wantEnforced(20)
}

func TestRuleRivalChange_AlsoAppliesIfOnlyAWaitSetShowsTheRival(t *testing.T) {
	f := three(t)
	change := f.child(map[NodeID]allocator.Rate{a: 20, b: 5, c: 5})
	f.adopt(change)
	for _, id := range []NodeID{b, c, d} {
		f.mergeWith(id, change, []NodeID{a, b, c, d})
	}
	f.wantEnforced(10)
	for _, id := range []NodeID{b, c, d} {
		r := f.row(id, 1000*uint64(id+1), 50, f.seq(), change)
		r.Heard[b].Inc, r.Heard[c].Inc, r.Heard[d].Inc = incB, incC, 4000
		f.merge(r)
	}
	f.wantEnforced(20)
}

func TestPendingRecordsHowTakeoverDiffersAmongAllPendingEpochs(t *testing.T) {
	type setting struct {
		percent int64 // negative without takeover
		base    allocator.Rate
	}
	for name, tc := range map[string]struct {
		epochs           []setting // the first is active
		retuned, resized bool
		leastLimit       allocator.Rate // 0 for no bound
	}{
		"no change":                {[]setting{{50, 12}, {50, 12}}, false, false, 0},
		"no takeover":              {[]setting{{-1, 12}, {-1, 6}}, false, false, 0},
		"a lower limit":            {[]setting{{50, 12}, {50, 6}}, true, true, 18},
		"and the same again":       {[]setting{{50, 12}, {50, 6}, {50, 6}}, true, true, 18},
		"a higher limit, twice":    {[]setting{{50, 12}, {50, 20}, {50, 30}}, true, true, 36},
		"another percentage":       {[]setting{{50, 12}, {100, 12}}, true, false, 36},
		"turned on":                {[]setting{{-1, 12}, {0, 12}}, true, false, 0},
		"turned off":               {[]setting{{0, 12}, {-1, 12}}, true, false, 0},
		"turned off and on, twice": {[]setting{{50, 12}, {-1, 12}, {50, 12}, {50, 6}}, true, false, 0},
	} {
		var f *fixture
		var first *Epoch
		for i, s := range tc.epochs {
			ep := softEpoch(uint64(1+i), first, s.percent, a, b, c)
			ep.Budgets[0].Base = slices.Repeat([]allocator.Rate{s.base * unit}, 3)
			if i == 0 {
				f, first = startFixture(t, bootstrapped, directory(), ep), ep
			}
			f.adopt(ep)
		}
		got := f.l.Stored().Pending
		var limit allocator.Rate
		for _, least := range got.Least {
			limit = least.Limit
		}
		if (got.Retuned != nil) != tc.retuned || (got.Resized != nil) != tc.resized || limit != tc.leastLimit*unit {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestRuleRivalChange_EndsOnceAMemberHasActivatedTheChange(t *testing.T) {
	f := newFixture(t, bootstrapped, firstFour)
	removal := epochOf(3, f.epoch, map[NodeID]allocator.Rate{a: 20, b: 10, c: 10})
	f.adopt(removal)
	f.ackedBy(removal, b, c)
	f.wantEnforced(20)
}

func TestABudgetMayBeMissingFromSeveralPendingEpochs(t *testing.T) {
	first := twoBudgets(1, nil, "origin", "search")
	f := startFixture(t, bootstrapped, directory(), first)
	f.adopt(twoBudgets(2, first, "search"))
	f.adopt(twoBudgets(3, first, "search"))
	if r := f.publish(); len(r.Sections) != 1 || r.Sections[0].Ceiling == 0 || !slices.Equal(f.l.Stored().Pending.Dropped, []string{"origin"}) {
		t.Errorf("the row has %+v, and the state %+v", r.Sections, f.l.Stored().Pending)
	}
}
