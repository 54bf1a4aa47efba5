package origin

import (
	"testing"
	"time"
)

func TestAThrottleTakesItsRateAndOneBurst(t *testing.T) {
	limited, none, admitted := throttle{every: int64(10 * time.Millisecond)}, throttle{}, 0
	for at := time.Hour; at < time.Hour+10*time.Second; at += time.Millisecond {
		if limited.admits(int64(at)) {
			admitted++
		}
		if !none.admits(int64(at)) {
			t.Fatal("the zero value throttles")
		}
	}
	if admitted != 1025 {
		t.Errorf("it took %d in 10 s at 100 a second", admitted)
	}
}
