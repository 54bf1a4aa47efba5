package share

import "slices"

// A node of a calm cluster may get a request every few seconds. Most readings of its meters then find
// nothing, and waking up for them is most of its cost. So after an empty reading it defers the next
// ones, until a request triggers Sampler.Used. The meters then receive the empty readings that they have
// missed, and are next read at the usual time. They detect a jump in demand as soon as without deferring.

// Defer begins to defer the readings, unless some meter has work to do without a request. Call it
// after Sample.
func (s *Sampler) Defer(now int64) {
	if slices.ContainsFunc(s.set.awake, (*Budget).needsReadings) {
		return
	}
	// As in trySleep, a concurrent request either raises the signal, or is seen by the checks that follow.
	s.Used.Arm(true)
	s.deferred = append(s.deferred, s.set.awake...)
	for _, b := range s.deferred {
		if !b.Plane.watch(s.signalOf(b)) || !b.Unchanged(now, b.Limiter) {
			s.StopDeferring()
			return
		}
	}
	if !s.MayDefer() { // a sleeping budget was used before the wakeup was armed
		s.StopDeferring()
	}
}

// needsReadings reports whether the budget has recent requests, an exchange of tokens, or proxies with
// quotas, whose reports reach the limiter only when the control loop runs.
func (b *Budget) needsReadings() bool {
	return !b.CanDefer() || !b.shared.account.Quiet() || b.shared.account.Settling() || b.Limiter.Carving()
}

// Deferring reports whether the readings are being deferred.
func (s *Sampler) Deferring() bool { return len(s.deferred) > 0 }

// MayDefer reports whether the deferral may continue. It may not once a budget needs readings, or the
// budgets that are awake have changed, because a request might then not trigger the wakeup.
func (s *Sampler) MayDefer() bool {
	return slices.Equal(s.deferred, s.set.Awake()) && !slices.ContainsFunc(s.deferred, (*Budget).needsReadings)
}

// ReadEmpty gives the meters a deferred reading. Call it before StopDeferring.
func (s *Sampler) ReadEmpty(at int64) {
	s.sleepers.Skip(at, s.node.Tick)
	for _, b := range s.deferred {
		b.ReadEmpty(at)
	}
}

// StopDeferring ends the deferral, if there is one.
func (s *Sampler) StopDeferring() {
	if !s.Deferring() {
		return
	}
	s.Used.Arm(false)
	s.Used.Triggered() // clears the trigger
	for _, b := range s.deferred {
		b.Plane.unwatch()
	}
	clear(s.deferred)
	s.deferred = s.deferred[:0]
}
