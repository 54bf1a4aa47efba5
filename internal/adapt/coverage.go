package adapt

import (
	"cmp"
	"time"
)

const (
	// clockSlack is added to every interval, because an observer's clock moves only once a tick.
	clockSlack = time.Second
	// After a contradiction the headers are ignored for minIgnore. Each further one makes that
	// four times as long, up to maxIgnore. So a quota that the origin has raised once costs little.
	minIgnore, maxIgnore = 2 * time.Second, 5 * time.Minute
	// An answer is the one that others are compared with for at most compareFor.
	compareFor = 10 * time.Second
	// In a window of up to shortWindow, a reset could explain nearly any remainder. Such a quota
	// counts only once it has run out, for spentResponses in a row.
	shortWindow, spentResponses = 2 * time.Second, 8
	// unstatedWindow is the time in which a quota without a stated reset is taken to fill.
	unstatedWindow = 10 * time.Second
)

// Mark is the place of a request among the answers that an [Observer] has counted.
type Mark struct{ ended, served int64 }

// coverage tells whether the quota in an origin's headers covers all of a budget's traffic.
//
// Headers do not say whose quota they state, and different callers may well share one, as the
// teams behind one account do. But one quota behaves as one counter: each request that is served
// lowers it, and it rises no faster than it refills. Quotas for each caller, model or route
// contradict that within a few answers.
type coverage struct {
	reference reference
	window    time.Duration // the longest reset that was stated with the reference's limit
	// refilled is by how much the quota has risen beyond its rate, as of the reference.
	refilled int64
	spentRun int // answers in a row that stated it nearly empty
	ranOut   bool

	ignoredFor   time.Duration
	ignoredUntil int64
	sawRefusal   bool // see refusedSome
	refusedAt    int64
}

// reference is the statement that later ones are compared with.
type reference struct {
	Quota
	sent, answered int64
	// after counts the answers up to this one. Its served includes the requests then in flight,
	// which the origin may have charged earlier.
	after Mark
}

// statement is a quota with the circumstances in which an answer has stated it.
type statement struct {
	reference
	began  Mark
	served bool
	// tokens says that the origin does not charge 1 for each request. alike says that the recent
	// requests cannot be told apart.
	tokens, alike bool
}

// covers takes in a statement, and reports whether the quota is taken to cover all traffic.
func (c *coverage) covers(s *statement) bool {
	now := s.answered
	switch old := &c.reference; {
	case !old.Known:
		c.restart(s)
	case s.began.ended < old.after.ended: // the origin may have seen the two in either order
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
	if c.spentRun++; !s.spent() {
		c.spentRun = 0
	}
	c.ranOut = c.ranOut || c.spentRun >= spentResponses && (s.alike || !s.served)
	if c.contradicted(now) || c.sawRefusal && time.Duration(now-c.refusedAt) < minIgnore {
		return false
	}
	return c.ranOut || !s.Fixed || max(c.window, s.Reset) > shortWindow
}

// refusedSome notes that the origin refuses some requests by their own quota.
func (c *coverage) refusedSome(now int64) {
	c.spentRun, c.ranOut, c.sawRefusal, c.refusedAt = 0, false, true, now
}

// contradicted reports whether a recent contradiction still counts.
func (c *coverage) contradicted(now int64) bool { return c.ignoredFor > 0 && now < c.ignoredUntil }

func (c *coverage) restart(s *statement) {
	c.reference, c.window, c.refilled, c.ranOut = s.reference, s.Reset, 0, false
}

// contradicts reports whether one counter cannot have given both the reference and s. It also
// makes s the reference when that sharpens the next comparison.
func (c *coverage) contradicts(s *statement) bool {
	old := &c.reference
	elapsed := time.Duration(s.answered - old.sent)
	stale := time.Duration(s.answered-old.answered) > compareFor
	if s.Limit != old.Limit && (s.Fixed || s.Limit == 0 || old.Limit == 0) { // another policy is now the slowest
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
		// It may have been reset in between, but only once in each window.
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

// refill returns the most that a quota of this size gains in some time, with a margin of a half.
func (c *coverage) refill(size int64, d time.Duration) int64 {
	return mulDiv(size, int64(d+d/2), int64(cmp.Or(c.window, unstatedWindow)))
}

// riseSince returns by how much the quota must have been refilled since an earlier statement, in
// that one's units, and how much of that an inexact counter would explain.
func (s *statement) riseSince(old *reference) (rise, slack int64) {
	if s.Limit != old.Limit { // of several buckets, the emptiest is stated
		return mulDiv(s.Remaining, old.Limit, s.Limit) - old.Remaining, 2 + old.Limit/10
	}
	rise = s.Remaining - old.Remaining
	switch {
	case s.tokens: // estimates are refunded, and figures rounded
		return rise, 2 + max(old.Limit, old.Remaining)/10
	case rise == 0 && s.alike && (s.Limit == 0 || s.Remaining <= s.Limit/2):
		return 0, 0 // a low figure that never moves is the origin's way to ask for less
	}
	charged := max(0, s.began.served-old.after.served)
	if s.served {
		charged++
	}
	return rise + charged, 2 + charged/32
}
