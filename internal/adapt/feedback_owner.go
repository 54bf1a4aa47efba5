package adapt

import (
	"time"
)

// unobservedWindow is how long it counts that requests were admitted, or that a door followed one.
const unobservedWindow = int64(10 * time.Second)

// owner is the part of an origin that only the core's goroutine uses.
type owner struct {
	admitted func() int64

	counted              struct{ admitted, calls, paid int64 } // at the last Tally
	unseen               int64                                 // units that make no whole request yet
	admittedAt, followed int64                                 // when that was last seen; 0 for never
}

// CountBy names what returns the units that all doors have admitted, as they were first charged.
func (o *Origin) CountBy(admitted func() int64) { o.admitted = admitted }

// Observe has all later attempts counted by an observer, or by none.
func (o *Origin) Observe(observer *Observer) {
	o.observer.Store(observer)
	o.unobserved.Store(false)
	o.counted.admitted, o.counted.calls, o.counted.paid = o.admitted(), o.calls.Load(), o.paid.Load()
}

// Tally tells the observer how many requests were admitted since the last call. Doors that see no
// answers count only units, so that a decision costs them no more with adapt.
func (o *Origin) Tally(now int64) {
	was, is := o.counted, &o.counted
	is.admitted = o.admitted() // first, or a request in between would seem unseen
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

// Alarm is [throttleWatch.Tick] for a budget without adapt.
func (o *Origin) Alarm(now int64) (fraction, since int64) { return o.alarm.Tick(now, o.admitted()) }

// Enforce notes that the share is below the limit's because of the origin, and until when the
// node pauses; 0 if it does not. The watchdog may call it too.
func (o *Origin) Enforce(lowered bool, pausedUntil int64) {
	if o.lowered.Load() != lowered || o.pausedUntil.Load() != pausedUntil {
		o.pausedUntil.Store(pausedUntil)
		o.lowered.Store(lowered)
	}
}
