package adapt

const (
	// The first reduction of the rate requires minThrottles throttled requests, which must be more
	// than the fraction throttleAbove of all requests.
	minThrottles, throttleAbove = 3, percent
	// The rate stays above the origin's accepted rate by the fraction overshoot. The few resulting
	// rejections show that the origin's limit still exists. Below that limit the origin's bucket
	// would fill, and the next probe would overshoot badly before it was rejected. The
	// exception is in headroom.go.
	overshoot = percent / 2
	// If the origin throttles while traffic uses less than half of the allowed rate, the allowed
	// rate is reduced by the throttled fraction, and then multiplied by unusedCut.
	unusedCut = 80 * percent
	// Rejections that persist at a lower rate are ignored as background, up to the fraction
	// maxBackground of all requests.
	maxBackground = 25 * percent
)

type throttleState struct {
	throttled        int64 // the throttled fraction in the last step
	pendingThrottles int64 // throttled requests in consecutive steps that were too few to act on
	accepted         int64 // the rate that the origin accepted, averaged over recent steps; 0 if unknown
	// background is the fraction of requests that the origin rejects regardless of the rate. The
	// other fields detect it while the rate is being reduced step by step. runAccepted is a rate
	// that the origin has accepted. runFalls counts how often the origin still rejected requests
	// well below runAccepted. runThrottled is the mean throttled fraction.
	background, runAccepted, runFalls, runThrottled int64
}

func (e *Estimator) throttlingRule(s *step) proposal {
	all := max(s.responses(), s.counts[begun])
	before := e.acceptedBefore(all)
	e.throttled = ratio(s.counts[throttled], all)
	e.noteBursts(s)
	e.extendCycle(s)
	if p, ok := e.pauseRule(s); ok {
		return p
	}
	s.accepted = max(s.accepted, e.windowRate())
	n := e.beyondBackground(s.counts[throttled], all)
	if s.callers.someSpared(e.cut == 0) {
		n = 0
	}
	if e.keepHeadroom(s, n) {
		e.pendingThrottles = 0
		return e.belowAccepted()
	}
	e.headroomFor = 0
	if n <= 0 {
		e.pendingThrottles = 0
		if e.growth >= 4*percent || e.cut == 0 {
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
		return proposal{max(Scale(s.rate, One-e.throttled), e.windowRate()), Throttling}
	}
	if !s.used() {
		// The traffic may have come in one burst, in which case its mean rate does not show what
		// the origin can accept.
		e.runAccepted = 0
		return proposal{max(s.accepted, Scale(s.rate, Scale(One-e.throttled, unusedCut))), Throttling}
	}
	if e.isBackground(s) {
		e.growth = 16 * percent
		return proposal{}
	}
	e.average(min(mulDiv(s.accepted, One, One-min(e.background, maxBackground)), maxField), all, before)
	if e.burstsFor > 0 && e.throttled > throttleAbove {
		e.headroomFor = headroomLasts.Microseconds()
		return e.belowAccepted()
	}
	return proposal{Scale(min(e.accepted, s.rate), One+overshoot), Throttling}
}

// acceptedBefore returns the rate that the origin accepted in the last step, if that step may
// distort the current one, and otherwise 0. A step with many rejections may have used up the
// origin's window early, so that the current step shows far less than the origin's capacity.
//
// This guard applies only at low request rates, where the estimate would need half a minute to
// recover from such a step. At high rates the estimate recovers faster, and delaying a reduction by
// one step would cause many rejections.
func (e *Estimator) acceptedBefore(requests int64) int64 {
	const lowRate = 100 // requests in a step
	if e.throttled > maxBackground && requests < lowRate {
		return e.runAccepted
	}
	return 0
}

// average updates e.accepted, the moving average of the rate that the origin accepts, with the
// result of one step. A single step is noisy, because of chance, process pauses and the boundaries
// of the origin's windows. So the step's rate replaces the average outright only if the two differ
// greatly. A lower rate must meet two more conditions: many requests were rejected, and the
// previous step's rate (before) was low too.
func (e *Estimator) average(accepted, requests, before int64) {
	far := Scale(e.accepted, max(25*percent, 2*One/max(isqrt(requests), 1)))
	muchHigher := accepted > e.accepted+2*far
	muchLower := max(accepted, before) < e.accepted-min(far, e.accepted/2) && e.throttled > 25*percent
	if e.accepted == 0 || muchHigher || muchLower {
		e.accepted = accepted
		return
	}
	// Lower the average only by as much as the rejections explain. Any further fall in the accepted
	// rate only means that fewer requests were sent.
	accepted = max(accepted, Scale(e.accepted, One-3*e.throttled-2*overshoot))
	weight := clamp(ratio(requests, requests+200), One/8, One/3)
	e.accepted = Scale(e.accepted, One-weight) + Scale(accepted, weight)
}

// beyondBackground returns how many of n throttled requests are in excess of those that the origin
// rejects regardless of the rate.
func (e *Estimator) beyondBackground(n, all int64) int64 {
	if e.background == 0 {
		return n
	}
	expected := Scale(all, e.background)
	switch {
	case n == 0 || n < expected-2*isqrt(expected):
		e.background = e.background * 15 / 16
	case e.cut > 0: // decay slowly, so that a real limit is not mistaken for background forever
		e.background = e.background * 63 / 64
	}
	return n - (expected + 4*isqrt(expected) + 2)
}

// isBackground reports whether the origin's rejections do not depend on the rate: twice in a row,
// it kept rejecting requests well below a rate that it had accepted. Reacting to such rejections
// would lower the rate to the minimum.
func (e *Estimator) isBackground(s *step) bool {
	accepted := min(s.accepted, s.rate, maxField)
	if e.runAccepted == 0 || e.throttled > maxBackground {
		e.runAccepted = accepted
		e.runFalls = 0
		e.runThrottled = e.throttled
		return false
	}
	e.runThrottled = (3*e.runThrottled + e.throttled) / 4
	switch {
	case s.rate > Scale(e.runAccepted, 93*percent):
	case e.runFalls == 0:
		e.runAccepted, e.runFalls = accepted, 1
	default:
		e.background = min(e.runThrottled, maxBackground)
		e.runAccepted = 0
		e.accepted = 0
		return true
	}
	return false
}
