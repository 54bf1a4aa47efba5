package loop

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestACallIsRefusedOnlyIfItHasNoEffect(t *testing.T) {
	for name, c := range map[string]struct{ busy, work time.Duration }{
		"a quick call":              {0, 0},
		"a slow call":               {0, 5 * callTimeout},
		"a call that begins late":   {callTimeout - time.Millisecond, time.Second},
		"a loop that is never free": {5 * callTimeout, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls, took := make(Calls), false
			go func() {
				time.Sleep(c.busy)
				for f := range calls {
					f(Turn{})
				}
			}()
			_, err := Query(calls, func(Turn) (int, error) { time.Sleep(c.work); took = true; return 0, nil })
			time.Sleep(10 * callTimeout)
			synctest.Wait()
			close(calls)
			if took == errors.Is(err, ErrBusy) || took != (c.busy < callTimeout) {
				t.Errorf("%s: took effect %v, with the error %v", name, took, err)
			}
		})
	}
}
