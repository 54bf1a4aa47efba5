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
	askEvery = 250 * time.Millisecond
	// askSoon applies while a rate is moving from one proxy to another.
	askSoon = 50 * time.Millisecond
	// proxyTTL is short because a proxy that dies keeps its rate from the others that long.
	proxyTTL = int64(2 * time.Second)
	// proxySilent is the time without a question after which nothing more is reserved.
	proxySilent = int64(3 * askEvery)
	// proxyNew is how long a bucket is taken to be as busy as the busiest. It may belong to
	// a reloaded HAProxy, which gets all of its predecessor's requests at once.
	proxyNew   = int64(2 * askEvery)
	answersMax = 64
)

// asking is the part of a subscription that only a proxy's bucket has.
type asking struct {
	since, askedAt int64
	offer          enforce.Hold   // carved for the next answer
	aim            allocator.Rate // what it gets once the others have made room
	answers        []answered     // that may be in force, oldest first
}

type answered struct {
	number int64
	enforce.Hold
}

// hear takes a question's counts and confirmation. It returns the subscriptions to answer,
// or false if there are too many proxies.
func (p *planner) hear(now int64, q *question) (subs []*sub, ok bool) {
	st := p.proxies[q.Holder]
	if st == nil {
		if len(p.proxies) >= p.cfg.Streams {
			p.seen.refused++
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
		p.believeProxy(now, s, q, b)
		p.seen.reports++
		s.asks.askedAt = now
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
		p.seen.refused++
		return nil
	}
	x := p.potOf(&envoy.Target{Budget: b.Budget, Class: b.Class})
	if x == nil {
		p.seen.unknown++
		return nil
	}
	s := &sub{stream: st, key: key, pot: x, cost: b.Cost, at: now, asks: &asking{since: now}}
	st.subs[key], x.subs = s, append(x.subs, s)
	p.buckets++
	return s
}

// confirm stops counting the answers before got. A number that this bucket was never given
// confirms nothing: it may come from a former life of the node.
func (s *sub) confirm(now, got int64) {
	a := s.asks
	at := slices.IndexFunc(a.answers, func(x answered) bool { return x.number == got })
	a.answers = slices.DeleteFunc(a.answers[max(at, 0):], func(x answered) bool { return x.Until <= now })
	s.holds = nil
	for _, x := range a.answers {
		s.holds = withHold(s.holds, x.Hold)
	}
}

// answer hands out what the last turn has carved.
func (p *planner) answer(now int64, subs []*sub) answer {
	p.answered++
	out := answer{Number: p.answered, Again: askEvery.Seconds(), Buckets: make([]bucketQuota, len(subs))}
	for i, s := range subs {
		rate, ttl := s.asks.offer.Rate, min(proxyTTL, p.t.ttlWithin(s.asks.offer.Until-now))
		if ttl < proxySilent { // an assignment that ran out would start the proxy's fallback
			rate, ttl = 0, proxyTTL
		}
		if most := max(s.held(now), s.asks.aim); rate < most-most/8 {
			out.Again = askSoon.Seconds()
		}
		s.give(answered{out.Number, enforce.Hold{Until: p.t.horizon(now, ttl), Rate: rate}})
		b := bucketQuota{
			Budget: s.pot.budget, Class: s.pot.name, Cost: s.cost, Shadow: s.pot.limiter.Shadow(),
			Rate: float64(rate) / float64(unit), TTL: time.Duration(ttl).Seconds(),
		}
		if rate > 0 {
			b.Burst = float64(max(earned(rate, int64(s.pot.burst)), s.cost*unit)) / float64(unit)
		}
		out.Buckets[i] = b
	}
	return out
}

func (s *sub) give(x answered) {
	a := s.asks
	if len(a.answers) == answersMax { // the second oldest stands for both
		first, second := a.answers[0], &a.answers[1]
		second.Rate, second.Until = max(first.Rate, second.Rate), max(first.Until, second.Until)
		a.answers = a.answers[1:]
	}
	a.answers = append(a.answers, x)
	s.holds = withHold(s.holds, x.Hold)
}

// forgetProxies forgets the proxies whose last bucket has been evicted.
func (p *planner) forgetProxies() {
	maps.DeleteFunc(p.proxies, func(_ string, st *stream) bool { return len(st.subs) == 0 })
}

// levelSpare splits again what share gives to the proxies and, last in it, to the node's
// own doors. Beyond their demands all get the same, so that an idle proxy can take a sudden
// rise. If the own doors are idle, a quarter of the spare rate stays free for them and for
// new proxies.
func levelSpare(live []*sub, demand, share []allocator.Rate) {
	var parties []int
	for i, s := range live {
		if s.asks != nil {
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
		if s.asks == nil {
			continue
		}
		if s.meter.busy != 0 && now-s.meter.busy < int64(10*time.Second) {
			demand[i] += min(allocator.Rate(4*s.cost*unit), total/8/allocator.Rate(len(live)))
		}
		busiest = max(busiest, demand[i])
	}
	for i, s := range live {
		if s.asks != nil && now-s.asks.since < proxyNew {
			demand[i] = busiest
		}
	}
}

// aimAt drafts a proxy's reservation and returns what it lacks. A change costs a proxy
// nothing, so it follows its share exactly.
func (s *sub) aimAt(now int64, share allocator.Rate) (lack allocator.Rate) {
	s.asks.aim = share
	s.next.reserved = min(share, s.reserved, s.held(now))
	return share - s.next.reserved
}
