package adapt

import (
	"time"
)

// unobservedWindow is the time over which admitted and observed requests are compared to set
// Origin.unobserved.
const unobservedWindow = int64(10 * time.Second)

// coreState holds the fields of an Origin that only the core's goroutine uses.
type coreState struct {
	admitted func() int64
	limit    int64 // at the last NoteLimit

	counted              struct{ admitted, calls, paid int64 } // at the last Tally
	unseen               int64                                 // unobserved admitted units that do not yet add up to one request
	admittedAt, followed int64                                 // when a request was last admitted, and last observed; 0 for never
}

// CountBy sets the function that returns the total units admitted by all frontends, at their
// initial charges.
func (o *Origin) CountBy(admitted func() int64) { o.admitted = admitted }

// Observe makes observer count all later attempts. nil turns counting off.
func (o *Origin) Observe(observer *Observer) {
	o.observer.Store(observer)
	o.unobserved.Store(false)
	o.counted.admitted = o.admitted()
	o.counted.calls = o.calls.Load()
	o.counted.paid = o.paid.Load()
}

// Tally reports to the observer how many requests were admitted since the last call. Frontends that
// see no responses do not count their requests, so that adapt adds no cost to their decisions.
// Tally estimates the number of those requests from the admitted units.
func (o *Origin) Tally(now int64) {
	was, is := o.counted, &o.counted
	is.admitted = o.admitted() // read first, or a concurrent request would appear unobserved
	is.calls, is.paid = o.calls.Load(), o.paid.Load()
	o.unseen = max(0, o.unseen+(is.admitted-was.admitted)-(is.paid-was.paid))
	cost := max(o.UsualCost(), 1)
	o.observer.Load().Admitted(is.calls - was.calls + o.unseen/cost)
	o.unseen %= cost

	if is.admitted > was.admitted {
		o.admittedAt = now
	}
	if is.calls > was.calls {
		o.followed = now
	}
	lately := func(at int64) bool { return at != 0 && now-at < unobservedWindow }
	o.unobserved.Store(lately(o.admittedAt) && !lately(o.followed))
}

// Alarm returns, for a budget without adapt, the fraction of units that the origin has recently
// throttled, and the time when throttling began. The fraction is 0 if it is too small for an alarm.
func (o *Origin) Alarm(now int64) (fraction, since int64) { return o.alarm.Tick(now, o.admitted()) }

// NoteLimit takes the budget's limit. A lower one ends the alarm, which is then about another rate.
func (o *Origin) NoteLimit(limit int64) {
	if limit < o.limit {
		o.alarm.Restart()
	}
	o.limit = limit
}

// Enforce records whether the node's share is lowered because of the origin, and when the current
// pause ends (0 for no pause). The watchdog may call it too.
func (o *Origin) Enforce(lowered bool, pausedUntil int64) {
	if o.lowered.Load() != lowered || o.pausedUntil.Load() != pausedUntil {
		o.pausedUntil.Store(pausedUntil)
		o.lowered.Store(lowered)
	}
}
