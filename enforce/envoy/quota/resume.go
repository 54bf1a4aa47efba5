package quota

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
)

// An Envoy whose stream is lost keeps enforcing its assignments, and opens a new stream with its
// next report. An assignment sent on the new stream replaces the old one in the Envoy. So if the
// node recognises the Envoy, it can renew the old assignment without reserving the rate twice.
//
// The protocol does not identify an Envoy, so the node uses its IP address and NameField. Envoys
// with the same address and name are indistinguishable. Each of them resumes with the lowest rate
// that any of them had, which is safe whichever Envoy has reconnected.

// NameField is the gRPC metadata by which Envoys name themselves.
const NameField = "x-subak-envoy"

// unrecognised is the identity of an Envoy that cannot be identified, and therefore never resumes
// an assignment.
const unrecognised = "?"

// Assignment is the last assignment sent for one bucket of one Envoy.
type Assignment struct {
	Key    string         `json:"key"` // a hash of the Envoy's identity, the bucket and its target
	Budget string         `json:"budget"`
	Rate   allocator.Rate `json:"rate"`
	Demand allocator.Rate `json:"demand"`
	Tokens uint32         `json:"tokens"`
	TTL    time.Duration  `json:"ttl_ns"` // 0 means that the assignment is not being renewed, and cannot be resumed
}

// Fit lowers assignments until their rates add up to at most total. Rate above an assignment's
// demand is removed first.
func Fit(list []*Assignment, total allocator.Rate) {
	want := make([]allocator.Rate, len(list))
	first := make([]allocator.Rate, len(list))
	second := make([]allocator.Rate, len(list))
	for i, a := range list {
		want[i] = min(a.Rate, a.Demand+a.Demand/16)
	}
	fillMaxMin(first, want, total)
	for i, a := range list {
		want[i] = a.Rate - first[i]
		total -= first[i]
	}
	fillMaxMin(second, want, total)
	for i, a := range list {
		a.Rate = first[i] + second[i]
	}
}

// orphan is an assignment whose Envoy has no stream.
type orphan struct {
	Assignment
	sentAt int64
	until  int64 // when the assignment's rate stops being reserved
	// pool keeps this assignment's rate reserved, in its list departed. It is nil if the assignment
	// predates a restart of the node; the limiter then reserves the rate.
	pool *pool
}

// orphans are the assignments that can be resumed.
type orphans struct {
	byKey map[string][]orphan
	count int
	// No assignment is resumed before the time unsureUntil. It is set when the table is too full to
	// store the assignment of a disconnected Envoy, because that Envoy could otherwise resume the
	// assignment of another Envoy with the same identity.
	unsureUntil int64
}

const (
	// maxFreeze is how long a resumed assignment stays unchanged. This lets the Envoy's demand
	// reach the other nodes, and this node's share of the budget adapt, before the assignment is
	// reduced to fit that share.
	maxFreeze = int64(time.Second)
	// freezeMargin is the minimum time between the end of a resumed assignment's freeze (see
	// maxFreeze) and its expiry, so that a few planning rounds can renew it.
	freezeMargin = int64(3 * turnEvery)
	// orphanRetention is how long the record of a disconnected Envoy's assignment (an orphan) is
	// kept after the assignment expires. For that long, the Envoy may still report requests that it
	// admitted under the assignment.
	orphanRetention = int64(ReportInterval + time.Second)
)

func (o *orphans) add(x orphan, highest int) {
	if o.count >= highest {
		o.unsureUntil = max(o.unsureUntil, x.until+orphanRetention)
		return
	}
	if o.byKey == nil {
		o.byKey = map[string][]orphan{}
	}
	o.set(x.Key, append(o.byKey[x.Key], x))
}

func (o *orphans) set(key string, alike []orphan) {
	o.count += len(alike) - len(o.byKey[key])
	o.byKey[key] = alike
	if len(alike) == 0 {
		delete(o.byKey, key)
	}
}

func (o *orphans) expire(now int64) {
	for key, alike := range o.byKey {
		o.set(key, slices.DeleteFunc(alike, func(x orphan) bool { return now >= x.until+orphanRetention }))
	}
}

// resumeKey returns an identifier of the bucket that is the same on every stream of an Envoy.
func (s *sub) resumeKey() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q %d", s.stream.envoy, s.stream.domain, s.key, s.pool.budget, s.pool.name, s.cost))
	return hex.EncodeToString(sum[:16])
}

func (s *sub) assignment() Assignment {
	if s.poll != nil { // a proxy's quota is never resumed, but after a restart the node must know that the rate is delegated
		return Assignment{Budget: s.pool.budget, Rate: s.reserved}
	}
	a := Assignment{Key: s.resumeAs, Budget: s.pool.budget, Rate: s.current.rate(s.cost), Demand: s.meter.used, Tokens: s.current.tokens}
	if s.reserved >= a.Rate {
		a.TTL = time.Duration(s.ttl)
	}
	return a
}

// orphan stores the assignment of a subscription whose stream is lost, so that its Envoy can resume
// the assignment after reconnecting.
func (p *planner) orphan(now int64, s *sub) {
	x := orphan{Assignment: s.assignment(), sentAt: s.sentAt, until: now, pool: s.pool}
	if s.outstanding(now) > 0 {
		x.until = s.rates[len(s.rates)-1].Until
	}
	p.orphans.add(x, p.allBucketsMax())
}

// inherit loads the assignments that the node persisted before it restarted, so that their Envoys
// can resume them. at is the time when they were persisted.
func (p *planner) inherit(former []Assignment, at int64) {
	for _, a := range former {
		p.orphans.add(orphan{Assignment: a, sentAt: at - renewMax, until: at + persistInterval + p.t.reservedFor(int64(a.TTL))}, p.allBucketsMax())
	}
}

// assignments returns the assignments to persist across a restart, in a stable order. It omits
// steady pools, because only a change of a proxy's rate is a reason to persist anything.
func (p *planner) assignments() []Assignment {
	all := make([]Assignment, 0, len(p.orphans.byKey)+len(p.active))
	for _, key := range slices.Sorted(maps.Keys(p.orphans.byKey)) {
		all = append(all, Assignment{Key: key}) // keep the key, so that this orphan's Envoy is not mistaken for another
	}
	for _, x := range p.active {
		for _, s := range x.subs {
			all = append(all, s.assignment())
		}
	}
	return all
}

// resume gives a new subscription the assignment that its Envoy still has, if any.
func (p *planner) resume(now int64, s *sub) {
	if s.matched || s.poll != nil || s.stream.envoy == unrecognised {
		return
	}
	// Look for this Envoy's earlier assignment only once. In a later search, that assignment might
	// have expired, and one left by another Envoy with the same identity could be mistaken for it.
	s.matched = true
	alike := p.orphans.byKey[s.resumeAs]
	if len(alike) == 0 || !s.returned() || s.sentAt != 0 || now < p.orphans.unsureUntil {
		return
	}
	// Of the assignments left by disconnected Envoys with this identity, take the one that expires
	// first. The remaining ones keep rate reserved for the Envoys that have not reconnected.
	slices.SortStableFunc(alike, func(a, b orphan) int { return cmp.Compare(a.until, b.until) })
	x, highest := lowestOrphan(alike, s.pool.subs)
	g := grantFor(x.Rate, s.cost)
	g.tokens = min(x.Tokens, bucketSize(x.Rate, s.cost, s.pool.burst))
	rate := g.rate(s.cost)
	// Do not resume an expired or unrenewable assignment. Also do not resume if the Envoy probably
	// has a much higher rate than could be resumed: it is better off keeping that rate until it
	// expires.
	if now >= x.until || x.TTL == 0 || rate == 0 || x.Rate < min(highest, s.meter.used)/2 {
		return
	}
	until, ok := s.pool.takeOver(now, &x, rate, alike[len(alike)-1].until)
	if !ok {
		s.matched = false // try again later, since a restarted node may be about to regain its base (guaranteed) rate
		return
	}
	for i := range alike {
		// It is unknown which of the identical Envoys has reconnected, so the others may resume
		// only the lowest rate too.
		alike[i].Rate = x.Rate
	}
	p.orphans.set(s.resumeAs, alike[1:])
	s.current = g
	s.assigned = true
	s.ttl = int64(x.TTL)
	s.rates = []delegation.Quota{{Until: until, Rate: rate}}
	s.reserved, s.saved = 0, 0
	lasts := p.t.renewWithin(s.ttl) - freezeMargin
	s.sentAt = max(x.sentAt, now-lasts)
	s.frozenUntil = min(now+maxFreeze, s.sentAt+lasts)
	p.counters.resumed++
}

// returned reports whether the Envoy appears to have come back after losing an earlier stream. It
// may then still be enforcing an assignment for this bucket that it got on that stream.
func (s *sub) returned() bool { return s.stream.returned && !s.startedUnassigned }

// lowestOrphan takes the orphaned assignments of Envoys with the same identity. It returns the
// first one, with its rate and lifetime lowered to the minimum among them, and the highest of their
// rates. The minimum rate also covers connected Envoys with that identity, because the loss of
// their stream may not have been detected yet.
func lowestOrphan(alike []orphan, subs []*sub) (x orphan, highest allocator.Rate) {
	x = alike[0]
	for _, y := range alike {
		x.Rate = min(x.Rate, y.Rate)
		x.TTL = min(x.TTL, y.TTL)
		x.sentAt = min(x.sentAt, y.sentAt)
		highest = max(highest, y.Rate)
		if y.pool != x.pool {
			x.Rate = 0 // do not resume if the orphans are accounted for in different pools
		}
	}
	for _, s := range subs {
		if s.sentAt != 0 && s.resumeAs == x.Key {
			x.Rate = min(x.Rate, s.current.rate(s.cost), rateAt(s.rates, x.until-1))
		}
	}
	return x, highest
}

func rateAt(rates []delegation.Quota, t int64) allocator.Rate {
	if rest := dropOver(rates, t); len(rest) > 0 {
		return rest[0].Rate
	}
	return 0
}

// takeOver transfers the reservation of rate from x, the assignment of a disconnected Envoy (an
// orphan), to the caller, and reports whether it could. The caller must keep the rate reserved
// until the returned time, when the last orphan with the same identity expires.
func (p *pool) takeOver(now int64, x *orphan, rate allocator.Rate, last int64) (until int64, ok bool) {
	if x.pool == nil {
		return p.limiter.Schedule().TakeOver(now, p.class, p.delegator, rate)
	}
	i := slices.IndexFunc(p.departed, func(h delegation.Quota) bool { return h.Until == x.until && h.Rate >= rate })
	if x.pool != p || i < 0 {
		return 0, false
	}
	if last > x.until && p.outstanding(now) > p.limiter.Schedule().Delegable(now, p.class, p.delegator, last) {
		return 0, false // the share is too small to reserve the rate for longer
	}
	if p.departed[i].Rate -= rate; p.departed[i].Rate == 0 {
		p.departed = slices.Delete(p.departed, i, i+1)
	}
	return last, true
}
