package loanbook

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Each row extends the schedule. A caller must learn of that before the rate that it enforces ends.
func TestAnExtendedScheduleIsReportedAFewTimesInEachHorizon(t *testing.T) {
	const horizon = 400
	for name, c := range map[string]struct {
		now  int64
		next Step
		want bool
	}{
		"the same":                          {900, Step{1000, 5}, false},
		"slightly longer":                   {0, Step{1100, 5}, false},
		"longer by a quarter of a horizon":  {0, Step{1101, 5}, true},
		"slightly longer, and about to end": {601, Step{1001, 5}, true},
		"shorter":                           {0, Step{999, 5}, true},
		"another rate":                      {0, Step{1000, 6}, true},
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
			if got := smaller(f, g); got != ascending[min(i, j)] {
				t.Errorf("the smaller of %v and %v is %v", f, g, got)
			}
		}
	}
}
