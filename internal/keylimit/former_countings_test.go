package keylimit_test

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestTheCountOfAFormerCountingIsResetOrSaysThatItIsNotAndEndsWithItsDay(t *testing.T) {
	daily := policy.Limit{Name: "l", Default: policy.Allowed{Amounts: []policy.Amount{{Units: 5, Calendar: calendar.Day}}}}
	for _, former := range []policy.Counting{{CountsStatus: true}, {Strict: true}} {
		old := daily
		old.Strict = former.Strict
		if former.CountsStatus {
			old.CountStatus = []int{200}
		}
		n := keylimittest.New(t, true, old)
		chargesOf := func(l *keylimit.Limits, cost int64) []keylimit.Charge {
			charges, _ := l.Entries[0].AppendCharges(nil, l.Entries[0].Hash([]byte("k")), "", cost)
			return charges
		}
		before := n.Limits()
		countings := policy.FormerCountings(nil, []policy.Limit{old}, []policy.Limit{daily}, before.Wall())
		after := keylimit.NewLimits([]policy.Limit{daily}, keylimit.Environment{Counter: before.Counter, Wall: before.Wall, Countings: countings})
		if !before.Decide(t.Context(), chargesOf(before, 5)) || after.Decide(t.Context(), chargesOf(after, 1)) {
			t.Errorf("%+v: the day is not kept", former)
		}
		err := after.Reset(t.Context(), chargesOf(after, 0))
		if admitted := after.Decide(t.Context(), chargesOf(after, 1)); admitted == former.Strict || errors.Is(err, keylimit.ErrStrict) != former.Strict {
			t.Errorf("%+v: after a reset with the result %v, a request is admitted: %v", former, err, admitted)
		}
		n.Advance(48 * time.Hour)
		if chargesOf(after, 1)[0].HasFormerCounts() {
			t.Errorf("%+v: a later day still reads the former count", former)
		}
	}
}
