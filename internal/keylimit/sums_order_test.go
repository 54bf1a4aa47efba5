package keylimit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func TestAnAdditionDoesNotOvertakeASubtractionWhosePacketIsLost(t *testing.T) {
	for node := range 3 {
		synctest.Test(t, func(t *testing.T) {
			m := keylimittest.Three(t, time.Millisecond)[node]
			sums := m.Sums()
			add := func(hits int64) *keylimit.Charge {
				charges := []keylimit.Charge{sums.NewCharge([]byte("ada"), 10, time.Hour, time.Hour)}
				charges[0].Cost = hits
				sums.Add(t.Context(), time.Now().Add(time.Second), charges)
				return &charges[0]
			}
			first := add(5)
			m.Kill()
			sums.Subtract(t.Context(), first, 7)
			m.Stats() // wakes the goroutine that sends packets, as any other request would
			synctest.Wait()
			m.Reconnect()
			now := add(3).Total()
			time.Sleep(time.Second)
			if later := add(0).Total(); now != 3 || later != 3 {
				t.Errorf("node %d: the total is %d, and later %d; want 3", node, now, later)
			}
		})
	}
}
