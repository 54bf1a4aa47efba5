package demo

import (
	"testing"

	"gonum.org/v1/gonum/floats"
)

func TestTheLimitScalesWithMachineCapacity(t *testing.T) {
	p := script(maxLimit, 1)
	for capacity, want := range map[int64]int64{0: minLimit, 10_000: minLimit, 20_000: 600, 30_000: 900, 31_000: maxLimit, 1e6: maxLimit} {
		if got := fittingLimit(&p, capacity); got != want {
			t.Errorf("at %d bare requests/s the limit is %d, want %d", capacity, got, want)
		}
	}
	peak := 0.0
	for _, ph := range p.phases {
		peak = max(peak, floats.Sum(ph.rates[confirmed])+floats.Sum(ph.rates[uncleared]))
	}
	if got := int64(100*peak/maxLimit + 0.5); got != peakOfferedPercent {
		t.Errorf("the script offers %d %% of the limit, and sizing counts on %d %%", got, peakOfferedPercent)
	}
}
