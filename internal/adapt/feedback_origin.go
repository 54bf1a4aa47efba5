package adapt

import (
	"sync/atomic"
	"time"
)

// This part connects the doors of one budget, which see its origin's answers, with the core,
// which sets the rate by them.
//
//	door -> Call -> adapt.Observer -> core/adapting -> share -> Origin.Enforce -> cause of a refusal
//
// Doors use an [Origin] concurrently. The methods in owner.go belong to the core's goroutine.

// Origin is what one node knows of the origin behind a budget. It outlasts the budget's limiters.
// The zero value is that of a budget without adapt.
type Origin struct {
	lowered     atomic.Bool
	pausedUntil atomic.Int64

	observer atomic.Pointer[Observer] // nil without adapt
	alarm    throttleWatch            // counts only without adapt

	// calls and paid are the admitted requests that a door has followed, and their first charges.
	calls, paid atomic.Int64
	usualCost   atomic.Int64 // of a served request, in 1/costScale; 0 before the first
	unobserved  atomic.Bool  // requests are admitted, and no door follows them

	owner
}

const (
	costScale = 256
	// usualCost is the mean of about costWindow requests.
	costWindow = 16
	maxCost    = 1 << 40
)

// Adapts reports whether the budget wants to hear of every answer.
func (o *Origin) Adapts() bool { return o.observer.Load() != nil }

// Lowered reports whether the share is below the limit's because of the origin.
func (o *Origin) Lowered() bool { return o.lowered.Load() }

// Pause reports whether the node pauses, and how long that is to last after now.
func (o *Origin) Pause(now int64) (left time.Duration, paused bool) {
	until := o.pausedUntil.Load()
	return time.Duration(max(until-now, 0)), until != 0
}

// Follow counts an admitted request whose attempts a door will report, and what it has paid.
func (o *Origin) Follow(paid int64) {
	o.calls.Add(1)
	o.paid.Add(paid)
}

// Call is one attempt at the origin. The zero value is none.
type Call struct {
	origin   *Origin
	observer *Observer
	began    Mark
}

// Begin counts an attempt, which must be ended once.
func (o *Origin) Begin() Call {
	c := Call{origin: o, observer: o.observer.Load()}
	if c.observer != nil {
		c.began = c.observer.Begin()
	}
	return c
}

// End counts how the attempt went.
func (c Call) End(out Outcome) {
	switch {
	case c.observer != nil:
		out.Began = c.began
		if c.observer.End(out); out.Verdict == Served {
			c.origin.NoteCost(out.Cost)
		}
	case c.origin != nil && out.Verdict == Throttled:
		c.origin.Throttled(out.Cost)
	}
}

// Throttled counts a throttled request of a budget without adapt, by what it had paid.
func (o *Origin) Throttled(paid int64) { o.alarm.Throttled(max(paid, 1)) }

// NoteCost takes the true cost of a served request into [Origin.UsualCost]. Of two at the same
// moment one may be lost, which a mean can bear.
func (o *Origin) NoteCost(cost int64) {
	cost = min(max(cost, 1), maxCost) * costScale
	if usual := o.usualCost.Load(); usual != 0 {
		cost = usual + (cost-usual)/costWindow
	}
	o.usualCost.Store(cost)
}

// UsualCost returns what served requests have lately cost, or 0 before the first.
func (o *Origin) UsualCost() int64 { return (o.usualCost.Load() + costScale/2) / costScale }

// Probed counts the answer to a probe, if it has to stand in for requests. Beside real answers it
// would mislead, because a probe is much faster.
func (o *Origin) Probed(out Outcome) {
	if o.unobserved.Load() {
		out.Cost = o.UsualCost()
		o.Begin().End(out)
	}
}
