package adapt

import "time"

const (
	// The first cut needs minThrottles that are above throttleAbove of all requests.
	minThrottles, throttleAbove = 3, percent
	// The rate stays overshoot above what the origin accepts. The few refusals that follow show
	// that its limit is still there. Below that limit the origin would save up, and the next
	// probe would go far too high before it was refused.
	overshoot = percent / 2
	// A rate that is not used falls by the part refused, and to unusedCut of that.
	unusedCut = 80 * percent
	// Refusals that sending less does not cure are ignored up to maxBackground of all requests.
	maxBackground = 25 * percent
	// A Retry-After is about everybody if pauseAbove of all requests are refused.
	pauseAbove = 90 * percent
)

type throttleState struct {
	throttled        int64 // the fraction in the last step
	pendingThrottles int64 // refusals in consecutive steps that were too few to act on
	accepted         int64 // the rate, averaged over the recent steps; 0 if unknown
	// background is the fraction that is refused at any rate. To find it, a run of cuts keeps a rate
	// that the origin has accepted, how often it refused well below that, and the mean fraction.
	background, runAccepted, runFalls, runThrottled int64

	pause, resume int64 // the time left, and the factor after it
	unpaused      int64 // the time until the next pause may begin
}

func (e *Estimator) throttlingRule(s *step) proposal {
	all := max(s.responses(), s.counts[begun])
	before := e.acceptedBefore(all)
	e.throttled = ratio(s.counts[throttled], all)
	if p, ok := e.pauseRule(s); ok {
		return p
	}
	n := e.beyondBackground(s.counts[throttled], all)
	if n <= 0 || s.callers.someSpared(e.cut == 0) {
		if e.pendingThrottles = 0; e.growth >= 4*percent || e.cut == 0 {
			e.runAccepted = 0
		}
		if e.accepted > 0 && s.accepted > e.accepted {
			e.accepted += (min(s.accepted, maxField) - e.accepted) / 8
		}
		if e.growth >= maxGrowth || e.cut == 0 {
			e.accepted = 0
		}
		return proposal{}
	}
	first := e.pendingThrottles == 0
	if e.pendingThrottles = min(e.pendingThrottles+n, minThrottles); e.cut == 0 && (e.pendingThrottles < minThrottles || e.throttled <= throttleAbove) {
		return proposal{}
	}
	if first && !s.used() { // the traffic may have begun late in the step, so its mean is too low
		return proposal{Scale(s.rate, One-e.throttled), Throttling}
	}
	if !s.used() {
		// The traffic may have come in a burst, and then the step's mean rate says nothing.
		e.runAccepted = 0
		return proposal{max(s.accepted, Scale(s.rate, Scale(One-e.throttled, unusedCut))), Throttling}
	}
	if e.isBackground(s) {
		e.growth = 16 * percent
		return proposal{}
	}
	e.average(min(mulDiv(s.accepted, One, One-min(e.background, maxBackground)), maxField), all, before)
	return proposal{Scale(min(e.accepted, s.rate), One+overshoot), Throttling}
}

// acceptedBefore returns the rate that the origin accepted in the last step, if that step may distort
// this one, and otherwise 0. A step with many refusals may have spent the origin's window early, so that
// the next gets far less than the origin takes. A low rate would need half a minute to recover from
// that. At a high one recovery is faster, and waiting for a second step would cost many refusals.
func (e *Estimator) acceptedBefore(requests int64) int64 {
	const lowRate = 100 // requests in a step
	if e.throttled > maxBackground && requests < lowRate {
		return e.runAccepted
	}
	return 0
}

// average takes in the rate that the origin accepted in a step with so many requests. Chance, a
// pause of the machine and the edges of the origin's windows all move that rate, so it is followed
// at once only if it has changed much and many were refused. For a fall, the rate before must be low too.
func (e *Estimator) average(accepted, requests, before int64) {
	far := Scale(e.accepted, max(25*percent, 2*One/max(isqrt(requests), 1)))
	if e.accepted == 0 || accepted > e.accepted+2*far || max(accepted, before) < e.accepted-min(far, e.accepted/2) && e.throttled > 25*percent {
		e.accepted = accepted
		return
	}
	// The origin takes no less than the refusals explain: the rest was not asked of it.
	accepted = max(accepted, Scale(e.accepted, One-3*e.throttled-2*overshoot))
	weight := clamp(ratio(requests, requests+200), One/8, One/3)
	e.accepted = Scale(e.accepted, One-weight) + Scale(accepted, weight)
}

// beyondBackground returns how many of n refusals the background cannot explain.
func (e *Estimator) beyondBackground(n, all int64) int64 {
	if e.background == 0 {
		return n
	}
	expected := Scale(all, e.background)
	switch {
	case n == 0 || n < expected-2*isqrt(expected):
		e.background = e.background * 15 / 16
	case e.cut > 0: // a real limit must not hide behind it for ever
		e.background = e.background * 63 / 64
	}
	return n - (expected + 4*isqrt(expected) + 2)
}

// isBackground reports whether the origin has twice in a row gone on refusing, well below a rate that
// it had accepted. To follow such refusals would lead down to the minimum.
func (e *Estimator) isBackground(s *step) bool {
	accepted := min(s.accepted, s.rate, maxField)
	if e.runAccepted == 0 || e.throttled > maxBackground {
		e.runAccepted, e.runFalls, e.runThrottled = accepted, 0, e.throttled
		return false
	}
	e.runThrottled = (3*e.runThrottled + e.throttled) / 4
	switch {
	case s.rate > Scale(e.runAccepted, 93*percent):
	case e.runFalls == 0:
		e.runAccepted, e.runFalls = accepted, 1
	default:
		e.background, e.runAccepted, e.accepted = min(e.runThrottled, maxBackground), 0, 0
		return true
	}
	return false
}

// pauseRule stops all traffic while a Retry-After lasts.
func (e *Estimator) pauseRule(s *step) (proposal, bool) {
	if e.pause > 0 {
		if e.pause = max(0, e.pause-s.length.Microseconds()); e.pause > 0 {
			return proposal{0, Paused}, true
		}
		e.accepted = 0
		return proposal{Scale(s.Limit, min(e.resume, One)), Throttling}, true
	}
	if e.unpaused = max(0, e.unpaused-s.length.Microseconds()); e.unpaused > 0 {
		return proposal{}, false
	}
	wait := min(millis(s.mean(pauseMillis, pauses)), MaxPause) - s.length/2
	if e.throttled < pauseAbove || s.counts[throttled] < minThrottles || 2*s.counts[pauses] < s.counts[throttled] ||
		wait < time.Second || s.callers.someSpared(true) {
		return proposal{}, false
	}
	e.pause, e.unpaused, e.resume = wait.Microseconds(), wait.Microseconds(), e.factor(s.Settings)/2
	return proposal{0, Paused}, true
}
