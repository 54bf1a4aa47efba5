package clock

import "time"

// UntilBeat returns the delay until the next multiple of period on the wall clock, between 0.5 and
// 1.5 periods. Periodic tasks that use it run at the same moments, so an idle process wakes once
// for all of them. Waking up costs more than the tasks themselves.
func UntilBeat(period time.Duration) time.Duration {
	wait := period - time.Duration(time.Now().UnixNano())%period
	if wait < period/2 { // the wall clock may run a little slower than timers do
		wait += period
	}
	return wait
}
