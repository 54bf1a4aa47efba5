package adapt

import "time"

const (
	// A step lasts from shortestStep to longestStep: until it has stepResponses, and while the
	// origin queues, two latencies.
	shortestStep, longestStep = 950 * time.Millisecond, 20 * time.Second
	stepResponses             = 20
	// Each calm step raises the growth, from minGrowth to maxGrowth. From boldGrowth on, the
	// origin has clearly changed.
	minGrowth, boldGrowth, maxGrowth = percent / 2, 8 * percent, One
	// idleGrowth is the most that a rate grows in a second while less than half of it is used.
	idleGrowth = 5 * percent
)

// Estimator finds the rate that an origin takes. The zero value starts at the limit.
//
// Each step, every rule may name a rate: throttle.go, queue.go and stated.go. The lowest wins.
// If none does, the rate grows.
//
// All fields are numbers that are not negative, because they travel in reports. Times are in
// microseconds.
type Estimator struct {
	cut     int64 // One less the factor
	written int64 // the limit that cut is a part of
	reason  int64
	held    int64 // for how long cut has been above 0
	growth  int64
	length  int64 // of the last step
	cost    int64 // of a request, in millionths of a unit

	throttleState
	queueState
	headerState
}

// fields cannot grow, because [Report.fields] has numbers after them.
func (e *Estimator) fields(dst []*int64) []*int64 {
	return append(dst, &e.cut, &e.written, &e.reason, &e.held, &e.growth, &e.length, &e.cost,
		&e.throttled, &e.pendingThrottles, &e.accepted, &e.background, &e.runAccepted, &e.runFalls, &e.runThrottled, &e.pause, &e.resume, &e.unpaused,
		&e.phase, &e.steps, &e.latency, &e.baseline, &e.floor, &e.lastMinLatency, &e.capacity, &e.rising, &e.highSteps, &e.before, &e.trusted, &e.suspect, &e.lastServed,
		&e.left, &e.took, &e.firstMinLatency)
}

func (e *Estimator) valid() bool {
	return e.cut <= One && e.reason < int64(numReasons) && e.phase < phases && e.throttled <= One && e.background <= One &&
		e.growth <= One && duration(e.pause) <= MaxPause
}

func duration(micros int64) time.Duration { return time.Duration(mulDiv(micros, 1000, 1)) }

func (e *Estimator) lastLength() time.Duration { return min(duration(e.length), longestStep) }

func (e *Estimator) factor(set Settings) int64 {
	factor := One - e.cut
	if e.cut > 0 && e.written > 0 && set.Written > 0 {
		factor = mulDiv(factor, e.written, min(set.Written, maxField))
	}
	return clamp(factor, set.minFactor(), One)
}

// State returns what to enforce now, if the last step was taken at the instant stepped.
func (e *Estimator) State(now, stepped int64, set Settings) State {
	s := State{Factor: e.factor(set), Throttled: e.throttled, Latency: duration(e.latency), Baseline: duration(e.baseline)}
	reason := Reason(e.reason)
	if time.Duration(now-stepped) < duration(e.pause) && set.minFactor() < One {
		s.Factor, s.Until, reason = 0, stepped+int64(duration(e.pause)), Paused
	} else if reason == Paused || reason == Unlimited {
		reason = Throttling
	}
	if s.Factor < One {
		s.Reason, s.Since = reason, stepped-int64(duration(e.held))
	}
	return s
}

// Due reports whether the sums were enough for a step some time ago.
func (e *Estimator) Due(s *Sums, ago time.Duration) bool {
	length := s.length - ago
	switch {
	case length < shortestStep:
		return false
	case length >= longestStep || e.pause > 0:
		return true
	case e.tooShort(length) && s.counts[throttled] < stepResponses:
		return false
	}
	enough := int64(stepResponses)
	if e.growth >= 4*percent { // several steps have agreed, so this one needs less
		enough /= 4
	}
	return mulDiv(max(s.responses(), s.counts[begun]), int64(length), int64(s.length)) >= enough
}

// tooShort reports whether the answers cannot show yet what the last step did to a queue.
func (e *Estimator) tooShort(length time.Duration) bool {
	return e.phase > trying && length < 2*duration(e.baseline)
}

// step is what the rules judge. Its rates are in the budget's units.
type step struct {
	*Sums
	Settings
	weight                 int64 // the units for each request that was seen, in millionths
	rate                   int64 // in force
	sent, served, accepted int64
}

// used reports whether the rate in force is what holds the traffic back, or close to it.
func (s *step) used() bool { return s.sent >= s.rate/2 }

// proposal is a rule's rate. The zero value leaves the rate to the other rules.
type proposal struct {
	rate   int64
	reason Reason
}

// Step judges the sums and sets the next rate.
func (e *Estimator) Step(sums *Sums, set Settings) {
	s := e.measure(sums, set)
	var best proposal
	for _, p := range [...]proposal{e.throttlingRule(&s), e.queueRule(&s), e.headerRule(&s), loadRule(&s)} {
		if p.reason != Unlimited && (best.reason == Unlimited || p.rate < best.rate) {
			best = p
		}
	}
	if grown := e.grow(&s); best.reason == Unlimited {
		best = grown
	} else if best.rate > grown.rate && e.phase != calm && best.reason != Queueing {
		best = grown // what the origin states says nothing about its queue
	} else {
		e.growth = 0
	}
	if e.cut > 0 {
		e.held = min(e.held+s.length.Microseconds(), maxField)
	}
	factor := ratio(best.rate, s.Limit)
	if e.growth >= trackGrowth { // rounding would take all the growth from a factor of a few millionths
		factor = max(factor, e.factor(set)+1)
	}
	e.cut, e.reason = One-clamp(factor, set.minFactor(), One), int64(best.reason)
	if e.cut == 0 || s.Limit <= 0 || best.rate >= s.Limit {
		e.cut, e.held, e.growth = 0, 0, 0
	}
	if e.length, e.written = s.length.Microseconds(), 0; e.cut > 0 {
		e.written = min(set.Written, maxField)
	}
}

func (e *Estimator) measure(sums *Sums, set Settings) step {
	// Few answers say little about the usual cost, so they move it less.
	if n := sums.counts[served]; n > 0 {
		cost := min(ratio(sums.counts[servedCost], n), maxField)
		if e.cost == 0 {
			e.cost = cost
		}
		e.cost = mulDiv(e.cost, stepResponses, n+stepResponses) + mulDiv(cost, n, n+stepResponses) + 1
	}
	cost := Scale(max(e.cost, One), max(set.weight, One))
	// Each request that was seen stands for several if clearly more were admitted. The two counts
	// are not taken at one instant, so a few requests' difference means nothing.
	if n, seen := sums.counts[admitted], sums.counts[begun]; n > seen+seen/8+isqrt(n)+2 && sums.sent > 0 {
		cost = mulDiv(cost, sums.admitted, sums.sent)
	}
	s := step{
		Sums: sums, Settings: set, weight: cost, sent: Scale(sums.sent, cost), served: Scale(sums.served, cost),
		// A refusal comes at once and an answer may take a minute, so this is known before served.
		accepted: Scale(sums.sent-sums.throttled, cost),
	}
	s.rate = Scale(s.Limit, e.factor(set))
	return s
}

// grow returns the rate after a step in which no rule objects.
func (e *Estimator) grow(s *step) proposal {
	e.growth = clamp(e.growth+e.gain(s), minGrowth, maxGrowth)
	if Reason(e.reason) == Throttling && e.factor(s.Settings) <= Scale(s.Settings.minFactor(), One+2*overshoot) {
		e.growth = maxGrowth // after an outage there is no known rate to be careful around
	}
	if s.slack > 0 {
		e.growth = min(e.growth, trackGrowth)
	}
	if !s.used() { // nothing shows that the origin would take more
		idle := min(mulDiv(idleGrowth, int64(s.length), int64(time.Second)), One)
		e.growth = min(e.growth, idleGrowth)
		return proposal{s.rate + Scale(s.rate, idle) + 1, Recovering}
	}
	reason := Reason(e.reason)
	if s.rate < e.accepted && e.phase == calm && reason == Throttling { // back to what it is known to take, and no further
		e.growth = 0
		return proposal{e.accepted + e.accepted/256 + 1, reason}
	}
	if e.growth >= boldGrowth || reason == Unlimited || reason == Paused {
		reason = Recovering
	}
	return proposal{s.rate + Scale(s.rate, e.growth) + 1, reason}
}

// gain returns what a calm step adds to the growth. What a rate does to the origin shows up to
// two seconds later: its bucket or queue must fill, and the rows must travel. Near the known rate,
// the growth therefore doubles no faster than that, or each probe would go far too high.
func (e *Estimator) gain(s *step) int64 {
	if e.growth >= boldGrowth || s.slack > 0 { // a tracker's growth is small anyway
		return e.growth
	}
	return min(e.growth, mulDiv(e.growth, int64(s.length), int64(2*time.Second)))
}
