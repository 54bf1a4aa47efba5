package clock

import "time"

// UntilBeat returns the delay until the next multiple of period on the wall clock, between 0.5 and
// 1.5 periods. Periodic tasks that use it run at the same moments, so an idle process wakes once
// for all of them. Waking up costs more than the tasks themselves.
func UntilBeat(period time.Duration) time.Duration {
	wait := period - time.Duration(time.Now().UnixNano())%period
	if wait < period/2 { // the previous timer may have fired just before its multiple of period, so skip that one
		wait += period
	}
	return wait
}
