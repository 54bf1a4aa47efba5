package quota

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/envoy"
)

// nginx and HAProxy ask for their assignments (question.go). Their buckets share the pots
// with those of Envoys, under simpler rules:
//
//   - A proxy counts the time to live from when it asked, and the node from when it
//     answered. So the proxy stops first, however slow the network is.
//   - A question names the answer in force. Earlier answers stop counting, so a cut frees
//     its rate with the next question.
//   - A bucket begins empty and gains no tokens from a change, so nothing is saved up here.

const (
	pollInterval = 250 * time.Millisecond
	// fastPollInterval applies while a rate is moving from one proxy to another.
	fastPollInterval = 50 * time.Millisecond
	// proxyTTL is short because a proxy that dies keeps its rate from the others that long.
	proxyTTL = int64(2 * time.Second)
	// proxySilent is the time without a question after which nothing more is reserved.
	proxySilent = int64(3 * pollInterval)
	// proxyNew is how long a bucket is taken to be as busy as the busiest. It may belong to
	// a reloaded HAProxy, which gets all of its predecessor's requests at once.
	proxyNew  = int64(2 * pollInterval)
	maxIssued = 64
)

// pollState is the part of a subscription that only a proxy's bucket has.
type pollState struct {
	since, polledAt int64
	offer           enforce.Hold   // carved for the next answer
	target          allocator.Rate // what it gets once the others have made room
	issued          []issuedQuota  // that may be in force, oldest first
}

type issuedQuota struct {
	number int64
	enforce.Hold
}

// receivePoll takes a question's counts and confirmation. It returns the subscriptions to answer,
// or false if there are too many proxies.
func (p *planner) receivePoll(now int64, q *pollRequest) (subs []*sub, ok bool) {
	st := p.proxies[q.Holder]
	if st == nil {
		if len(p.proxies) >= p.cfg.Streams {
			p.counters.refused++
			return nil, false
		}
		st = &stream{subs: map[string]*sub{}}
		p.proxies[q.Holder] = st
	}
	for i := range q.Buckets {
		b := &q.Buckets[i]
		s := p.subscribe(now, st, b)
		if s == nil {
			b.Tenants = nil
			continue
		}
		p.capProxyReport(now, s, q, b)
		p.counters.reports++
		s.poll.polledAt = now
		s.meter.poll(now, units(b.Admitted, 1), units(b.Refused, 1), s.cost)
		s.confirm(now, q.Got)
		if q.Last {
			s.holds = nil
			p.drop(now, s)
			continue
		}
		subs = append(subs, s)
	}
	return subs, true
}

// subscribe finds or makes a proxy's subscription; nil if there is no such class or no room.
func (p *planner) subscribe(now int64, st *stream, b *bucketUse) *sub {
	key := fmt.Sprintf("%s/%s/%d", b.Budget, b.Class, b.Cost)
	if s := st.subs[key]; s != nil {
		return s
	}
	if len(st.subs) >= p.cfg.Buckets || p.buckets >= p.cfg.AllBuckets {
		p.counters.refused++
		return nil
	}
	x := p.poolOf(&envoy.Target{Budget: b.Budget, Class: b.Class})
	if x == nil {
		p.counters.unknown++
		return nil
	}
	s := &sub{stream: st, key: key, pool: x, cost: b.Cost, at: now, poll: &pollState{since: now}}
	st.subs[key], x.subs = s, append(x.subs, s)
	p.buckets++
	return s
}

// confirm stops counting the answers before got. A number that this bucket was never given
// confirms nothing: it may come from a former life of the node.
func (s *sub) confirm(now, got int64) {
	a := s.poll
	at := slices.IndexFunc(a.issued, func(x issuedQuota) bool { return x.number == got })
	a.issued = slices.DeleteFunc(a.issued[max(at, 0):], func(x issuedQuota) bool { return x.Until <= now })
	s.holds = nil
	for _, x := range a.issued {
		s.holds = withHold(s.holds, x.Hold)
	}
}

// respondToPoll hands out what the last turn has carved.
func (p *planner) respondToPoll(now int64, subs []*sub) pollResponse {
	p.lastResponse++
	out := pollResponse{Number: p.lastResponse, Again: pollInterval.Seconds(), Buckets: make([]bucketQuota, len(subs))}
	for i, s := range subs {
		rate, ttl := s.poll.offer.Rate, min(proxyTTL, p.t.ttlWithin(s.poll.offer.Until-now))
		if ttl < proxySilent { // an assignment that ran out would start the proxy's fallback
			rate, ttl = 0, proxyTTL
		}
		if highest := max(s.held(now), s.poll.target); rate < highest-highest/8 {
			out.Again = fastPollInterval.Seconds()
		}
		s.give(issuedQuota{out.Number, enforce.Hold{Until: p.t.horizon(now, ttl), Rate: rate}})
		b := bucketQuota{
			Budget: s.pool.budget, Class: s.pool.name, Cost: s.cost, Shadow: s.pool.limiter.Shadow(),
			Rate: float64(rate) / float64(unit), TTL: time.Duration(ttl).Seconds(),
		}
		if rate > 0 {
			b.Burst = float64(max(earned(rate, int64(s.pool.burst)), s.cost*unit)) / float64(unit)
		}
		out.Buckets[i] = b
	}
	return out
}

func (s *sub) give(x issuedQuota) {
	a := s.poll
	if len(a.issued) == maxIssued { // the second oldest stands for both
		first, second := a.issued[0], &a.issued[1]
		second.Rate, second.Until = max(first.Rate, second.Rate), max(first.Until, second.Until)
		a.issued = a.issued[1:]
	}
	a.issued = append(a.issued, x)
	s.holds = withHold(s.holds, x.Hold)
}

// evictProxies forgets the proxies whose last bucket has been evicted.
func (p *planner) evictProxies() {
	maps.DeleteFunc(p.proxies, func(_ string, st *stream) bool { return len(st.subs) == 0 })
}

// levelSpare splits again what share gives to the proxies and, last in it, to the node's
// own doors. Beyond their demands all get the same, so that an idle proxy can take a sudden
// rise. If the own doors are idle, a quarter of the spare rate stays free for them and for
// new proxies.
func levelSpare(live []*sub, demand, share []allocator.Rate) {
	var parties []int
	for i, s := range live {
		if s.poll != nil {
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

// padDemands raises the demands of new proxies (see proxyNew), and adds a few requests per
// second for those in use. A quiet proxy's bucket would be too small for chance otherwise.
func padDemands(now int64, live []*sub, demand []allocator.Rate, total allocator.Rate) {
	var busiest allocator.Rate
	for i, s := range live {
		if s.poll == nil {
			continue
		}
		if s.meter.busy != 0 && now-s.meter.busy < int64(10*time.Second) {
			demand[i] += min(allocator.Rate(4*s.cost*unit), total/8/allocator.Rate(len(live)))
		}
		busiest = max(busiest, demand[i])
	}
	for i, s := range live {
		if s.poll != nil && now-s.poll.since < proxyNew {
			demand[i] = busiest
		}
	}
}

// aimAt drafts a proxy's reservation and returns what it lacks. A change costs a proxy
// nothing, so it follows its share exactly.
func (s *sub) aimAt(now int64, share allocator.Rate) (lack allocator.Rate) {
	s.poll.target = share
	s.next.reserved = min(share, s.reserved, s.held(now))
	return share - s.next.reserved
}
