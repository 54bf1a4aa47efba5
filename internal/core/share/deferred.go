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
	s.Used.Arm(true)
	if !s.watchAwake(now) {
		s.StopDeferring()
	}
}

// watchAwake makes a request to any budget that is awake trigger the wakeup, as one to a sleeping budget
// does. It reports false if a request may have been missed. As in trySleep, a concurrent request either
// raises the signal, or is seen by the check that follows.
func (s *Sampler) watchAwake(now int64) bool {
	s.deferred = append(s.deferred[:0], s.set.Awake()...)
	return !slices.ContainsFunc(s.deferred, func(b *Budget) bool {
		return !b.Plane.watch(s.signalOf(b)) || !b.Unchanged(now, b.Limiter)
	})
}

// needsReadings reports whether the budget has recent requests, an exchange of tokens, or proxies with
// quotas, whose reports reach the limiter only when the control loop runs.
func (b *Budget) needsReadings() bool {
	return !b.CanDefer() || !b.shared.account.Quiet() || b.shared.account.Settling() || b.Limiter.Schedule().Delegating()
}

// Deferring reports whether the readings are being deferred.
func (s *Sampler) Deferring() bool { return len(s.deferred) > 0 }

// KeepDeferring reports whether the deferral may continue. It may not once a budget needs readings, or
// the budgets have been replaced. A budget that has merely been woken joins the deferral, because sleeping
// must change no result.
func (s *Sampler) KeepDeferring(now int64) bool {
	awake := s.set.Awake()
	replaced := len(awake) == 0 || awake[0] != s.deferred[0] // the first budget never sleeps
	if replaced || slices.ContainsFunc(awake, (*Budget).needsReadings) {
		return false
	}
	return len(awake) == len(s.deferred) || s.watchAwake(now)
}

// ReadEmpty gives the meters a deferred reading. Call it before StopDeferring.
func (s *Sampler) ReadEmpty(at int64) {
	s.sleepers.Skip(at, s.node.Tick)
	for _, b := range s.set.awake {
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
