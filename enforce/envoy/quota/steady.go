package quota

import (
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/delegation"
)

// This file keeps idle classes out of polls and planning rounds.
//
// A pool is steady if it has no demand, and its proxies have acknowledged the rates that planning
// would give them again. It is then not planned. A periodic check only extends its reservation in
// the limiter, and makes it active again if its share or its demand at the node has changed.
//
// A proxy that asks for a session gets the quotas of steady pools marked as such, and may leave them
// out of its polls until they are used. One field of each response renews all of them. That is safe
// because of three rules:
//
//   - A renewal ends before the reservation of any steady pool does.
//   - When a pool becomes active, each of its proxies may still be renewing the old rate. So every
//     response with a renewal also lists the bucket's new quota, until the proxy has acknowledged it.
//   - A renewal applies only to the quotas of its own session. Whenever the node cannot keep the
//     second rule, as after a restart or the removal of a class, the session changes, and the proxy
//     polls for all of its buckets again.

const (
	// steadyAfterUse is how long a pool stays active after a request. padDemands raises a bucket's
	// demand for that long.
	steadyAfterUse = recentUse
	// steadyAfterChange is how long a pool's rates must have been unchanged.
	steadyAfterChange = int64(time.Second)
	// steadyCheckGap is the minimum time between two checks of the steady pools. It is just below the
	// interval of polls, so that a single proxy causes one check with each poll.
	steadyCheckGap = int64(pollInterval * 4 / 5)
	// addedMax is the number of buckets that a response may have beyond those of its request, because
	// HAProxy cannot read large responses. It must equal ADDED_MAX in the Lua module.
	addedMax = 24
)

// session is the state of a proxy that polls only for its active buckets.
type session struct {
	number       int64           // 0 if the proxy has no session
	renewedUntil int64           // the proxy may be enforcing its steady quotas until this time
	changed      map[string]*sub // by key: buckets that were steady, and whose new quota is unacknowledged
}

// continueSession checks the session that a poll names, and begins a new one if that is not valid.
func (p *planner) continueSession(now int64, st *stream, q *pollRequest) {
	wanted := q.Session != nil && !q.Last
	if !wanted || *q.Session != st.session.number || p.sessionExpired(now, st) {
		p.endSession(now, st)
	}
	if wanted && st.session.number == 0 {
		p.lastResponse++ // like the number of a response, a session's must match none from before a restart
		st.session = session{number: p.lastResponse, changed: map[string]*sub{}}
	}
}

// sessionExpired reports whether a proxy's latest renewal has run out. A shorter pause, as on a busy
// machine, must not end a session, because the full polls that follow would add to the load.
func (p *planner) sessionExpired(now int64, st *stream) bool {
	return now-st.polledAt > min(proxyTTL, p.t.ttl)
}

// endSession stops renewing a proxy's steady quotas. Their rates stay reserved until they expire.
func (p *planner) endSession(now int64, st *stream) {
	if st.session.number == 0 {
		return
	}
	for _, s := range sortedSubs(st) {
		p.activate(now, s.pool)
		s.poll.acknowledged = false
	}
	st.session = session{}
}

func (p *planner) endSessions(now int64, ends func(*stream) bool) {
	for _, holder := range slices.Sorted(maps.Keys(p.proxies)) {
		if st := p.proxies[holder]; ends(st) {
			p.endSession(now, st)
		}
	}
}

// activate returns a steady pool to planning, and brings its subscriptions up to date.
func (p *planner) activate(now int64, x *pool) {
	x.steadyFrom = max(x.steadyFrom, now+steadyAfterChange)
	was := x.steady
	if was == nil {
		return
	}
	p.active = append(p.active, x)
	x.steady = nil
	for _, s := range x.subs {
		a, st := s.poll, s.stream
		held := delegation.Quota{Until: st.session.renewedUntil, Rate: s.reserved}
		for _, earlier := range a.issued {
			held.Until = max(held.Until, earlier.Until)
		}
		held.Until = min(held.Until, was.Until) // a renewal from before the pool was steady did not apply to it
		a.issued = []issuedQuota{{-1, held}}
		s.rates = withRate(nil, held)
		a.offer = delegation.Quota{Until: was.Until, Rate: s.reserved}
		a.polledAt = st.polledAt
		a.acknowledged = false
		a.traffic = traffic{}
		st.session.changed[s.key] = s
		// The next report covers one interval of polls, and may include a full bucket.
		s.at, s.meter.started = now, false
		s.credit = credit{at: now - s.unreportedFor()}
		s.credit.add(s.cost * unit)
		if p.inShadow(x) {
			s.credit.shadowAt = now
		}
	}
}

// settle makes a pool steady if it has been idle and unchanged for long enough, and reports whether it
// did. Call it after the pool was planned.
func (p *planner) settle(now int64, x *pool) bool {
	next := delegation.Quota{Until: p.t.horizon(now, p.t.ttl)}
	unchanged := len(x.subs) > 0 && !p.stopped && x.local.smooth == 0 && x.stranded(now) == 0 && x.departedCounts.admitted+x.departedCounts.refused == 0
	for _, s := range x.subs {
		unchanged = unchanged && p.maySettle(now, x, s, next.Until)
		next.Rate += s.reserved
	}
	if !unchanged {
		x.steadyFrom = max(x.steadyFrom, now+steadyAfterChange)
	}
	if now < x.steadyFrom {
		return false
	}
	x.steady = new(next)
	if p.steadyUntil == 0 || next.Until < p.steadyUntil {
		p.steadyUntil = next.Until
	}
	return true
}

// maySettle reports whether the subscription s lets its pool x become steady, with a reservation
// that ends at until.
func (p *planner) maySettle(now int64, x *pool, s *sub, until int64) bool {
	a := s.poll
	switch {
	case a == nil, !a.acknowledged: // it is an Envoy's, or the proxy has not acknowledged a quota
		return false
	case s.stream.session.number == 0, s.silent(now): // only the polls of a session renew a steady quota
		return false
	case s.reserved != a.target, s.reserved != s.outstanding(now): // its rate is still changing
		return false
	}
	return p.inShadow(x) || a.offer.Until == until
}

// checkSteady extends the reservations of the steady pools, or activates them.
func (p *planner) checkSteady(now int64) {
	if now-p.checkedAt < steadyCheckGap && !p.stopped {
		return
	}
	p.endSessions(now, func(st *stream) bool { return p.stopped || p.sessionExpired(now, st) })
	p.checkedAt, p.steadyUntil = now, 0
	horizon := p.t.horizon(now, p.t.ttl)
	for _, x := range p.pools {
		switch {
		case x.steady == nil:
		case !p.extend(now, x, horizon):
			p.activate(now, x)
		case p.steadyUntil == 0 || x.steady.Until < p.steadyUntil:
			p.steadyUntil = x.steady.Until
		}
	}
}

// extend reserves a steady pool's rate until horizon. It returns false if the pool must be planned.
func (p *planner) extend(now int64, x *pool, horizon int64) bool {
	state := x.steady
	if x.offeredLocally() != x.local.seen {
		return false
	}
	if !p.inShadow(x) && x.limiter.Schedule().Delegable(now, x.class, x.delegator, horizon) != x.total {
		return false
	}
	x.local.at, x.asked.at = now, now
	if state.Rate == 0 || horizon == state.Until || x.limiter.Schedule().Delegate(now, x.class, x.delegator, []delegation.Quota{{Until: horizon, Rate: state.Rate}}) {
		state.Until = horizon
		return true
	}
	// The limiter refuses while the node computes its schedule. The next check can try again.
	return p.t.ttlWithin(state.Until-now) >= proxyTTL/2
}

// renewSteady returns the time to live of a proxy's steady quotas, and records it as sent.
func (p *planner) renewSteady(now int64, st *stream) int64 {
	ttl := min(proxyTTL, p.t.ttlWithin(p.steadyUntil-now))
	if ttl <= 0 {
		return 0
	}
	st.session.renewedUntil = max(st.session.renewedUntil, p.t.horizon(now, ttl))
	return ttl
}

// respondInSession is respondToPoll with the fields of the proxy's session, if it has one. Only the
// response to the last batch of a poll has the renewal and the changed quotas.
func (p *planner) respondInSession(now int64, st *stream, subs []*sub, lastBatch bool) pollResponse {
	if st.session.number == 0 || !lastBatch {
		out := p.respondToPoll(now, subs)
		out.Session = st.session.number
		return out
	}
	added := maps.Clone(st.session.changed)
	for _, s := range subs {
		delete(added, s.key)
	}
	if len(added) > addedMax {
		p.endSession(now, st)
		out := p.respondToPoll(now, subs)
		out.Again = fastPollInterval.Seconds()
		return out
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		subs = append(subs, added[key])
	}
	out := p.respondToPoll(now, subs)
	out.Session, out.Renew = st.session.number, time.Duration(p.renewSteady(now, st)).Seconds()
	return out
}
