package adapt

import "time"

// An origin with a cap for each window serves every request, and then none until the window ends.
// The nodes pause until then. No single step shows such an origin's rate, so it is measured over a
// cycle: from the end of one series of refusals to the end of the next, including the pause.

const (
	// shortestPause excludes "Retry-After: 1", which a token bucket sends for a wait of milliseconds.
	shortestPause = time.Second
	// The end of a window causes refusals in at most closingSteps steps, apart from the pause. More
	// such steps show overload.
	closingSteps = 3
	// windowRemembered is how long after a closure the origin is assumed to count in windows.
	windowRemembered = 5 * time.Minute
)

// pauseState has its durations in microseconds.
type pauseState struct {
	pause, resume int64 // the rest of the pause, and the factor to resume with
	unpaused      int64 // the time until the next pause may begin, unless the origin serves again

	windowFor              int64 // the rest of windowRemembered
	cycleLength, cycleRate int64 // the cycle so far, and the mean rate that was accepted in it
	refusingSteps          int64 // the cycle's steps with refusals
}

// mayPause reports whether a closure of this length starts a pause.
func (e *Estimator) mayPause(closedFor time.Duration) bool {
	return closedFor > shortestPause && e.pause == 0 && e.unpaused == 0
}

// pauseRule stops all traffic while the origin is closed. It proposes the rate to resume with, which
// so applies as soon as the pause ends.
func (e *Estimator) pauseRule(s *step) (p proposal, paused bool) {
	switch {
	case e.pause > 0:
		e.pause = max(0, e.pause-s.length.Microseconds())
	case e.mayPause(s.closedFor):
		e.pause = s.closedFor.Microseconds()
		e.unpaused = e.pause
		// The cycle may include idle time, so one pause at most halves the rate.
		rate := mulDiv(e.cycleRate, e.cycleLength, e.cycleLength+e.pause)
		e.resume = clamp(ratio(rate, s.Limit), e.factor(s.Settings)/2, One)
	default:
		e.unpaused = max(0, e.unpaused-s.length.Microseconds())
		if s.counts[served] > s.counts[throttled] {
			e.unpaused = 0
		}
		return proposal{}, false
	}
	e.accepted = 0
	return proposal{Scale(s.Limit, min(e.resume, One)), Throttling}, true
}

// extendCycle adds a step to the cycle, or begins the next cycle with it.
func (e *Estimator) extendCycle(s *step) {
	length := s.length.Microseconds()
	e.windowFor = clamp(e.windowFor-length, 0, windowRemembered.Microseconds())
	// Slow responses to earlier requests can hide a closure, so a wait beyond the step counts too.
	if s.closed || millis(s.mean(pauseMillis, pauses)) > max(s.length, shortestPause) {
		e.windowFor = windowRemembered.Microseconds()
	}
	switch {
	case e.pause > 0:
	case s.counts[throttled] > 0:
		e.refusingSteps = min(e.refusingSteps, closingSteps) + 1
	case e.refusingSteps > 0:
		e.refusingSteps, e.cycleLength = 0, 0
	}
	before := min(e.cycleLength, MaxPause.Microseconds())
	e.cycleLength = before + max(length, 1)
	e.cycleRate = min(mulDiv(e.cycleRate, before, e.cycleLength)+mulDiv(s.accepted, length, e.cycleLength), maxField)
}

// windowRate returns the rate that the origin has accepted over the cycle, if the step's refusals may
// be the end of a window, and otherwise 0.
func (e *Estimator) windowRate() int64 {
	if e.windowFor == 0 || e.refusingSteps == 0 || e.refusingSteps > closingSteps {
		return 0
	}
	return e.cycleRate
}
