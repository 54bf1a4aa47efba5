package keylimit_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// daily returns a node with a limit of 100 per calendar day. Its clock starts at midnight.
func daily(t *testing.T) *keylimittest.Node {
	l := keylimittest.Limit(1)
	l.Default.Amounts = []policy.Amount{{Units: 100, Calendar: calendar.Day}}
	return keylimittest.New(t, true, l)
}

func decide(t *testing.T, n *keylimittest.Node, cost int64) *keylimit.Charge {
	charges, _ := n.Limits().Entries[0].AppendCharges(nil, keylimit.Key{ID: 1}, "", cost)
	n.Limits().Decide(t.Context(), charges)
	return &charges[0]
}

func TestTheCostOfALongRequestCountsUntilMidnight(t *testing.T) {
	for _, began := range []time.Duration{time.Hour, 24*time.Hour - time.Minute} {
		n := daily(t)
		n.Advance(began)
		long := decide(t, n, 0)
		n.Advance(10 * time.Minute)
		n.Limits().Correct(long, 60)
		n.Advance(24*time.Hour - (began+10*time.Minute)%(24*time.Hour) - time.Second)
		before := decide(t, n, 0).Remaining
		n.Advance(2 * time.Second)
		if after := decide(t, n, 0).Remaining; before != 40 || after != 100 {
			t.Errorf("begun at %v: %d are left before midnight and %d after it, want 40 and 100", began, before, after)
		}
	}
}

func TestHugeCostDoesNotResetAKey(t *testing.T) {
	n := daily(t)
	first, second := decide(t, n, 0), decide(t, n, 0)
	n.Limits().Correct(first, 150)
	n.Limits().Correct(second, math.MaxInt64)
	n.Advance(25 * time.Hour)
	if decide(t, n, 1).OK {
		t.Error("the debt is gone")
	}
}

func TestACountDoesNotPassToAnotherUnit(t *testing.T) {
	n := daily(t)
	first := n.Limits()
	inUnit := func(unit string) {
		l := first.Entries[0].Limit
		l.Unit = unit
		n.Set(keylimit.NewLimits([]policy.Limit{l}, keylimit.Environment{Counter: first.Counter, Wall: keylimittest.Start}))
	}
	for _, unit := range []string{"", "tokens", "bytes", "USD"} {
		inUnit(unit)
		if !decide(t, n, 60).OK {
			t.Errorf("in %q, the key begins with the count of another unit", unit)
		}
	}
	inUnit("tokens")
	if left := decide(t, n, 0).Remaining; left != 40 {
		t.Errorf("back in tokens, %d are left, want 40", left)
	}
	if e := n.Limits().Entries[0]; e.PossibleCharges(keylimit.Key{ID: 1}, 0)[0].ID != decide(t, n, 0).ID {
		t.Error("a reset would look at another count")
	}
}

func TestPrecomputedChargeEqualsComputedCharge(t *testing.T) {
	amounts := [][]policy.Amount{
		{{Units: 5, Period: time.Minute}},
		{{Units: 5, Calendar: calendar.Day}},
		{{Units: 5, Period: time.Second}, {Units: 50, Period: time.Hour}},
	}
	for _, l := range []policy.Limit{{}, {Burst: 3}, {Sliding: true}, {Strict: true}, {Unit: "tokens"}} {
		for _, l.Default.Amounts = range amounts {
			l.Per = []policy.Source{{From: policy.Client}}
			l.Plans = map[string]policy.Allowed{"gold": {Amounts: []policy.Amount{{Units: 9, Period: time.Minute}}}}
			now, resets := time.Unix(1e9, 0), resetOf(2)
			e := keylimit.NewLimits([]policy.Limit{l}, keylimit.Environment{Overrides: resets, Wall: func() time.Time { return now }}).Entries[0]
			now = now.Add(time.Hour)
			for _, plan := range []string{"", "gold"} {
				for _, key := range []keylimit.Key{{ID: 1}, {ID: uint64(resets)}, {ID: math.MaxUint64}} {
					want, _ := e.AppendCharges(nil, key, plan, 7) // a slice without capacity bypasses the precomputed charge
					if got, _ := e.AppendCharges(make([]keylimit.Charge, 1, 4), key, plan, 7); !slices.Equal(got[1:], want) {
						t.Errorf("%+v, plan %q, key %d:\ngot  %+v\nwant %+v", l, plan, key.ID, got[1:], want)
					}
				}
			}
		}
	}
}

// resetOf implements keylimit.Overrides with a reset for a single key.
type resetOf uint64

func (r resetOf) Find(key uint64) (keylimit.Override, bool) {
	return keylimit.Override{Reset: 1}, key == uint64(r)
}

func TestALimitWithoutHoldsAllocatesNothing(t *testing.T) {
	l := keylimittest.New(t, true, keylimittest.Limit(500)).Limits()
	charges, ctx := make([]keylimit.Charge, 0, 1), t.Context()
	for _, want := range []bool{true, false} {
		allocations := testing.AllocsPerRun(499, func() {
			if charges, _ = l.Entries[0].AppendCharges(charges[:0], keylimit.Key{ID: 1}, "", 1); l.Decide(ctx, charges) != want {
				t.Fatalf("got %+v", charges[0].Verdict)
			}
		})
		if allocations != 0 {
			t.Errorf("admitted: %v, allocations: %v", want, allocations)
		}
	}
}

func TestABurstScalesWithTheRateWhateverThePeriods(t *testing.T) {
	per := func(units int64, period time.Duration) policy.Allowed {
		return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: period}}}
	}
	for _, c := range []struct {
		base, plan policy.Allowed
		want       int64
	}{
		{per(5, time.Second), per(5, 2*time.Second), 5},
		{per(237, 100*time.Second), per(10, time.Second), 42},
		{per(100, time.Minute), per(5, time.Second), 30},
		{per(policy.MaxUnits/2, time.Second), per(policy.MaxUnits, policy.MaxPeriod), 1},
		{per(policy.MaxUnits/2, policy.MaxPeriod), per(policy.MaxUnits, time.Second), 20 * int64(policy.MaxPeriod/time.Second)},
	} {
		l := keylimittest.Limit(1)
		l.Burst, l.Default, l.Plans = 10, c.base, map[string]policy.Allowed{"p": c.plan}
		charges, _ := keylimittest.New(t, true, l).Limits().Entries[0].AppendCharges(nil, keylimit.Key{ID: 1}, "p", 1)
		if got := charges[0].Rule.Burst; got != c.want {
			t.Errorf("a burst of 10 at %v is %d at %v, want %d", c.base, got, c.plan, c.want)
		}
	}
}
