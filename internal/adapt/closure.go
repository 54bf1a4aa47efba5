package adapt

import "time"

// closure detects that the origin has stopped serving until a stated time. It follows the reports
// at every tick, because a step would mix the refusals with the requests that were served just
// before them, and end up to seconds later.
//
// It describes the refusals with Retry-After since any node last had a request served.
type closure struct {
	refusals int64
	began    int64
	// until is the earliest end that the refusals have stated. Most origins round it up.
	until int64
}

// trackClosure adds the responses that all nodes have reported since the last tick.
func (f *Follower) trackClosure(now int64) {
	var news Sums
	for s := range f.sources {
		refusals, successes := news.counts[pauses], news.counts[served]
		news.addCounts(&s.tracked, &s.to.counts)
		s.tracked = s.to.counts
		s.refused = news.counts[served] == successes && (s.refused || news.counts[pauses] > refusals)
	}
	c := &f.closure
	if news.counts[served] > 0 || now >= c.until {
		*c = closure{}
	}
	if news.counts[served] > 0 || news.counts[pauses] == 0 {
		return
	}
	until := now + int64(min(millis(news.mean(pauseMillis, pauses)), MaxPause))
	if c.refusals == 0 {
		c.began, c.until = now, until
	}
	c.refusals = min(c.refusals+news.counts[pauses], maxValue)
	c.until = min(c.until, until)
}

// closedFor returns for how long the origin will refuse all requests, or 0 if it may serve some.
//
// A few refusals suffice, unless they may be those of one caller or route. Then the others get the
// time and the responses of an entire step to be served.
func (f *Follower) closedFor(now int64) time.Duration {
	c := &f.closure
	if c.refusals < minThrottles {
		return 0
	}
	var all callers
	// Only a node that got the refusals knows their routes.
	doubtful := !f.self.refused || f.observer.maySpareSome()
	for s := range f.sources {
		all.merge(&s.to.callers)
		doubtful = doubtful || !s.refused && s.to.counts[served] != s.before.counts[served]
	}
	stepIncomplete := c.refusals < stepResponses || time.Duration(now-c.began) < shortestStep
	if all.someSpared(true) || doubtful && stepIncomplete {
		return 0
	}
	return time.Duration(c.until - now)
}
