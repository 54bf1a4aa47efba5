package demo

import (
	"testing"

	"gonum.org/v1/gonum/floats"
)

func TestTheLimitFollowsWhatTheMachineCarries(t *testing.T) {
	p := script(limitMost, 1)
	for carries, want := range map[int64]int64{0: limitLeast, 10_000: limitLeast, 20_000: 500, 35_000: 900, 36_000: limitMost, 1e6: limitMost} {
		if got := fittingLimit(&p, carries); got != want {
			t.Errorf("at %d bare requests/s the limit is %d, want %d", carries, got, want)
		}
	}
	peak := 0.0
	for _, ph := range p.phases {
		peak = max(peak, floats.Sum(ph.rates[confirmed])+floats.Sum(ph.rates[uncleared]))
	}
	if got := int64(100*peak/limitMost + 0.5); got != offeredMost {
		t.Errorf("the script offers %d %% of the limit, and sizing counts on %d %%", got, offeredMost)
	}
}
