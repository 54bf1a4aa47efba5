package loanbook

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

func TestASmallBudgetIsLentToTheLastUnit(t *testing.T) {
	for _, total := range []allocator.Rate{0, 1, 1 << 20, 1<<21 - 1} {
		if got := granularityOf(total); got != 1 {
			t.Errorf("budget %d: grain %d", total, got)
		}
	}
}
