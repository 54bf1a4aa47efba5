package keylimits

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/model/api"
)

func TestALongerDeadlineEndsItsAlarm(t *testing.T) {
	inWorld(t, func(w *world) {
		const roundTrip = 80 * time.Millisecond
		w.delay = roundTrip / 2
		a, b, c := w.startAll()
		time.Sleep(5 * time.Second)
		// flood returns the most requests that one key has got from all nodes together.
		flood := func(deadline time.Duration) (most int) {
			for i := range 6 {
				admitted := 0
				for k := range 3 * perHour {
					l := []*node{a, b, c}[k%3].Service().Limits()
					e := l.Entries[0]
					charges, _ := e.AppendCharges(nil, e.Hash(fmt.Append(nil, deadline, i)), "", 1)
					if l.Decide(&keylimit.WaitContext{Context: context.Background(), Until: time.Now().Add(deadline)}, charges) {
						admitted++
					}
				}
				most = max(most, admitted)
			}
			return most
		}
		flood(20 * time.Millisecond)
		if got := a.alarmsAfter(time.Second); !slices.Equal(got, []api.AlarmKind{api.AlarmKeyDeadline}) {
			t.Errorf("a short deadline raises %v", got)
		}
		if got := flood(4 * roundTrip); got != perHour {
			t.Errorf("a key gets %d of %d with the advised deadline", got, perHour)
		}
		if got := a.alarmsAfter(5 * time.Minute); got != nil {
			t.Errorf("%v last", got)
		}
	})
}
