package loanbook

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Each row extends the schedule. A caller enforces the schedule that it read at the last report.
func TestACallerLearnsOfAnExtendedScheduleBeforeItsRateEndsAndWithoutManyReports(t *testing.T) {
	const horizon, lease, rows = 1000, 3000, 10_000
	var b Book
	var enforced Step
	reports := 0
	for now := range int64(rows) {
		b.SetOwnSteps(now, []Step{{now + lease, 5}, {model.Forever, 0}}, horizon)
		if b.TakeChanged() {
			enforced = Step{now + lease, 5}
			reports++
		}
		if enforced.Until < now+horizon {
			t.Fatalf("at %d, the caller's rate ends at %d, within the horizon", now, enforced.Until)
		}
	}
	if reports > rows/100 {
		t.Errorf("%d of %d rows were reported", reports, rows)
	}
}

// The caller would otherwise enforce more than the votes allow, or lose its rate although they allow it.
func TestAChangeThatTheCallerCannotWaitForIsReportedAtOnce(t *testing.T) {
	const horizon = 400
	for name, c := range map[string]struct {
		now  int64
		next Step
		want bool
	}{
		"the same, and about to end": {999, Step{1000, 5}, false},
		"longer, and about to end":   {999, Step{1001, 5}, true},
		"shorter":                    {0, Step{999, 5}, true},
		"a lower rate":               {0, Step{1000, 4}, true},
		"a higher rate":              {0, Step{1000, 6}, true},
	} {
		var b Book
		b.SetOwnSteps(0, []Step{{1000, 5}, {model.Forever, 0}}, horizon)
		b.TakeChanged()
		b.SetOwnSteps(c.now, []Step{c.next, {model.Forever, 0}}, horizon)
		if got := b.TakeChanged(); got != c.want {
			t.Errorf("%s: reported: %v", name, got)
		}
	}
}

func TestFractionsWhoseProductsExceed64BitsAreComparedExactly(t *testing.T) {
	const limit = model.MaxRate - 1
	ascending := []Fraction{{}, {limit / 5, limit}, {limit / 3, limit}, {limit/3 + 1, limit}, {limit - 1, limit}}
	for i, f := range ascending {
		for j, g := range ascending {
			if got := Smaller(f, g); got != ascending[min(i, j)] {
				t.Errorf("the smaller of %v and %v is %v", f, g, got)
			}
		}
	}
}
