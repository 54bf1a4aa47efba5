package quota

import (
	"time"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/envoy"
)

// sub is a subscription: one rate limit bucket at one Envoy or proxy, for which this node assigns
// quotas.
type sub struct {
	stream *stream
	id     *pb.BucketId
	key    string
	pairs  []envoy.Pair // of id, sorted by key
	target *envoy.Target
	pool   *pool // nil if the bucket gets only an allow-all or deny-all rule
	cost   int64

	meter  meter
	credit credit
	poll   *pollState // nil for an Envoy's bucket

	resumeAs          string // see resumeKey
	startedUnassigned bool   // the first report shows that the Envoy had no assignment for this bucket
	matched           bool   // resume has already searched the orphaned assignments for this bucket
	frozenUntil       int64  // a resumed assignment stays unchanged until this time

	current  grant              // the newest grant sent; zero for none or a refusal
	assigned bool               // the data plane certainly still has an assignment
	sentAt   int64              // when current was sent or renewed
	ttl      int64              // of the last assignment sent, in nanoseconds
	rates    []delegation.Quota // the rates that the data plane may be enforcing, by increasing Until and decreasing Rate
	// reserved is the rate set aside for this subscription. It is at least the rate of the current
	// assignment. Before a larger bucket is assigned, it is higher, so that the unused difference
	// pays for that bucket's initial tokens.
	reserved allocator.Rate
	saved    int64 // tokens accrued to pay for a new bucket's initial fill, in micro-units
	at       int64 // when saved was brought up to date
	paidAt   int64 // the time by which the latest smaller bucket has arrived and its initial tokens are paid for
	next     draft
}

// draft is the next assignment of a subscription, while a plan is being computed.
type draft struct {
	live        bool // assignments may be sent for this subscription
	due         bool // the subscription's fair share is above zero
	send        bool
	give        grant
	reserved    allocator.Rate
	saved       int64
	paybackTime int64 // nanoseconds until the rate freed by a reduction has accrued the smaller bucket's initial tokens
}

// outstanding returns the highest rate that the data plane may be enforcing.
func (s *sub) outstanding(now int64) allocator.Rate {
	s.credit.earn(now, s.rates)
	s.rates = dropOver(s.rates, now)
	if len(s.rates) == 0 {
		return 0
	}
	return s.rates[0].Rate
}

// silent reports whether the data plane has stopped reporting the bucket.
func (s *sub) silent(now int64) bool {
	if s.poll != nil { // a proxy may poll for its buckets in batches
		// Without demand, nobody needs a slow proxy's rate, and moving it would keep the pool active.
		patient := s.stream.session.number != 0 && now >= s.pool.inUseUntil
		return now-s.stream.polledAt > proxySilent && !patient || now-s.poll.polledAt > proxyTTL
	}
	return s.meter.silent(now)
}

// idle reports whether the bucket can be evicted. A proxy's bucket stays as long as the proxy
// polls.
func (s *sub) idle(now int64, after time.Duration) bool {
	if s.poll != nil {
		return now-s.poll.polledAt > proxyTTL && s.outstanding(now) == 0
	}
	return now-s.meter.busy > int64(after)
}

// lastSent returns when the data plane's current assignment was sent, or now if it has none.
func (s *sub) lastSent(now int64) int64 {
	if s.assigned {
		return s.sentAt
	}
	return now
}

func dropOver(rates []delegation.Quota, now int64) []delegation.Quota {
	n := 0
	for n < len(rates) && rates[n].Until <= now {
		n++
	}
	return rates[n:]
}

// withRate appends h to a list of assigned rates. Earlier entries whose rate is at most h's are
// merged into h, so that the rates in the list keep decreasing.
func withRate(rates []delegation.Quota, h delegation.Quota) []delegation.Quota {
	n := len(rates)
	for n > 0 && rates[n-1].Rate <= h.Rate {
		h.Until = max(h.Until, rates[n-1].Until)
		n--
	}
	if h.Rate == 0 || n > 0 && rates[n-1].Until >= h.Until {
		return rates[:n:n]
	}
	return append(rates[:n:n], h)
}

// accrue adds to s.saved the tokens from rate that was reserved for the subscription but certainly
// not used since the last call. These tokens pay for the initial fill of the next bucket. s.saved
// is capped so that, together with the current bucket, it fits in the budget's burst.
func (s *sub) accrue(now int64) {
	spare := s.reserved - s.outstanding(s.at)
	if s.assigned && s.at >= s.paidAt {
		// Only the current assignment's rate is in use, not that of older ones. A stream preserves
		// order, so the current assignment reaches the Envoy before any bucket that these tokens
		// pay for.
		spare = s.reserved - s.current.rate(s.cost)
	}
	s.saved += earned(spare, now-s.at)
	capacity := earned(s.reserved, int64(s.pool.burst))*3/burstParts - int64(s.current.tokens)*s.cost*unit
	s.saved = min(s.saved, max(capacity, int64(bucketSize(s.reserved, s.cost, s.pool.burst))*s.cost*unit))
	s.at = now
}

// enlarge drafts a larger bucket if enough tokens have accrued to fill it.
func (s *sub) enlarge() {
	g := grantFor(s.next.reserved, s.cost)
	g.tokens = bucketSize(s.next.reserved, s.cost, s.pool.burst)
	price := int64(g.tokens) * s.cost * unit
	if g.rate(s.cost) <= s.current.rate(s.cost) || s.saved < price {
		return
	}
	s.next.send = true
	s.next.give = g
	s.next.saved = s.saved - price
}

// shrink drafts a smaller bucket whose rate does not exceed the parameter to. The bucket's initial
// tokens are paid for by the rate that the reduction frees during the next overlap nanoseconds. If
// that would not cover half of the tokens, shrink lowers the rate further.
func (s *sub) shrink(to allocator.Rate, overlap int64) {
	was := s.current.rate(s.cost)
	rate := min(to, s.affordable(was, overlap))
	g := grantFor(rate, s.cost)
	rate = g.rate(s.cost)
	funds := s.saved + earned(was-rate, overlap)
	g.tokens = min(bucketSize(rate, s.cost, s.pool.burst), uint32(min(funds/(s.cost*unit), 1<<31)))
	if g.tokens == 0 || g.fill == 0 {
		g, rate = grant{}, 0
	}
	debt := int64(g.tokens)*s.cost*unit - s.saved
	s.next = draft{live: true, due: true, send: true, give: g, reserved: rate, saved: max(0, -debt)}
	s.next.paybackTime = min(overlap, mulDiv(max(0, debt), 1e9, int64(was-rate)))
}

// affordable returns the highest rate r to which an assignment of rate was can be reduced, such
// that the new bucket's initial tokens can be paid for. The funds, s.saved + (was-r)*overlap, must
// cover half a bucket of rate r, and at least one token.
func (s *sub) affordable(was allocator.Rate, overlap int64) allocator.Rate {
	half := int64(s.pool.burst) / (2 * burstParts)
	funds := earned(was, overlap) + s.saved
	if funds < s.cost*unit || overlap+half <= 0 {
		return 0
	}
	r := perSecond(funds, overlap+half)
	if overlap > 0 {
		r = min(r, was-perSecond(max(0, s.cost*unit-s.saved), overlap)-1)
	}
	return max(0, r)
}

// perSecond returns the rate at which micro micro-units accrue in ns nanoseconds, rounded down.
func perSecond(micro, ns int64) allocator.Rate {
	return allocator.Rate(mulDiv(micro, 1e9, ns))
}
