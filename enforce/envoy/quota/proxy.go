package quota

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// nginx and HAProxy poll for their assignments over HTTP (poll.go). Their buckets share the pools
// with those of Envoys, under simpler rules:
//
//   - A proxy counts the time to live from when it sent the poll, and the node from when it
//     responded. So the proxy's assignment expires first, however slow the network is.
//   - Each poll acknowledges the response that the proxy is enforcing. Earlier responses then stop
//     counting, so a reduction frees its rate at the next poll.
//   - A bucket starts empty and gains no tokens from a change, so the node need not accrue initial
//     tokens for it.

const (
	pollInterval = 250 * time.Millisecond
	// fastPollInterval applies while rate is being moved from one proxy to another.
	fastPollInterval = 50 * time.Millisecond
	// proxyTTL is the lifetime of a proxy's quota. It is short because a dead proxy's rate is
	// unavailable to the others for that long.
	proxyTTL = int64(2 * time.Second)
	// proxySilent is the time without a poll after which no more rate is reserved for a proxy.
	proxySilent = int64(3 * pollInterval)
	// proxyNew is how long a proxy's new bucket is assumed to have as much demand as the busiest
	// proxy bucket of its class. The new bucket may belong to a reloaded HAProxy, which takes over
	// all of its predecessor's requests at once.
	proxyNew = int64(2 * pollInterval)
	// recentUse is how long after its latest request a proxy's bucket counts as in use.
	recentUse = int64(10 * time.Second)
	maxIssued = 64
)

// pollState is the extra state of a subscription that belongs to a polling proxy (nginx or
// HAProxy).
type pollState struct {
	class           string // as the proxy names it; the pool's class stands in if that has gone
	since, polledAt int64
	traffic         traffic
	offer           delegation.Quota // the rate reserved for the next response
	target          allocator.Rate   // the rate that this proxy will get once other subscriptions have released theirs
	issued          []issuedQuota    // quotas that the proxy may be enforcing, oldest first
	acknowledged    bool             // the proxy has acknowledged a quota since the pool became active or its session ended
}

type issuedQuota struct {
	number int64
	delegation.Quota
}

// receivePoll records a poll's counts and its acknowledgement. It returns the subscriptions to
// include in the response, or false if there are too many proxies.
func (p *planner) receivePoll(now int64, q *pollRequest) (subs []*sub, ok bool) {
	st := p.proxies[q.Holder]
	if st == nil {
		if !p.hasSpaceForStream(len(p.proxies)) {
			return nil, false
		}
		st = &stream{subs: map[string]*sub{}}
		p.proxies[q.Holder] = st
	}
	wholeBursts := !q.asks && p.wholeBursts.Claim(p.t.horizon(now, proxyTTL))
	if st.asks != q.asks || st.wholeBursts != wholeBursts { // its steady quotas have the wrong size
		p.endSession(now, st)
		st.asks, st.wholeBursts = q.asks, wholeBursts
	}
	p.continueSession(now, st, q)
	st.polledAt, st.full = now, ""
	for i := range q.Buckets {
		b := &q.Buckets[i]
		s := p.subscribe(now, st, b, q.onUnknown())
		if s == nil {
			b.Tenants = nil
			continue
		}
		b.Class = s.pool.name
		p.counters.reports++
		if b.used() {
			p.activate(now, s.pool)
			s.pool.steadyFrom = now + steadyAfterUse
		}
		if s.pool.steady == nil {
			p.capProxyReport(now, s, q, b)
			s.poll.polledAt = now
			s.meter.poll(now, units(b.Admitted, 1), units(b.Refused, 1), s.cost)
			s.poll.traffic.record(now, b)
			s.pool.askedUnits += units(b.Asked, 1)
			s.confirm(now, cmp.Or(b.Got, q.Got))
		}
		if q.Last {
			s.rates = nil
			p.drop(now, s)
			continue
		}
		subs = append(subs, s)
	}
	return subs, true
}

// subscribe finds or creates a proxy's subscription. It returns nil if the class does not exist or
// there are too many buckets.
func (p *planner) subscribe(now int64, st *stream, b *bucketUse, onUnknown gate.Unknown) *sub {
	key := fmt.Sprintf("%s/%s/%d", b.Budget, b.Class, b.Cost)
	if s := st.subs[key]; s != nil {
		return s
	}
	if !p.hasSpaceForBucket(st) {
		return nil
	}
	x := p.poolOf(now, &envoy.Target{Budget: b.Budget, Class: b.Class}, onUnknown)
	if x == nil {
		p.counters.unknown++
		return nil
	}
	s := &sub{stream: st, key: key, pool: x, cost: b.Cost, at: now, poll: &pollState{class: b.Class, since: now}}
	p.goneClasses.count(s, 1)
	x.subs = append(x.subs, s)
	st.subs[key] = s
	p.buckets++
	return s
}

// confirm handles a proxy's acknowledgement of the response numbered got: it releases the rates of
// all earlier responses. A number that was never sent for this bucket is ignored, because it may
// date from before a restart of the node.
func (s *sub) confirm(now, got int64) {
	a := s.poll
	at := slices.IndexFunc(a.issued, func(x issuedQuota) bool { return x.number == got })
	if at >= 0 {
		a.acknowledged = true
		delete(s.stream.session.changed, s.key)
	}
	a.issued = slices.DeleteFunc(a.issued[max(at, 0):], func(x issuedQuota) bool { return x.Until <= now })
	s.rates = nil
	for _, x := range a.issued {
		s.rates = withRate(s.rates, x.Quota)
	}
}

// respondToPoll builds the response to a proxy's poll, from the rates that the last planning round
// reserved for that proxy.
func (p *planner) respondToPoll(now int64, subs []*sub) pollResponse {
	p.lastResponse++
	out := pollResponse{Number: p.lastResponse, Again: pollInterval.Seconds(), Buckets: make([]bucketQuota, len(subs))}
	for i, s := range subs {
		if s.pool.steady != nil {
			out.Buckets[i] = s.quota(s.reserved, p.renewSteady(now, s.stream))
			out.Buckets[i].Steady = true
			continue
		}
		rate, ttl := s.poll.offer.Rate, min(proxyTTL, p.t.ttlWithin(s.poll.offer.Until-now))
		// The reserved rate expires too soon to be useful. Send a rate of 0 instead, because a
		// quota that expired would make the proxy switch to its fallback limit.
		if ttl < proxySilent {
			rate, ttl = 0, proxyTTL
		}
		if p.stopped { // the fallback begins to earn tokens for the requests that the proxy cannot hold
			rate, ttl = 0, 0
		}
		if highest := max(s.outstanding(now), s.poll.target); rate < highest-highest/8 {
			out.Again = fastPollInterval.Seconds()
		}
		s.give(issuedQuota{out.Number, delegation.Quota{Until: p.t.horizon(now, ttl), Rate: rate}})
		out.Buckets[i] = s.quota(rate, ttl)
	}
	return out
}

func (s *sub) quota(rate allocator.Rate, ttl int64) bucketQuota {
	b := bucketQuota{
		Budget: s.pool.budget, Class: s.poll.class, Cost: s.cost, Shadow: s.pool.limiter.Shadow(),
		Rate: float64(rate) / float64(unit), TTL: time.Duration(ttl).Seconds(),
	}
	if rate > 0 {
		whole := s.stream.wholeBursts && !s.pool.limiter.KeepsBucket()
		depth := sharedbucket.QuotaDepth(s.pool.burst, whole)
		b.Burst = float64(max(earned(rate, int64(depth)), s.cost*unit)) / float64(unit)
	}
	return b
}

func (s *sub) give(x issuedQuota) {
	a := s.poll
	if len(a.issued) == maxIssued { // merge the two oldest entries
		first, second := a.issued[0], &a.issued[1]
		second.Rate, second.Until = max(first.Rate, second.Rate), max(first.Until, second.Until)
		a.issued = a.issued[1:]
	}
	a.issued = append(a.issued, x)
	s.rates = withRate(s.rates, x.Quota)
}

// evictProxies removes the proxies whose last bucket has been evicted.
func (p *planner) evictProxies() {
	maps.DeleteFunc(p.proxies, func(_ string, st *stream) bool { return len(st.subs) == 0 })
}

// levelSpare redistributes the rate in share that exceeds demand among the proxies that cannot ask and the
// node's other frontends (the last entry of share). Each gets the same amount above its demand, so
// that an idle proxy can absorb a sudden rise in traffic. If the other frontends are idle, a
// quarter of the spare rate is left unassigned, for those frontends and for new proxies.
func levelSpare(live []*sub, demand, share []allocator.Rate) {
	var parties []int
	for i, s := range live {
		if s.decidesAlone() {
			parties = append(parties, i)
		}
	}
	if len(parties) == 0 {
		return
	}
	own := len(live)
	if demand[own] > 0 {
		parties = append(parties, own)
	}
	var spare allocator.Rate
	for _, i := range parties {
		spare += max(0, share[i]-demand[i])
	}
	if demand[own] == 0 {
		spare -= spare / 4
	}
	for _, i := range parties {
		share[i] = min(share[i], demand[i]) + spare/allocator.Rate(len(parties))
	}
}

// padDemands raises the demands of new proxies (see proxyNew), and adds a few requests per second
// for proxies in use. Otherwise the bucket of a proxy with little traffic would be too small for
// random bursts. Proxies that ask need neither.
func padDemands(now int64, live []*sub, demand []allocator.Rate, total allocator.Rate) {
	var busiest allocator.Rate
	for i, s := range live {
		if !s.decidesAlone() {
			continue
		}
		if s.meter.busy != 0 && now-s.meter.busy < recentUse {
			demand[i] += min(allocator.Rate(4*s.cost*unit), total/8/allocator.Rate(len(live)))
		}
		busiest = max(busiest, demand[i])
	}
	for i, s := range live {
		if s.decidesAlone() && now-s.poll.since < proxyNew {
			demand[i] = busiest
		}
	}
}

// aimAt drafts the reserved rate of a polling proxy's subscription, and returns how far that rate
// falls short of share. Unlike for an Envoy, a change of rate costs no tokens, so the rate follows
// share exactly.
func (s *sub) aimAt(now int64, share allocator.Rate) (lack allocator.Rate) {
	s.poll.target = share
	s.next.reserved = min(share, s.reserved, s.outstanding(now))
	return share - s.next.reserved
}
