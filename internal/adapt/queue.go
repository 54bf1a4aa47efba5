package adapt

import "time"

// High latency alone does not prove a queue: the network path may be longer, or the requests more
// expensive. A queue shows in that sending less lowers the latency. So the baseline latency rises
// only from measurements taken while the origin has spare capacity, and cannot creep up under
// sustained overload.
const (
	calm        = iota // no queue is known
	trying             // latency is high but steady; the rate is lowered to test whether latency falls
	draining           // less is sent than the origin can serve, until its queue is gone
	maintaining        // the rate is kept just below the point at which a queue forms
	phases
)

const (
	// A delay below slack never counts as a queue, because scheduling and garbage collection cause
	// that much.
	slack = 20 * time.Millisecond
	// A queue counts as growing only after risingSteps consecutive steps, because a longer network
	// path or a pause looks like a growing queue for two steps.
	risingSteps = 3
	// If latency is high for suspectSteps steps, the rate is lowered as a trial, to see whether
	// latency falls. If latency does not fall, there is no queue, and no further trial is made for
	// minTrust, or for thirty times the trial's duration if that is longer.
	suspectSteps, minTrust = 4, 3 * time.Minute
	// trialRate is the rate during a test for a queue, and drainRate is the rate while a queue
	// drains. Both are fractions of the rate that the origin served. To drain a long queue faster,
	// the fraction may be as low as minDrain.
	trialRate, drainRate, minDrain = 85 * percent, 80 * percent, 20 * percent
	// If the rate has been lowered for drainSteps steps to drain a queue and latency has not
	// fallen, the latency is accepted as normal. That holds even if the origin's throughput still
	// shows no spare capacity.
	drainSteps = 30
	// maintainRate is the fraction of its estimated capacity that an origin gets after its queue has
	// drained.
	maintainRate = 96 * percent
	// After the rate has been kept near the origin's capacity for maintainSteps steps, it is lowered to
	// drain the queue again, so that the latency without a queue can be remeasured.
	maintainSteps = 90
	// An abandoned request is overdue after overdueBaselines times the baseline latency, but not
	// before overdueMin, because a short pause of a fast origin is no overload.
	overdueBaselines, overdueMin = 3, 500 * time.Millisecond
)

type queueState struct {
	// steps is how long the estimator has been in this phase. The unit is microseconds in the
	// phases calm and trying, and estimator steps otherwise.
	phase, steps          int64
	latency, baseline     int64
	floor, lastMinLatency int64 // the lowest latency without a queue, and the lowest in the last step
	firstMinLatency       int64 // the lowest latency in the first step with high latency
	capacity              int64 // the rate served while there was a queue
	rising                int64 // consecutive steps in which a queue seemed to grow
	highSteps             int64 // consecutive steps of high latency
	trusted               int64 // microseconds until the rate may next be lowered to test for a queue
	suspect               int64 // the latency that triggered a trial or a drain; 0 if a queue is proven
	before                int64 // the factor when latency became high
	lastServed            int64
}

func (e *Estimator) enter(phase int64) {
	e.phase = phase
	e.steps = 0
	e.rising = 0
	e.highSteps = 0
}

// tolerated returns the delay above the baseline at which latency counts as high.
func (e *Estimator) tolerated(s *step) time.Duration {
	baseline := duration(e.baseline)
	if s.Latency > baseline+baseline/8 {
		return s.Latency - baseline
	}
	return max(baseline*3/4, slack, s.slack)
}

// overdue returns how long a request must have waited before its abandonment may count as a
// timeout. It returns 0 if nothing is known about the origin's latency.
func (e *Estimator) overdue(set Settings) time.Duration {
	if e.baseline == 0 && set.Latency == 0 {
		return 0
	}
	return max(overdueBaselines*min(duration(e.baseline), longest), set.Latency, overdueMin)
}

func (e *Estimator) queueRule(s *step) (p proposal) {
	// After a window has closed, only its slowest responses still arrive, which resembles a queue.
	if e.pause > 0 || e.windowRate() > 0 && s.counts[throttled] > s.counts[served] {
		return p
	}
	if s.counts[served] == 0 {
		if e.phase != calm && s.inFlight > 0 && s.counts[throttled] == 0 {
			return proposal{s.rate, Queueing}
		}
		return p
	}
	if e.baseline == 0 {
		e.baseline, e.floor = s.latency().Microseconds(), s.fastestLatency().Microseconds()
		if s.Latency > 0 && s.latency() > s.Latency { // the queue may have formed before this estimator started
			e.baseline, e.floor = s.Latency.Microseconds()/2, 0
		}
	}
	switch e.phase {
	case calm:
		p = e.watch(s)
	case trying:
		p = e.try(s)
	case draining:
		p = e.drain(s)
	case maintaining:
		p = e.maintain(s)
	}
	e.latency = s.latency().Microseconds()
	e.lastMinLatency = s.fastestLatency().Microseconds()
	e.lastServed = min(s.served, maxField)
	return p
}

func (s *Sums) fastestLatency() time.Duration {
	if s.minLatency == 0 {
		return s.latency()
	}
	return latencyAt(s.minLatency)
}

// high reports whether latency is significantly above the baseline. It also requires that the
// fastest responses are delayed: a queue does that, but inherently slow requests do not.
func (e *Estimator) high(s *step) bool {
	floor, tolerated := duration(e.floor), e.tolerated(s)
	atLeast, _ := s.bounds()
	return atLeast > duration(e.baseline)+tolerated && s.fastestLatency() > floor+max(min(floor, tolerated), slack, s.slack)/2
}

// rose counts the consecutive steps in which a queue seems to grow: more requests are accepted than
// served, throughput has not risen, and even the fastest responses get slower.
func (e *Estimator) rose(s *step) int64 {
	short := One - min(ratio(s.served, s.accepted), One)
	level := e.rising == 0 || s.served < e.lastServed+e.lastServed/8+2*s.chance()
	e.rising++
	if short < 2*percent || !level || !e.high(s) ||
		s.fastestLatency() < duration(e.lastMinLatency)+time.Duration(Scale(int64(s.length), max(short/4, 2*percent))) {
		e.rising = 0
	}
	return e.rising
}

// chance returns the typical random variation of the served rate.
func (s *step) chance() int64 { return s.served / max(isqrt(s.counts[served]), 1) }

func (e *Estimator) watch(s *step) proposal {
	e.trusted = max(0, e.trusted-s.length.Microseconds())
	if !e.high(s) {
		e.enter(calm)
		e.updateBaseline(s)
		return proposal{}
	}
	e.before = e.factor(s.Settings)
	e.suspect = min(e.latency, s.latency().Microseconds())
	e.growth = 0
	// When traffic falls, the remaining responses are the slow ones from earlier steps, so they are
	// no sign of a queue.
	e.highSteps, e.steps = e.highSteps+1, min(e.steps+s.length.Microseconds(), maxField)
	if s.accepted < s.served-s.served/8-s.chance() {
		e.highSteps, e.steps = 0, 0
	}
	if e.highSteps <= 1 {
		e.firstMinLatency = s.fastestLatency().Microseconds()
	}
	// While the estimator takes shorter steps (hurry), two consecutive steps have too little data
	// to show that a queue is growing. So compare the latency with that of the first step in which
	// it was high.
	hurried := s.hurry && e.highSteps >= risingSteps && s.fastestLatency() > duration(e.firstMinLatency)+max(duration(e.steps)/25, slack)
	switch rising := e.rose(s); {
	case rising >= risingSteps && !s.hurry || hurried:
		return e.beginDrain(s)
	case rising == 0 && e.highSteps >= suspectSteps && duration(e.steps) >= s.trialDelay && e.trusted == 0:
		e.enter(trying)
		e.capacity = min((s.served+e.lastServed)/2, maxField)
		return proposal{Scale(e.capacity, trialRate), Queueing}
	}
	return proposal{}
}

// updateBaseline lowers the baseline latency quickly. It raises the baseline slowly, and only while
// the fastest responses show that there is no queue.
func (e *Estimator) updateBaseline(s *step) {
	latency, minLatency := s.latency().Microseconds(), s.fastestLatency().Microseconds()
	switch {
	case latency < e.baseline:
		e.baseline -= (e.baseline - latency) / 4
		e.floor += (minLatency - e.floor) / 4
	case e.phase == calm && minLatency <= e.floor+e.floor/8:
		e.baseline += (latency - e.baseline) / 4
		e.floor += (minLatency - e.floor) / 8
	}
}

// try tests for a queue by keeping the rate lowered and watching whether latency falls. The test
// lasts twice the latency plus two steps, which is how long the responses need to show the effect.
func (e *Estimator) try(s *step) proposal {
	suspect := duration(e.suspect)
	e.steps = min(e.steps+s.length.Microseconds(), maxField)
	tried := duration(e.steps)
	if _, atMost := s.bounds(); tried > suspect+shortestStep && atMost < suspect-suspect/8 || e.rose(s) >= 2 {
		return e.beginDrain(s)
	}
	if tried < 2*suspect+2*shortestStep {
		return proposal{Scale(e.capacity, trialRate), Queueing}
	}
	return e.acceptLatency(s, 30*tried)
}

// acceptLatency makes the current latency the new baseline, and restores the rate from before the
// latency became high.
func (e *Estimator) acceptLatency(s *step, trust time.Duration) proposal {
	e.enter(calm)
	e.baseline = s.latency().Microseconds()
	e.floor = s.fastestLatency().Microseconds()
	e.trusted = min(max(trust, minTrust).Microseconds(), maxField)
	return proposal{Scale(s.Limit, min(e.before, One)), Recovering}
}

func (e *Estimator) beginDrain(s *step) proposal {
	if e.phase == calm || s.accepted > s.served {
		e.capacity = min((s.served+e.lastServed)/2, maxField)
	}
	e.enter(draining)
	return e.drainage(s)
}

// drainage returns the rate that empties the queue in about two steps.
func (e *Estimator) drainage(s *step) proposal {
	return proposal{clamp(e.capacity-e.excess(s)/2, Scale(e.capacity, minDrain), Scale(e.capacity, drainRate)), Queueing}
}

// excess returns the rate that would serve the queued requests in one step. Little's law gives
// their number from the requests in flight, long before their latencies are known.
func (e *Estimator) excess(s *step) int64 {
	length := max(s.length, shortestStep)
	all := Scale(perSecond(s.inFlight, length), s.weight)
	return max(0, all-mulDiv(e.capacity, int64(min(duration(e.baseline), s.latency())), int64(length)))
}

func (e *Estimator) drain(s *step) proposal {
	e.steps++
	chance, last := s.chance(), duration(e.latency)
	switch {
	case e.high(s) && s.fastestLatency() > duration(e.lastMinLatency)+s.length/10:
		// These responses waited longer than those of the last step, so the origin was saturated
		// and its throughput is its capacity.
		e.capacity = min((e.capacity+s.served)/2, s.served+chance, maxField)
	case s.served > s.accepted+max(2*chance, s.served/8): // the origin is working off its queue at full speed
		if s.served > e.capacity-2*chance && s.latency() > duration(e.baseline)+e.tolerated(s) {
			e.capacity = min((e.capacity+s.served)/2, maxField)
		}
	case e.high(s) && s.served > e.capacity-e.capacity/10 && e.steps <= drainSteps: // no sign of spare capacity yet, so keep draining
	case e.steps > 1 && s.latency() > last-min(max(last/8, slack/4), s.length/10) || s.latency() < duration(e.baseline)+e.tolerated(s)/8:
		if suspect := duration(e.suspect); suspect > 0 && s.latency() > suspect-suspect/8 {
			return e.acceptLatency(s, 0)
		}
		e.enter(maintaining)
		e.suspect = 0
		e.baseline, e.floor = s.latency().Microseconds(), s.fastestLatency().Microseconds()
		return proposal{Scale(e.capacity, maintainRate), Queueing}
	}
	return e.drainage(s)
}

// maintain keeps the rate near the origin's capacity after a queue has drained. It aims for a queueing
// delay between a third and a half of the delay at which latency counts as high.
func (e *Estimator) maintain(s *step) proposal {
	e.steps++
	atLeast, _ := s.bounds()
	delay, tolerated := s.latency()-duration(e.baseline), e.tolerated(s)
	if s.slack > 0 && s.fastestLatency() < duration(e.floor)+min(s.slack/4, slack) {
		// For one of several steered backends, ignore the typical latency and rely on the fastest
		// response. The typical latency also varies with which nodes, near or far, are sending.
		atLeast, delay = 0, 0
	}
	e.highSteps++
	if !e.high(s) {
		e.highSteps = 0
	}
	switch {
	case e.cut == 0 && e.highSteps == 0:
		e.enter(calm)
		return proposal{}
	case e.rose(s) >= risingSteps || e.highSteps >= suspectSteps && s.latency() > duration(e.latency-e.latency/8):
		e.capacity = min((s.served+e.lastServed)/2, maxField)
		return e.beginDrain(s)
	case atLeast > duration(e.baseline)+tolerated/2:
		// The origin is saturated, so its throughput is its capacity.
		weight := ratio(int64(min(s.length, time.Second)), int64(3*time.Second))
		e.capacity = min(Scale(e.capacity, One-weight)+Scale(s.served, weight), maxField)
		return proposal{max(Scale(e.capacity, maintainRate+2*percent)-e.excess(s)/3, e.capacity/2), Queueing}
	case e.steps >= maintainSteps && e.growth < 4*percent:
		e.capacity = min(max(s.served, s.rate), maxField)
		return e.beginDrain(s)
	case delay > tolerated/3 || s.rate < Scale(e.capacity, maintainRate-percent):
		return proposal{max(s.rate, Scale(e.capacity, maintainRate)), Queueing}
	}
	if s.latency() < duration(e.baseline)*3/4 {
		e.updateBaseline(s)
	}
	e.capacity = min(max(e.capacity, min(s.served, s.rate)), maxField)
	return proposal{}
}
