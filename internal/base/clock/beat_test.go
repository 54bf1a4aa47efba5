package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPeriodicTasksAlignAndNeverRunTwicePerPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 3000 {
			wait := UntilBeat(time.Second)
			if at := time.Now().Add(wait); at.Nanosecond() != 0 || wait < time.Second/2 || wait >= 3*time.Second/2 {
				t.Fatalf("waits %v, until %v", wait, at)
			}
			<-time.After(999 * time.Microsecond)
		}
	})
}
