package stress

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/testbed/peers/measure"
)

func TestAShortStressKeepsTheBound(t *testing.T) {
	c := Case("stress/x", "by the clock", clock.NewBoot().Now, true, 50*time.Millisecond)
	f, err := c.Run(t.Context(), 5, nil)
	if err != nil {
		t.Fatal(err)
	}
	if r := c.Expectations[0].Check(f); r.State != measure.OK || r.Expectation.Goal != float64(runtime.GOMAXPROCS(0)) {
		t.Errorf("%v tokens above the bound: %v", r.Value, r.State)
	}
	if admitted := c.Expectations[3].Check(f).Value; admitted <= 0 {
		t.Error("nothing was admitted")
	}
}

// A clock that runs ten times too fast lets ten times the rate through. The stress test must detect
// that, or it could detect no excess at all.
func TestTooManyTokensAreSeen(t *testing.T) {
	now := clock.NewBoot().Now
	start := now()
	o, err := runStress(t.Context(), func() int64 { return start + 10*(now()-start) }, false, 100*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	if o.over < o.rate/100 {
		t.Errorf("%d of %d tokens over at a rate of %d/s by a clock that is ten times as fast", o.over, o.admitted, o.rate)
	}
}

func TestAnInterruptedStressSaysSo(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := runStress(ctx, clock.NewBoot().Now, false, time.Hour); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want that it was cancelled", err)
	}
}
