package quota

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
)

// pool holds the state of one budget class, and the subscriptions (buckets at Envoys or proxies)
// that share its rate.
type pool struct {
	budget, name string // of budget and class
	delegator    string // the service's name, under which the limiter tracks its delegated rate
	limiter      *enforce.Limiter
	class        int
	burst        time.Duration
	subs         []*sub // in order of arrival
	// departed holds the rates assigned to removed subscriptions, which their Envoys or proxies may
	// use until they expire.
	departed       []delegation.Quota // each Rate ends at its Until; sorted by Until
	fed            int64              // units of demand fed to the limiter
	departedCounts backlog            // counts from removed subscriptions that are still to be fed to the limiter
	local          localDemand
	asked          localDemand // the part of local that proxies asked for because they had no token
	askedUnits     int64
	excess         [2]acceptedExcess
	counts         []enforce.Counts // scratch buffer

	total allocator.Rate // the rate that the latest plan could delegate
	// steady is the sum of the subscriptions' rates, and the end of its reservation. It is nil while the
	// pool is active. Otherwise the subscriptions are out of date; see planner.activate.
	steady     *delegation.Quota
	inUseUntil int64 // the pool counts as having demand until this time
	steadyFrom int64 // the pool stays active at least until this time
}

// localDemand estimates the demand for the class at the node's other frontends.
type localDemand struct {
	seen   int64 // units offered so far, excluding Envoys' reports
	at     int64
	smooth allocator.Rate
	// used is the demand by which the class's rate is divided. To keep assignments stable, it is
	// set to the field smooth only when the two differ by more than a tenth.
	used allocator.Rate
}

const localSampleInterval = int64(200 * time.Millisecond)

func (o *localDemand) record(now, offered int64) {
	if o.at == 0 {
		o.seen, o.at = offered, now
		return
	}
	gap := now - o.at
	if gap < localSampleInterval {
		return
	}
	fresh := perSecond(min(max(offered-o.seen, 0), countMax)*unit, gap)
	o.seen, o.at = offered, now
	if fresh > 2*o.smooth {
		o.smooth = fresh
	} else {
		o.smooth += (fresh - o.smooth) / 8
	}
	if o.smooth < allocator.Rate(unit)/100 {
		o.smooth = 0
	}
	if d := o.smooth - o.used; max(d, -d) > o.used/10 {
		o.used = o.smooth
	}
}

// find looks up the pool's limiter, and reports whether it exists.
func (p *pool) find(limits enforce.Limits) bool {
	l, class, ok := limits.Limiter(p.budget, p.name)
	if ok {
		p.limiter = l
		p.class = class
		p.burst = l.Burst()
		p.counts = make([]enforce.Counts, class+1)
	}
	return ok
}

// feedDemand passes reported counts to the limiter, and measures the demand at the node's other
// frontends.
func (p *pool) feedDemand(now int64) {
	before := p.fed
	for _, s := range p.subs {
		admitted, refused := s.meter.feed(now)
		p.feed(admitted, refused)
	}
	p.feed(p.departedCounts.feed(now))
	p.local.record(now, p.offeredLocally())
	p.asked.record(now, p.askedUnits)
	if p.fed != before || p.local.smooth > 0 {
		p.inUseUntil = now + recentUse
	}
}

// offeredLocally returns the units that the node's other frontends have been offered so far.
func (p *pool) offeredLocally() int64 {
	p.limiter.Counts(p.counts)
	return p.counts[p.class].Offered - p.fed
}

func (p *pool) feed(admitted, refused int64) {
	p.limiter.Report(p.class, admitted, refused)
	p.fed += admitted + refused
}

// release stops reserving rate for the pool's subscriptions. The rate returns to the node's own
// limiter as the existing assignments expire.
func (p *pool) release(now int64) {
	for _, s := range p.subs {
		s.next = draft{}
		s.reserved = 0
		s.saved = 0
		s.current = grant{}
		if s.poll != nil {
			s.poll.offer, s.poll.target = delegation.Quota{}, 0
		}
	}
	p.limiter.Schedule().Delegate(now, p.class, p.delegator, p.profile(now, now))
}

// leave removes a subscription from the pool, but keeps counting its unexpired assignments.
func (p *pool) leave(s *sub, now int64) {
	p.departedCounts.add(s.meter.backlog)
	s.outstanding(now)
	for i, h := range s.rates {
		if i+1 < len(s.rates) {
			h.Rate -= s.rates[i+1].Rate
		}
		at, found := slices.BinarySearchFunc(p.departed, h, func(a, b delegation.Quota) int { return cmp.Compare(a.Until, b.Until) })
		if found {
			p.departed[at].Rate += h.Rate
		} else {
			p.departed = slices.Insert(p.departed, at, h)
		}
	}
	s.rates = nil
	p.subs = slices.DeleteFunc(p.subs, func(x *sub) bool { return x == s })
}

// stranded returns the rate that removed subscriptions may still be spending.
func (p *pool) stranded(now int64) (sum allocator.Rate) {
	p.departed = dropOver(p.departed, now)
	for _, h := range p.departed {
		sum += h.Rate
	}
	return sum
}

// outstanding returns the total rate that data planes may be spending from the pool.
func (p *pool) outstanding(now int64) allocator.Rate {
	if p.steady != nil {
		return p.steady.Rate
	}
	sum := p.stranded(now)
	for _, s := range p.subs {
		sum += s.outstanding(now)
	}
	return sum
}

// profile returns the total rate that the pool's data planes may be spending, as a step function of
// time. It assumes that the planned assignments are sent, and stay reserved until horizon.
func (p *pool) profile(now, horizon int64) []delegation.Quota {
	ends := map[int64]allocator.Rate{}
	for _, h := range dropOver(p.departed, now) {
		ends[h.Until] += h.Rate
	}
	for _, s := range p.subs {
		rates := dropOver(s.rates, now)
		if s.next.reserved > 0 {
			rates = withRate(rates, delegation.Quota{Until: horizon, Rate: s.next.reserved})
		}
		for i, h := range rates {
			if i+1 < len(rates) {
				h.Rate -= rates[i+1].Rate
			}
			ends[h.Until] += h.Rate
		}
	}
	out := make([]delegation.Quota, 0, len(ends))
	for until, rate := range ends {
		out = append(out, delegation.Quota{Until: until, Rate: rate})
	}
	slices.SortFunc(out, func(a, b delegation.Quota) int { return cmp.Compare(a.Until, b.Until) })
	for i := len(out) - 2; i >= 0; i-- {
		out[i].Rate += out[i+1].Rate
	}
	return out
}

// plan drafts each subscription's next assignment. The assignments must add up to at most total,
// the rate that the pool may delegate for their lifetime. An assignment shrinks if the sum is too
// high or another subscription needs the rate. It grows only by rate that no Envoy can still be
// spending under an older assignment.
func (p *pool) plan(now int64, total allocator.Rate, t timing, stopped bool) {
	live := p.renewable(now, t, stopped)
	total = max(total-p.leftToLenders(now, live), 0)
	demand := p.demands(now, live, total)
	padDemands(now, live, demand, total)
	share := fairShares(demand, total)
	levelSpare(live, demand, share)
	p.fitAskers(now, live, demand, share, total)
	p.dropWasteful(live, share)
	total -= share[len(live)] // the part for the node's other frontends
	aims := make([]allocator.Rate, len(live))
	lacks := make([]allocator.Rate, len(live))
	over := -total
	for i, s := range live {
		if s.poll != nil {
			lacks[i] = s.aimAt(now, share[i])
			over += max(s.next.reserved, min(share[i], demand[i])) // do not shrink an Envoy's assignment just to give a proxy spare rate
			continue
		}
		s.next.due = share[i] > 0
		aims[i] = p.aim(s, share[i], total, len(live))
		lacks[i] = p.lack(s.next.reserved, aims[i], min(share[i], demand[i]-demand[i]/9))
		over += s.next.reserved + lacks[i]
	}
	p.cut(now, live, share, over, t)
	free := total - p.stranded(now)
	for _, s := range p.subs {
		free -= max(s.outstanding(now), s.next.reserved)
	}
	for i, s := range live {
		if capacity := s.outstanding(now) + free + share[len(live)]; s.reserved == 0 && s.next.reserved > max(0, capacity) {
			// No rate was reserved for this subscription while its renewals were paused. Resuming
			// them therefore needs free capacity, so shrink the assignment to what is free.
			s.shrink(max(0, capacity), s.overlap(now, t))
		}
		if s.next.send {
			lacks[i] = 0 // an assignment does not shrink and grow in the same planning round
		}
	}
	grow(now, live, lacks, free, total/allocator.Rate(2*(len(live)+1)))
	for _, s := range live {
		if s.poll == nil && !s.next.send && s.next.reserved > s.current.rate(s.cost) {
			s.enlarge()
		}
	}
}

// grow raises the reserved rate of each subscription live[i] by up to lacks[i]. It first reuses
// rate that the subscription's own unexpired assignments still occupy after a reduction, and then
// takes from free. Finally, new buckets, whose demand is unknown until their next report, are
// raised to at most start out of the remaining free rate.
func grow(now int64, live []*sub, lacks []allocator.Rate, free, start allocator.Rate) {
	for i, s := range live {
		own := min(lacks[i], max(0, s.outstanding(now)-s.next.reserved+min(0, free)))
		s.next.reserved += own
		lacks[i] -= own
	}
	free = max(0, free)
	gains := make([]allocator.Rate, len(live))
	fillMaxMin(gains, lacks, free)
	for i, s := range live {
		s.next.reserved += gains[i]
		free -= gains[i]
		lacks[i] = 0
		if s.poll == nil && !s.meter.measured && s.sentAt == 0 && s.reserved == 0 {
			lacks[i] = start - s.next.reserved
		}
	}
	fillMaxMin(gains, lacks, free/2)
	for i, s := range live {
		s.next.reserved += gains[i]
	}
}

// renewable resets the drafts and returns the subscriptions that may be sent assignments. The
// assignments of the others are left to expire.
func (p *pool) renewable(now int64, t timing, stopped bool) []*sub {
	live := make([]*sub, 0, len(p.subs))
	for _, s := range p.subs {
		s.accrue(now)
		if s.assigned && now-s.sentAt > t.renewWithin(s.ttl) {
			s.assigned, s.current = false, grant{} // the assignment may have expired, so the next one counts as a new bucket
		}
		s.next = draft{reserved: max(s.reserved, s.current.rate(s.cost)), saved: s.saved}
		if stopped || s.silent(now) || now < s.frozenUntil {
			s.next.reserved, s.reserved = 0, 0
			continue
		}
		s.next.live = true
		live = append(live, s)
	}
	return live
}

// demands returns the demand of each subscription in live, and as the last element the demand at
// the node's other frontends. Each is increased by an eighth to allow for estimation error. An idle
// subscription is given a minimum demand of one request per second, so that it can admit its first
// requests. These minimums add up to at most an eighth of total.
func (p *pool) demands(now int64, live []*sub, total allocator.Rate) []allocator.Rate {
	out := make([]allocator.Rate, len(live)+1)
	for i, s := range live {
		if s.asks() {
			out[i] = p.askingDemand(now, s)
			continue
		}
		floor := min(allocator.Rate(s.cost*unit), total/8/allocator.Rate(len(live)))
		out[i] = min(max(s.meter.used+s.meter.used/8, floor), demandMax)
	}
	own := p.ownDemand(live, out)
	out[len(live)] = min(own+own/8, demandMax)
	return out
}

// demandMax caps a subscription's demand. It is above any rate that can be assigned, and small
// enough that sums do not overflow.
const demandMax = bucket.MaxRate

// aim returns the rate up to which a subscription's reserved rate may grow. If the subscription's
// demand is low, the result is below its fair share, which leaves capacity for new subscriptions.
func (p *pool) aim(s *sub, share, total allocator.Rate, n int) allocator.Rate {
	return min(share, max(2*s.meter.used, total/allocator.Rate(2*(n+1))))
}

// lack returns how much a subscription's reserved rate (have) should grow to reach aim. It returns
// 0 if have is at least met, the rate that satisfies the demand, or if the gain is too small to
// justify sending a new bucket.
func (p *pool) lack(have, aim, met allocator.Rate) allocator.Rate {
	if have >= met || aim-have <= max(have/1024, allocator.Rate(unit)/100) {
		return 0
	}
	return aim - have
}

// cut lowers the reserved rates that exceed their fair share, largest excess first, until their sum
// has fallen by the amount over. If a rate falls below the one already sent to its Envoy, cut also
// drafts a smaller bucket to send.
func (p *pool) cut(now int64, live []*sub, share []allocator.Rate, over allocator.Rate, t timing) {
	order := make([]int, 0, len(live))
	for i, s := range live {
		if s.next.reserved > share[i] {
			order = append(order, i)
		}
	}
	excess := func(i int) allocator.Rate { return live[i].next.reserved - share[i] }
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(excess(b), excess(a)) })
	for _, i := range order {
		s := live[i]
		if over <= 0 {
			return
		}
		had := s.next.reserved
		to := max(share[i], had-over)
		if sent := s.current.rate(s.cost); to >= sent {
			s.next.reserved = to
		} else {
			s.shrink(to, s.overlap(now, t))
		}
		over -= had - s.next.reserved
	}
}

// overlap returns the time, in nanoseconds, from when a new assignment sent now reaches the Envoy
// until the reservation for the current assignment ends.
func (s *sub) overlap(now int64, t timing) int64 {
	if len(s.rates) == 0 {
		return 0
	}
	return max(0, s.rates[len(s.rates)-1].Until-now-t.transit)
}
