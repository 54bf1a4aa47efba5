package adapt

import "time"

const (
	// While the origin's headers show that its token bucket is at least fullAbove full, they do not
	// limit the rate.
	fullAbove = 85 * percent
	// The rate is chosen so that the origin's token bucket drains to a safety reserve within
	// statedSteps estimator steps. The reserve holds the traffic of reserveSteps steps, and is at
	// most half of the bucket.
	statedSteps, reserveSteps = 5, 3
	// paceMargin is the fraction of a fixed window's quota that is left unused.
	paceMargin = percent
	// fullLoad is the utilization that an origin with load reports is held at.
	fullLoad = 95 * percent
)

type headerState struct {
	left int64 // the remainder of the origin's bucket in the last step, plus 1; 0 if unknown
	took int64 // the rate served in the last step
}

// headerRule proposes a rate from the origin's rate limit headers, so that the origin need not
// reject requests.
func (e *Estimator) headerRule(s *step) proposal {
	rate, ok := e.bucketRate(s)
	if 2*s.counts[paced] > s.responses() && s.counts[paced] > 0 {
		rate, ok = Scale(mulDiv(s.mean(pace, paced), max(e.cost, One), 1000), One-paceMargin), true
	}
	if !ok || s.partial { // the headers state no rate, or one that does not apply to all traffic
		return proposal{}
	}
	if e.cut == 0 && rate >= s.sent { // the limit is not lowered, and the traffic fits the stated rate
		return proposal{}
	}
	return proposal{rate, Stated}
}

// bucketRate returns the rate that the origin's token bucket can sustain for this cluster: its
// refill rate, plus a part of the tokens above a safety reserve. The refill rate is computed as
// this cluster's consumption plus the change in the bucket's level. The limit in the headers cannot
// be used instead, because other clients may use the same API key, and several keys may serve one
// budget.
func (e *Estimator) bucketRate(s *step) (rate int64, ok bool) {
	before, took := e.left-1, e.took
	e.headerState = headerState{}
	if s.counts[gauged] == 0 || 2*s.counts[gauged] < s.responses() {
		return 0, false
	}
	remaining, limit := s.mean(left, gauged), s.mean(size, gauged)
	e.left, e.took = remaining+1, min(s.served, maxField)
	if before < 0 || remaining >= Scale(limit, fullAbove) {
		return 0, false
	}
	inflow := max(0, (s.served+took)/2+perSecond(remaining-before, (s.length+e.lastLength())/2))
	// The headers describe the bucket as it was one latency ago.
	lag := s.length + s.latency()
	reserve := min(mulDiv(inflow, reserveSteps*int64(lag), One*int64(time.Second)), limit/2)
	return max(0, inflow+perSecond(remaining-reserve, statedSteps*lag)), true
}

// loadRule proposes a rate from the origin's load reports. It corrects only half of the error per
// step, because the reports are moving averages.
func loadRule(s *step) proposal {
	u := mulDiv(s.mean(load, loads), 1000, 1)
	if u < fullLoad-10*percent || u <= fullLoad && s.rate >= s.Limit {
		return proposal{}
	}
	from := s.rate
	if u > fullLoad {
		from = min(from, s.sent)
	}
	return proposal{(from + mulDiv(from, fullLoad, u)) / 2, Loaded}
}
