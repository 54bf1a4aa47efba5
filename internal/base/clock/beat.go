package clock

import "time"

// UntilBeat returns how long a periodic chore should wait: between half a period and one and a half.
// Chores that wait so fall on the same instants, and an idle process wakes once for all of them.
// Waking costs it more than they do.
func UntilBeat(period time.Duration) time.Duration {
	wait := period - time.Duration(time.Now().UnixNano())%period
	if wait < period/2 { // the wall clock may run a little slower than timers do
		wait += period
	}
	return wait
}
