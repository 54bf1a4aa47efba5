package adapt

import "time"

// The throttling rule keeps the origin's own token bucket empty. That costs steady traffic little,
// but a burst, such as a web page, loses most of its requests. A class's priority does not help,
// because the origin knows no classes.
//
// So if the origin throttles the bursts of a preferred class (one above the class with the most
// demand), the rate stays below the accepted rate, and the origin's bucket fills. The allocation
// takes that headroom from the lowest class. The nodes' own buckets then keep the origin's bucket
// full: after a burst they refill first, and lower classes get that much less.
//
// Only a refusal shows that the origin's limit still exists, and each such probe empties the bucket
// and breaks a page or two. So the rate grows again only after headroomLasts, and the first step
// with refusals restores the headroom.
//
// With a limit of 400/s before an origin that accepts 200/s and bursts of 50, about 95 % of the
// pages beside a flood arrive whole, and about 90 % of the origin's rate is used. To simulate that,
// run "go test -tags slow -v -run PagesArrive ./chaos/adapt". A smaller bucket at the origin costs more of its
// rate: 15 % if it holds 20 requests, and 40 % or more if it holds 10.

const (
	// The headroom shrinks evenly from headroomFirst to headroomLast. It starts large to refill the
	// origin's bucket quickly. It never reaches 0, because the accepted rate is often estimated a few
	// percent too high: it includes the tokens that a probe took from the origin's bucket.
	headroomFirst, headroomLast = 14 * percent, 4 * percent
	// headroomLasts is the time between two probes. A higher value breaks fewer pages, and delays the
	// return to the limit after the origin has recovered.
	headroomLasts = 45 * time.Second
	// burstsRemembered is how long after a throttled burst the rate leaves headroom. It spans several
	// probes, so that not every probe must break a page before it ends.
	burstsRemembered = 5 * time.Minute
)

// headroomState holds what is left of headroomLasts and of burstsRemembered, in microseconds.
type headroomState struct{ headroomFor, burstsFor int64 }

// preferredCounts counts the served and throttled requests of the preferred classes (responses), and
// the throttled ones among them.
type preferredCounts struct{ responses, throttled int64 }

// noteBursts advances the timers by one step. It records a throttled burst if the preferred classes
// have lost more requests than chance explains.
func (e *Estimator) noteBursts(s *step) {
	e.headroomFor = clamp(e.headroomFor-s.length.Microseconds(), 0, headroomLasts.Microseconds())
	e.burstsFor = clamp(e.burstsFor-s.length.Microseconds(), 0, burstsRemembered.Microseconds())
	// Steady traffic loses the same fraction in every class.
	due := mulDiv(s.counts[throttled], s.preferred.responses, max(s.responses(), 1))
	if s.preferred.throttled > due+2*isqrt(due)+2 {
		e.burstsFor = burstsRemembered.Microseconds()
	}
}

// keepHeadroom reports whether the headroom lasts through this step. n is the number of refusals that
// the rate could have caused. If they show overload, the throttling rule must handle them.
func (e *Estimator) keepHeadroom(s *step, n int64) bool {
	switch {
	case e.headroomFor == 0 || e.accepted == 0 || e.cut == 0:
		return false
	case n <= 0:
		e.runAccepted = 0 // the refusals have stopped at a lower rate, so they are no background
		return true
	case n < minThrottles || e.throttled <= throttleAbove || s.throttledBurst():
		return true
	}
	// Overload despite the headroom shows that the estimate is far too high. Its moving average would
	// need many such steps to fall.
	accepted := max(s.accepted, Scale(s.rate, One-e.throttled))
	e.accepted = min(e.accepted, mulDiv(accepted, One, One-headroomLast))
	// Part of the first step's requests were still sent at the previous rate.
	return headroomLasts-duration(e.headroomFor) <= s.length
}

// throttledBurst reports whether a step's refusals are mainly those of a preferred burst. Despite the
// headroom, a burst may exceed the origin's bucket. No rate would prevent that, so it must not lower
// the rate.
func (s *Sums) throttledBurst() bool {
	others := s.counts[throttled] - s.preferred.throttled
	return s.preferred.throttled > others && ratio(others, s.responses()-s.preferred.responses) <= maxBackground
}

// belowAccepted proposes the accepted rate less the current headroom.
func (e *Estimator) belowAccepted() proposal {
	headroom := headroomLast + mulDiv(headroomFirst-headroomLast, e.headroomFor, headroomLasts.Microseconds())
	return proposal{Scale(e.accepted, One-headroom), Throttling}
}
