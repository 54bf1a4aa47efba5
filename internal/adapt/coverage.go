package adapt

import (
	"cmp"
	"time"
)

const (
	// clockSlack is added to every interval, because an observer's clock moves only once a tick.
	clockSlack = time.Second
	// After the rate limit headers of two responses have contradicted each other, such headers are
	// ignored for minIgnore. Each further contradiction quadruples that time, up to maxIgnore. So a
	// single contradiction, as when the origin raises a quota, has little effect.
	minIgnore, maxIgnore = 2 * time.Second, 5 * time.Minute
	// compareFor is how long the quota reported in one response is kept for comparison with later
	// responses.
	compareFor = 10 * time.Second
	// If an origin's quota resets at least every shortWindow, nearly any remaining count is
	// plausible, so the headers cannot be checked against each other. Such a quota is used only
	// after spentResponses consecutive responses have shown it exhausted.
	shortWindow, spentResponses = 2 * time.Second, 8
	// unstatedWindow is the assumed refill time of a quota whose headers have no reset time.
	unstatedWindow = 10 * time.Second
)

// Mark records how many responses an [Observer] had counted when a request began.
type Mark struct {
	ended, served int64
	request       uint64 // the request's number, counted from 1
}

// coverage decides whether the quota in an origin's rate limit headers applies to all of a budget's
// traffic.
//
// The headers do not say whose quota they describe, and different callers may share one, like teams
// behind one account. But a single quota behaves like one counter: each served request lowers it,
// and it rises no faster than it refills. Separate quotas per caller, model or route contradict
// that within a few responses.
type coverage struct {
	reference reference
	window    time.Duration // the longest reset time seen together with the reference's limit
	// refilled is the total rise in the origin's remaining quota that its refill rate does not
	// explain, as of the response that the field reference holds.
	refilled int64
	spentRun int // consecutive responses that showed the quota nearly empty
	ranOut   bool

	ignoredFor   time.Duration
	ignoredUntil int64
	sawRefusal   bool // see refusedSome
	refusedAt    int64
}

// reference is the quota from one response's rate limit headers, with which later responses are
// compared.
type reference struct {
	Quota
	sent, answered int64
	// after holds the observer's response counts when this response arrived. after.served also
	// includes the requests that were still in flight, because the origin may already have charged
	// them.
	after Mark
}

// statement is a quota as reported in one response, with the context of that response.
type statement struct {
	reference
	began  Mark
	served bool
	// tokens means that the quota counts model tokens, so the origin's charge varies between
	// requests. alike means that the recent requests have identical attributes, such as caller and
	// route.
	tokens, alike bool
}

// covers records a reported quota, and returns whether that quota is assumed to apply to all
// traffic.
func (c *coverage) covers(s *statement) bool {
	now := s.answered
	switch old := &c.reference; {
	case !old.Known:
		c.restart(s)
	case s.began.ended < old.after.ended: // the requests overlapped, so the origin may have processed them in either order
	case c.contradicts(s):
		if time.Duration(now-c.ignoredUntil) > time.Minute {
			c.ignoredFor = 0
		}
		c.ignoredFor = clamp(4*c.ignoredFor, minIgnore, maxIgnore)
		c.ignoredUntil = now + int64(c.ignoredFor)
		c.restart(s)
	}
	if s.Limit == c.reference.Limit {
		c.window = max(c.window, s.Reset)
	}
	c.spentRun++
	if !s.spent() {
		c.spentRun = 0
	}
	// The quota has run out once a run of responses shows it exhausted. A served request does not
	// settle that while the requests differ in caller or route, because each may have its own quota.
	if c.spentRun >= spentResponses && (s.alike || !s.served) {
		c.ranOut = true
	}
	if c.contradicted(now) || c.sawRefusal && time.Duration(now-c.refusedAt) < minIgnore {
		return false
	}
	return c.ranOut || !s.Fixed || max(c.window, s.Reset) > shortWindow
}

// refusedSome records that the origin rejected a request under a quota that applies to only some
// requests.
func (c *coverage) refusedSome(now int64) {
	c.spentRun = 0
	c.ranOut = false
	c.sawRefusal = true
	c.refusedAt = now
}

// contradicted reports whether the rate limit headers are being ignored because they recently
// contradicted each other.
func (c *coverage) contradicted(now int64) bool { return c.ignoredFor > 0 && now < c.ignoredUntil }

func (c *coverage) restart(s *statement) {
	c.reference = s.reference
	c.window = s.Reset
	c.refilled = 0
	c.ranOut = false
}

// contradicts reports whether the quota in s and the earlier one in c.reference cannot both come
// from a single counter at the origin. It also makes s the new reference if that makes the next
// comparison more precise.
func (c *coverage) contradicts(s *statement) bool {
	old := &c.reference
	elapsed := time.Duration(s.answered - old.sent)
	stale := time.Duration(s.answered-old.answered) > compareFor
	// If the limit has changed, the headers now describe another of the origin's policies. The two
	// reports can then be compared only if both are buckets of known size (see riseSince).
	scalable := !s.Fixed && s.Limit != 0 && old.Limit != 0
	if s.Limit != old.Limit && !scalable {
		if stale {
			c.restart(s)
		}
		return false
	}
	size := max(old.Limit, old.Remaining)
	if old.Limit == 0 {
		size = max(size, s.Remaining)
	}
	rise, slack := s.riseSince(old)
	// Resets may be rounded up to a second.
	if reset := max(old.Reset-time.Second, old.Reset/2); elapsed+clockSlack < reset && (old.Limit > 0 || s.Fixed) {
		if rise > slack+mulDiv(size-old.Remaining, int64(elapsed+clockSlack), int64(reset)) {
			return true
		}
	} else if rise > slack {
		// A reset of the quota between the two responses could explain the rise, but a reset
		// happens only once per window. So add up the rises, and report a contradiction if they
		// exceed one full quota.
		c.advance(s, size)
		c.refilled += rise - slack
		return c.refilled > size+c.refill(size, clockSlack+time.Duration(s.answered-s.sent))
	}
	if stale || rise < 0 {
		c.advance(s, size)
	}
	return false
}

// advance makes s the reference.
func (c *coverage) advance(s *statement, size int64) {
	c.refilled = max(0, c.refilled-c.refill(size, time.Duration(s.answered-c.reference.answered)))
	if s.Limit != c.reference.Limit {
		c.window, c.refilled = s.Reset, 0
	}
	c.reference = s.reference
}

// refill returns the maximum that a quota of the given size gains in the time d, plus a margin of
// 50 %.
func (c *coverage) refill(size int64, d time.Duration) int64 {
	return mulDiv(size, int64(d+d/2), int64(cmp.Or(c.window, unstatedWindow)))
}

// riseSince returns how much the quota must have been refilled since the earlier report old, in
// old's units, and how much of that an inexact counter could explain.
func (s *statement) riseSince(old *reference) (rise, slack int64) {
	if s.Limit != old.Limit { // an origin with several buckets reports the emptiest
		return mulDiv(s.Remaining, old.Limit, s.Limit) - old.Remaining, 2 + old.Limit/10
	}
	rise = s.Remaining - old.Remaining
	lowOrUnknown := s.Limit == 0 || s.Remaining <= s.Limit/2 // at most half of the limit is left, or none is stated
	switch {
	case s.tokens: // allow for refunds of estimated costs, and for rounding
		return rise, 2 + max(old.Limit, old.Remaining)/10
	case rise == 0 && s.alike && lowOrUnknown:
		// Some origins report a constant low value to request less traffic. If the requests differ,
		// equal values may instead come from separate quotas, so they must count as a rise.
		return 0, 0
	}
	charged := max(0, s.began.served-old.after.served)
	if s.served {
		charged++
	}
	return rise + charged, 2 + charged/32
}
