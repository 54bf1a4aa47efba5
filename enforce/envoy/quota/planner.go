package quota

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/sharedbucket"
)

const (
	pairsMax   = 16   // entries in a bucket id
	idBytesMax = 1024 // total size of a bucket id's keys and values
)

// planner decides the quota that is assigned to each Envoy and each polling proxy. It reads no
// clock, and is not safe for concurrent use.
type planner struct {
	cfg          Config
	limits       enforce.Limits
	t            timing
	streams      map[int64]*stream
	proxies      map[string]*stream // polling proxies, by the name that each sends as its holder
	lastResponse int64              // sequence number of the last response to a proxy
	pools        []*pool
	active       []*pool // the pools that are not steady; see steady.go
	checkedAt    int64   // when the steady pools were last checked
	steadyUntil  int64   // the rates of all steady pools are reserved until this time; 0 if there are none
	unpooled     []*sub  // subscriptions that belong to no pool
	buckets      int     // total over all streams
	orphans      orphans
	goneClasses  goneClasses
	stopped      bool
	counters     counters
	limit        func(budget string) allocator.Rate // as in Deps
	onCut        func(Cut)
	onFull       func(problem string)
	wholeBursts  *sharedbucket.WholeBursts
	out          []action // actions collected during one planning round
}

// stream is the planner's state for one connected Envoy or one polling proxy.
type stream struct {
	id          int64
	domain      string
	envoy       string // the Envoy's address and name
	returned    bool   // the Envoy admitted requests before this stream opened, so it may still have assignments
	returnedAt  int64
	polledAt    int64 // of a polling proxy
	asks        bool  // see asking.go
	wholeBursts bool  // the polling proxy's buckets may hold a whole burst
	session     session
	subs        map[string]*sub
	full        string // why a bucket of the latest message was refused; empty if none was
}

// counters holds the service's metrics.
type counters struct {
	reports, refused, unknown, late, cut  uint64
	shrinks, growths, renewed             uint64
	denied, abandoned, postponed, resumed uint64
}

// verb is the kind of instruction that an Envoy receives for a bucket.
type verb uint8

const (
	assign verb = iota
	allow
	deny
	abandon
)

// action is one instruction about one bucket, to be sent to an Envoy.
type action struct {
	stream *stream
	id     *pb.BucketId
	verb   verb
	grant  grant
	ttl    int64 // ns
	sub    *sub  // nil for abandon
	before int64 // the value of sub.sentAt before this action
	order  uint8 // sort key: rate reductions are sent before all other actions
}

func newPlanner(cfg Config, limits enforce.Limits) *planner {
	return &planner{
		cfg: cfg, limits: limits, streams: map[int64]*stream{}, proxies: map[string]*stream{},
		t: timing{int64(cfg.TTL), int64(cfg.Transit)},
	}
}

// open registers the stream of a newly connected Envoy. It returns false if there are too many
// streams, or if the planner has stopped.
func (p *planner) open(id int64, domain, envoy string) bool {
	if p.stopped {
		p.counters.refused++
		return false
	}
	if !p.hasSpaceForStream(len(p.streams)) {
		return false
	}
	p.streams[id] = &stream{id: id, domain: domain, envoy: envoy, subs: map[string]*sub{}}
	return true
}

// close removes a lost stream. The Envoy may still enforce its assignments, so their rates stay
// reserved until they expire.
func (p *planner) close(now, id int64) {
	st := p.streams[id]
	if st == nil {
		return
	}
	for _, s := range sortedSubs(st) {
		if s.pool != nil {
			p.orphan(now, s)
		}
		p.drop(now, s)
	}
	delete(p.streams, id)
}

func sortedSubs(st *stream) []*sub {
	return slices.SortedFunc(maps.Values(st.subs), func(a, b *sub) int { return cmp.Compare(a.key, b.key) })
}

// drop removes a subscription (one bucket of one stream). The rates of its unexpired assignments
// stay reserved in its class's pool.
func (p *planner) drop(now int64, s *sub) {
	p.endSession(now, s.stream) // or the proxy could go on renewing this bucket's quota
	if s.pool != nil {
		s.pool.leave(s, now)
	} else {
		p.unpooled = slices.DeleteFunc(p.unpooled, func(x *sub) bool { return x == s })
	}
	p.goneClasses.count(s, -1)
	delete(s.stream.subs, s.key)
	p.buckets--
}

// report records one usage report, creating its subscription if Config's limits allow.
func (p *planner) report(now, id int64, u *pb.RateLimitQuotaUsageReports_BucketQuotaUsage) {
	st := p.streams[id]
	if st == nil {
		return
	}
	p.counters.reports++
	key, pairs, ok := identify(u.GetBucketId())
	if !ok {
		p.counters.refused++
		return
	}
	s := st.subs[key]
	if s == nil {
		if !p.hasSpaceForBucket(st) {
			return
		}
		s = &sub{stream: st, id: u.BucketId, key: key, pairs: pairs, at: now}
		st.subs[key] = s
		p.buckets++
		p.join(now, s)
	}
	elapsed := int64(0)
	if e := u.GetTimeElapsed(); e.IsValid() {
		elapsed = min(max(e.GetSeconds(), 0), 3600) * int64(time.Second)
	}
	if !s.meter.started {
		s.startedUnassigned = u.GetNumRequestsAllowed() == 0 && u.GetNumRequestsDenied() > 0 || elapsed == 0
		if !s.startedUnassigned && u.GetNumRequestsAllowed() > 0 && !st.returned {
			st.returned, st.returnedAt = true, now
		}
	}
	reported := units(u.GetNumRequestsAllowed(), s.cost)
	accepted := p.capReport(now, s, ofClass, reported, true)
	p.recordCut(now, s, st.envoy, reported, accepted)
	s.meter.report(now, accepted, units(u.GetNumRequestsDenied(), s.cost), elapsed, s.cost)
}

// identify returns a canonical key for a bucket id, and its entries in sorted order.
func identify(id *pb.BucketId) (key string, pairs []envoy.Pair, ok bool) {
	if len(id.GetBucket()) == 0 || len(id.GetBucket()) > pairsMax {
		return "", nil, false
	}
	size := 0
	for k, v := range id.GetBucket() {
		pairs = append(pairs, envoy.Pair{Key: k, Value: v})
		size += len(k) + len(v)
	}
	if size > idBytesMax {
		return "", nil, false
	}
	slices.SortFunc(pairs, func(a, b envoy.Pair) int { return cmp.Compare(a.Key, b.Key) })
	var b strings.Builder
	for _, x := range pairs { // prefix each string with its length, so that different ids have different keys
		for _, part := range [...]string{x.Key, x.Value} {
			b.WriteByte(byte(len(part)))
			b.WriteByte(byte(len(part) >> 8))
			b.WriteString(part)
		}
	}
	return b.String(), pairs, true
}

// join finds the budget class of a new subscription by matching its bucket id against the rules,
// and adds the subscription to that class's pool.
func (p *planner) join(now int64, s *sub) {
	t, known := p.cfg.Matcher.Find(s.stream.domain, s.pairs)
	if !known {
		p.counters.unknown++
	}
	s.target, s.cost = t, 1
	if t != nil && !t.Allow {
		s.cost, s.pool = t.Cost, p.poolOf(now, t, p.cfg.OnUnknown)
	}
	if s.pool == nil {
		p.unpooled = append(p.unpooled, s)
		return
	}
	s.pool.subs = append(s.pool.subs, s)
	s.at, s.resumeAs = now, s.resumeKey()
}

// poolOf finds or creates a target's pool, and activates it for a new subscription. It returns nil
// if the target has no limiter.
func (p *planner) poolOf(now int64, t *envoy.Target, onUnknown gate.Unknown) *pool {
	// A class must have a single pool, because each pool reserves the class's rate as a whole.
	class := onUnknown.ClassFor(p.limits, t.Budget, t.Class)
	for _, x := range p.pools {
		if x.budget == t.Budget && x.name == class {
			p.activate(now, x)
			return x
		}
	}
	x := &pool{budget: t.Budget, name: class, delegator: p.cfg.Name}
	if !x.find(p.limits) {
		return nil
	}
	p.pools, p.active = append(p.pools, x), append(p.active, x)
	return x
}

// renew switches the planner to a new configuration and new limiters.
func (p *planner) renew(now int64, cfg Config, limits enforce.Limits) {
	p.endSessions(now, func(*stream) bool { return true })
	p.cfg, p.limits = cfg, limits
	p.t = timing{int64(cfg.TTL), int64(cfg.Transit)} // assignments already sent keep their TTL
	p.pools = slices.DeleteFunc(p.pools, func(x *pool) bool {
		if x.find(limits) {
			return false
		}
		for _, s := range slices.Clone(x.subs) {
			p.abandon(now, s)
		}
		return true
	})
	p.active = slices.Clone(p.pools)
	for _, holder := range slices.Sorted(maps.Keys(p.proxies)) {
		for _, s := range sortedSubs(p.proxies[holder]) {
			if p.inWrongPool(s) {
				p.abandon(now, s)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.streams)) {
		st := p.streams[id]
		for _, s := range sortedSubs(st) {
			if p.inWrongPool(s) {
				p.abandon(now, s)
				continue
			}
			t, _ := cfg.Matcher.Find(st.domain, s.pairs)
			if s.target == nil && t == nil {
				continue
			}
			if s.target != nil && t != nil && s.target.Budget == t.Budget && s.target.Class == t.Class && s.target.Cost == t.Cost {
				s.target = t
				continue
			}
			p.abandon(now, s)
		}
	}
}

// abandon removes a subscription, and instructs its Envoy to delete the bucket. The Envoy reports
// the bucket again when the next request for it arrives.
func (p *planner) abandon(now int64, s *sub) {
	if s.poll == nil {
		p.out = append(p.out, action{stream: s.stream, id: s.id, verb: abandon})
		p.counters.abandoned++
	}
	p.drop(now, s)
}

// turn runs one planning round and returns the actions to send. Each must be sent within half of
// Config.Transit.
func (p *planner) turn(now int64) []action {
	pending := p.out // abandon actions queued by renew
	p.out = nil
	p.orphans.expire(now)
	p.evictIdle(now, p.unpooled)
	p.checkSteady(now)
	for i := 0; i < len(p.active); i++ { // an eviction can activate further pools
		x := p.active[i]
		p.evictIdle(now, x.subs)
		x.feedDemand(now)
		p.planPool(now, x)
	}
	p.active = slices.DeleteFunc(p.active, func(x *pool) bool { return p.settle(now, x) })
	p.evictProxies()
	p.blankets(now, p.unpooled, gate.UnknownAllow == p.cfg.OnUnknown)
	p.out = append(pending, p.out...)
	slices.SortStableFunc(p.out, func(a, b action) int {
		return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.stream.id, b.stream.id))
	})
	out := p.out
	p.out = nil
	return out
}

// evictIdle abandons buckets that have had no requests for Config.Idle.
func (p *planner) evictIdle(now int64, subs []*sub) {
	for i := len(subs) - 1; i >= 0; i-- {
		if s := subs[i]; s.idle(now, p.cfg.Idle) {
			p.abandon(now, s)
		}
	}
}

func (p *planner) inShadow(x *pool) bool { return x.limiter.Shadow() || p.cfg.Shadow }

// planPool divides one budget class's rate among its Envoys and proxies. It reserves the planned
// rates in the limiter before it queues the assignments.
func (p *planner) planPool(now int64, x *pool) {
	if p.inShadow(x) {
		for _, s := range x.subs {
			s.credit.shadowAt = now
		}
		x.release(now)
		p.blankets(now, x.subs, true)
		return
	}
	if !x.limiter.Schedule().Delegating() {
		// The first call of Carvable tells the limiter that rate may be delegated to Envoys. Assign
		// nothing until the next planning round: the node may be lowering the limiter's rate right
		// now, on the assumption that none of it is delegated.
		x.limiter.Schedule().Delegable(now, x.class, x.delegator, now)
		return
	}
	for _, s := range x.subs {
		p.resume(now, s)
	}
	ttl := p.ttlFor(now, x)
	horizon := p.t.horizon(now, ttl)
	total := x.limiter.Schedule().Delegable(now, x.class, x.delegator, horizon)
	if p.stopped || !p.claimForEnvoys(x) {
		total = 0
	}
	x.plan(now, total, p.t, p.stopped)
	if !x.limiter.Schedule().Delegate(now, x.class, x.delegator, x.profile(now, horizon)) {
		p.counters.postponed++ // the share changed during planning; the next round sees the new value
		return
	}
	x.total = total
	for _, s := range x.subs {
		p.send(now, s, ttl, horizon)
	}
}

// claimForEnvoys reports whether the pool's Envoys, if it has any, may get assignments. Envoy refills a bucket
// that is replaced, and needs the whole burst to pay for that.
func (p *planner) claimForEnvoys(x *pool) bool {
	if !slices.ContainsFunc(x.subs, func(s *sub) bool { return s.poll == nil }) {
		return true
	}
	return p.wholeBursts.Claim(math.MaxInt64) && !x.limiter.KeepsBucket()
}

// ttlFor chooses the time to live of the pool's assignments. It returns the configured TTL if the
// node is guaranteed enough rate for that long. Otherwise it returns the shortest TTL, so that rate
// that the node has only briefly leased from its peers can be assigned too.
func (p *planner) ttlFor(now int64, x *pool) int64 {
	if p.t.ttl <= shortest {
		return p.t.ttl
	}
	var need allocator.Rate
	for _, s := range x.subs {
		need += max(s.reserved, s.meter.used)
	}
	long := x.limiter.Schedule().Delegable(now, x.class, x.delegator, p.t.horizon(now, p.t.ttl))
	short := x.limiter.Schedule().Delegable(now, x.class, x.delegator, p.t.horizon(now, shortest))
	if long >= min(need, short) {
		return p.t.ttl
	}
	return shortest
}

// send queues the subscription's newly planned assignment, or a renewal of the current one.
func (p *planner) send(now int64, s *sub, ttl, horizon int64) {
	s.reserved, s.saved = s.next.reserved, s.next.saved
	if s.poll != nil {
		s.poll.offer = delegation.Quota{Until: horizon, Rate: s.reserved}
		return
	}
	a := action{stream: s.stream, id: s.id, ttl: ttl, order: 1, sub: s, before: s.lastSent(now)}
	switch {
	case s.next.send:
		if s.next.give.rate(s.cost) < s.current.rate(s.cost) {
			p.counters.shrinks++
			a.order = 0
			s.paidAt = max(s.paidAt, now+p.t.transit) + s.next.paybackTime
		} else {
			p.counters.growths++
		}
		s.current = s.next.give
		// The Envoy may start the new bucket full, so its usage reports may include these tokens.
		s.credit.add(int64(s.current.tokens) * s.cost * unit)
	case !s.next.live:
		return
	case s.assigned && now-s.sentAt >= renewal(min(ttl, s.ttl)):
		p.counters.renewed++
	case s.sentAt == 0 && s.returned() && now-s.stream.returnedAt < p.t.ttl:
		return // send nothing: a deny-all rule would replace the assignment that the Envoy still has from its previous stream
	case !s.assigned && !s.next.due && s.reserved == 0 && now-s.sentAt >= renewal(ttl):
		// The bucket gets no share of the rate, so send an explicit deny-all rule; otherwise Envoy
		// would apply its default behavior. Nothing is sent for a bucket that has a share and is
		// only waiting for capacity, because its Envoy may still have an assignment from a previous
		// stream.
		s.current = grant{}
	default:
		return
	}
	s.assigned = true
	s.sentAt = now
	s.ttl = ttl
	a.grant = s.current
	if s.current.fill == 0 {
		a.verb = deny
		p.counters.denied++
	}
	s.credit.earn(now, s.rates)
	s.rates = withRate(dropOver(s.rates, now), delegation.Quota{Until: horizon, Rate: s.current.rate(s.cost)})
	p.out = append(p.out, a)
}

// markUnsent records that actions were not sent, so that the next planning round sends their
// assignments again.
func (p *planner) markUnsent(now int64, actions []action) {
	for _, a := range actions {
		if s := a.sub; s != nil {
			s.sentAt = min(s.sentAt, a.before, now-renewal(s.ttl))
			s.paidAt = max(s.paidAt, now+p.t.transit+int64(turnEvery))
		}
	}
}

// blankets queues allow-all or deny-all rules for subs. They take the place of token buckets for
// bucket ids that have no budget class, and in shadow mode.
func (p *planner) blankets(now int64, subs []*sub, pass bool) {
	for _, s := range subs {
		if p.stopped || s.poll != nil || s.meter.silent(now) {
			continue
		}
		if s.assigned && now-s.sentAt < renewal(p.t.ttl) { // its rule is not yet due for renewal
			continue
		}
		a := action{verb: deny, ttl: p.t.ttl, order: 1, sub: s, before: s.lastSent(now)}
		exempt := s.target != nil && s.target.Allow
		if pass || p.cfg.Shadow || exempt {
			a.verb = allow
		}
		s.assigned = true
		s.sentAt = now
		s.ttl = p.t.ttl
		s.current = grant{}
		a.stream, a.id = s.stream, s.id
		p.out = append(p.out, a)
	}
}

// idle reports whether there is nothing to do until the next report.
func (p *planner) idle(now int64) bool {
	counting := slices.ContainsFunc(p.active, func(x *pool) bool { return x.departedCounts.admitted+x.departedCounts.refused > 0 })
	return len(p.streams)+len(p.proxies) == 0 && p.outstanding(now) == 0 && !counting
}

// outstanding returns the total rate that all data planes may be spending.
func (p *planner) outstanding(now int64) (sum allocator.Rate) {
	for _, x := range p.pools {
		sum += x.outstanding(now)
	}
	return sum
}
