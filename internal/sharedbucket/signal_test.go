package sharedbucket_test

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestEachRaisedSignalIsTakenOnce(t *testing.T) {
	signals := sharedbucket.NewSignals(200)
	for _, i := range []int{199, 0, 63, 64, 0, 3} {
		signals.Of(i, nil).Raise()
	}
	for _, want := range [][]int{{0, 3, 63, 64, 199}, nil} {
		if got := slices.Collect(signals.Take()); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestASignalWakesTheControlLoopOnceAfterEachArming(t *testing.T) {
	wakes := 0
	wakeup := &sharedbucket.Wakeup{Wake: func() { wakes++ }}
	signal := sharedbucket.NewSignals(1).Of(0, wakeup)
	for _, armed := range []bool{false, true, true, false} {
		wakes = 0
		wakeup.Arm(armed)
		signal.Raise()
		wantEqual(t, "woken", wakes == 1, armed)
		wantEqual(t, "triggered", wakeup.Triggered(), armed)
		signal.Raise()
		wantEqual(t, "woken again", wakes > 1, false)
		wantEqual(t, "triggered again", wakeup.Triggered(), false)
	}
}
