package demand

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// A web page is a burst of requests that is over before a loan could arrive. Stored tokens pay for
// it: the node's own, and those that it fetches from peers. This file decides three things:
//
//   - A burst does not count as demand if others need the rate, because that rate would arrive too
//     late and overflow a full bucket. arrivals.go tells bursts from lasting traffic.
//   - A bucket that has lost tokens demands the rate to refill. So the cluster spends on bursts only
//     as much rate as they have used.
//   - A class may fetch tokens, and its requests may wait for them, while it is within its guarantee.

const (
	// pageRequests is the size of the largest burst that stored tokens should absorb.
	pageRequests = 128
	// A class is beyond its guarantee at a node once it has asked for toleratedPages such bursts
	// more than the allocation gives it there.
	toleratedPages = 3
	// batchRequests is the largest burst with which a tenant of a fair class goes first at one node. A
	// higher value lets a tenant gain by moving from node to node.
	batchRequests = 80
	// waitingMax is the number of requests of a class that may wait for fetched tokens at one node.
	waitingMax = 1024
	// In a large budget, the last two limits rise to 1/largeParts of the class's shared bucket.
	largeParts = 8

	// A class stops waiting once it has waited for pacedFor at the pace of its entire supply. While at
	// most fewWaiting requests wait, that time counts fewWaitingFactor times.
	pacedFor, fewWaiting, fewWaitingFactor = 3 * time.Second, 6, 6

	// A bucket demands refillPercent of its base when it is empty, and less in proportion as it
	// fills. Nobody can use a rate while it moves between nodes, so a quicker refill idles more of
	// the limit during a flood. A bucket that stays less than half full for lowFor demands its base.
	refillPercent, lowFor = 70, 2 * time.Second
	// refillSteps is the resolution of that demand. The top 2/refillSteps of a bucket demand nothing.
	refillSteps = 16
	// Steady traffic has its own rate, so its bucket refills slowly instead, which moves less rate between
	// nodes: at up to 1/steadyRefillParts of the base, or steadyRefillMin requests a second if that is more.
	// A much slower refill leaves small buckets empty, and refuses requests within their reserve.
	steadyRefillParts, steadyRefillMin = 8, 10
)

// Supply is what the allocation gives one class at this node.
type Supply struct {
	Base, Target allocator.Rate
	Satisfied    bool           // Target covers the demand from which it was computed
	Spare        allocator.Rate // the part of the budget that no other class or node demands
	// Leftover is this node's part of the class's reserve, without what busier nodes need of it.
	Leftover allocator.Rate
	Reserve  allocator.Rate // of the class in the entire cluster
	Level    allocator.Rate // in an overloaded fair class, the share of a tenant in the entire cluster
	Fetches  bool           // some peer can give tokens to this node
	Shrinks  bool           // a loan to some peer would take a part of this node's bucket with it
}

// bursts is the state of one class for this file. Amounts are micro-units.
type bursts struct {
	arrivals arrivals
	waited   int64 // the units that had begun to wait, at the last reading
	// excess is the arrivals beyond the rate that the allocation gives the class at this node.
	// waitExcess is the same for the requests that waited, and half of that rate.
	excess, waitExcess int64
	flooded            bool // the class is beyond its guarantee at this node

	paced   time.Duration // see readPacing
	pacedAt int64         // when paced last changed

	// drained is set if the bucket lacks tokens because of a flood, a restart or a change. It then takes no rate
	// from other nodes until a request within the guarantee, here or at a peer, shows a need.
	drained    bool
	refill     allocator.Rate
	lowSince   int64 // since when the bucket has been less than half full; 0 if it is not
	borrowedAt int64 // when the class last spent tokens of another class; 0 for never
	need       sharedbucket.Need
}

func micro(units int64) int64 { return min(max(units, 0), enforce.MaxCost/8) * int64(allocator.Unit) }

// classBucket returns the tokens that all nodes together can store for a class. A class with little
// or no reserve stores tokens too, from capacity that it borrows.
func (m *Meter) classBucket(k int) int64 {
	return sharedbucket.Amount(int64(max(m.Supplies[k].Reserve, m.cfg.Limit/largeParts)), m.cfg.Pace.Burst)
}

// page returns the largest burst of class k that stored tokens should absorb, and the excess over its
// rate up to which the class counts as within its guarantee.
func (m *Meter) page(l *enforce.Limiter, k int) (page, tolerated int64) {
	page = min(m.classBucket(k), micro(pageRequests*l.LargestCost()))
	return page, max(toleratedPages*page, m.classBucket(k)/largeParts)
}

// readFlood decides whether class k is beyond its guarantee at this node. That is so while the
// allocation does not cover its demand, from the time at which its traffic has either lasted above
// its rate or exceeded it by more than the tolerated bursts.
func (m *Meter) readFlood(l *enforce.Limiter, k int) {
	b, s, request := &m.classes[k].bursts, &m.Supplies[k], micro(l.LargestCost())
	// The demand of a queue is capped at the limit, so a long download can seem satisfied. It would
	// then fetch the tokens of idle peers again and again, and lose its rate to their refills.
	page, tolerated := m.page(l, k)
	if s.Satisfied && m.classes[k].queueRate <= s.Target {
		if b.flooded {
			b.flooded, b.excess = false, min(b.excess, page)
		}
		return
	}
	lasting, _ := b.arrivals.lasting(request)
	// Compare with the target, not the base: fair shares and preemption can leave a node less than that.
	rate := max(s.Target, perSecond(request, window)) // fewer requests show nothing
	b.flooded = b.flooded || b.excess > tolerated || lasting > rate+rate/8
}

// readPacing detects clients that send their next request only after a response. Waiting slows them to
// the rate that the class can get, so their demand never shows a flood. A central limiter would refuse
// them once its bucket is empty. So the class stops waiting too, until its refusals have ended.
func (m *Meter) readPacing(now int64, l *enforce.Limiter, k int, elapsed time.Duration) {
	c, s := m.classes[k], &m.Supplies[k]
	b := &c.bursts
	waiting, waited := l.Savings().Waiting(k)
	atFullRate := perSecond(b.arrivals.latest, horizon) >= max(s.Reserve, s.Spare)/3*2
	switch {
	case b.paced >= pacedFor:
		if !within(now, max(c.refusedAt, b.pacedAt), time.Second) {
			b.paced = 0
		}
		return
	case waiting == 0 && waited == b.waited || !atFullRate:
		b.paced = max(b.paced-fewWaitingFactor*elapsed, 0)
	case waiting <= fewWaiting*l.LargestCost():
		b.paced += fewWaitingFactor * elapsed
	default:
		b.paced += elapsed
	}
	b.pacedAt = now
}

// readBursts updates the bursts of class k, and limits its demand to its lasting traffic. It reports
// whether the class has just begun to need a refill.
func (m *Meter) readBursts(now int64, l *enforce.Limiter, k int) (jumped bool) {
	c, s, buckets := m.classes[k], &m.Supplies[k], l.Savings()
	b, request := &c.bursts, micro(l.LargestCost())
	waiting, waited := buckets.Waiting(k)
	arrived := micro(c.arrived)
	elapsed := min(b.arrivals.add(now, arrived), horizon)
	if m.Starved {
		b.arrivals.batchedUntil = now + int64((1+windows)*window-starvedFor) // Starved itself lasts for the rest
	}
	earned := sharedbucket.Amount(int64(max(s.Base, s.Target)), elapsed)
	m.readPacing(now, l, k, elapsed)

	page, tolerated := m.page(l, k)
	b.excess = min(max(b.excess+arrived-earned, 0), tolerated+page)
	b.waitExcess = min(max(b.waitExcess+micro(waited-b.waited)-earned/2, 0), tolerated+page)
	if b.waited = waited; m.counts[k].Borrowed != m.before[k].Borrowed {
		b.borrowedAt = now
	}
	large := b.excess > page
	m.readFlood(l, k)
	large = large || b.flooded
	b.drained = b.flooded || b.drained && (arrived == 0 || large)

	if s.Fetches && s.Base > 0 && !m.cfg.Pace.slow() {
		tokens, size := buckets.Level(now, k)
		most := b.arrivals.demandMax(request, large, tokens < size/2 || b.flooded)
		if within(now, c.refusedAt, time.Second) { // stored tokens are not enough, so the node must not lend its base
			most = max(most, s.Base)
		}
		if c.freshRate > max(most, s.Spare) {
			m.burstAt = now
		}
		if c.freshRate = min(c.freshRate, max(most, s.Spare)); !m.Starved {
			c.rateBeforeStarved = c.freshRate
		}
	}
	// In a flooded class only tenants that are behind wait, and they get the node's own tokens first.
	b.need = sharedbucket.Need{Waiting: max(micro(waiting)-sharedbucket.Amount(buckets.Rate(now, k), horizon), 0)}
	if s.Fetches && !b.flooded {
		b.need.Waiting = micro(max(waiting, l.Awaited(now, k).Units))
		// Do not fetch ahead for what may be the start of a flood.
		if rate := max(buckets.Rate(now, k), int64(s.Target)); !b.drained && (!large || arrived <= earned) {
			b.need.Expected = max(b.arrivals.latest-sharedbucket.Amount(rate, horizon)-request, 0)
		}
	}
	m.allowWaiting(l, k, b.waitExcess <= tolerated)
	return m.readRefill(now, l, k)
}

// allowWaiting sets how many requests of class k may wait for fetched tokens: as many as the cluster
// could store and earn for the class while they wait. behind lets the tenants that have received
// far less than their share wait even in a flooded class.
func (m *Meter) allowWaiting(l *enforce.Limiter, k int, behind bool) {
	limit := sharedbucket.WaitLimit{Wakeup: m.cfg.Wakeup}
	if s := &m.Supplies[k]; s.Fetches {
		stored := m.classBucket(k) / int64(allocator.Unit)
		units := min(stored+int64(s.Reserve/allocator.Unit), max(waitingMax*l.LargestCost(), stored/largeParts))
		if b := &m.classes[k].bursts; !b.flooded && b.paced < pacedFor {
			limit.All = units
		}
		if behind {
			limit.Behind = units
		}
		limit.Batch = min(sharedbucket.Amount(int64(s.Level), m.cfg.Pace.Burst)/int64(allocator.Unit), batchRequests*l.LargestCost())
	}
	l.Savings().AllowWaiting(k, limit)
}

// readRefill computes the rate that class k demands to refill its bucket, and reports whether a
// large demand has just begun.
func (m *Meter) readRefill(now int64, l *enforce.Limiter, k int) (began bool) {
	c, s := m.classes[k], &m.Supplies[k]
	b, was := &c.bursts, c.bursts.refill
	if !m.mayNeedRefill(now, l, k) {
		b.refill, b.lowSince = 0, 0
		return false
	}
	tokens, size := l.Savings().Level(now, k)
	// Do not refill capacity that was borrowed for one burst, and will soon be returned.
	goal := sharedbucket.Amount(int64(max(s.Base, c.freshRate)), m.cfg.Pace.Burst)
	if c.freshRate == 0 { // nothing else would give a small bucket the tokens for one request
		goal = max(goal, micro(l.LargestCost()))
	}
	size = min(size, goal)
	if m.borrowedFrom(now, k) { // the other class takes all but the half that is never lent
		size -= size / 2
		b.drained = tokens >= size-size/8
	}
	steady, busy := m.steadiness(l, k)
	if busy { // filling all of a large bucket would take rate from overloaded peers for many seconds
		page, _ := m.page(l, k)
		size = min(size, max(size/4, toleratedPages*page))
	}
	lacks := size - max(tokens, 0)
	// Lasting traffic may be spending the tokens of another class, so that its own bucket stays
	// empty. More rate would then only overflow the budget's bucket.
	if all, allSize := l.Savings().Level(now, -1); c.freshRate > 0 {
		lacks = min(lacks, allSize-all)
	}
	steps := wide.MulDiv(max(lacks, 0), refillSteps, max(size, 1), refillSteps)
	if steps <= refillSteps/2 {
		b.lowSince = 0
	} else if b.lowSince == 0 {
		b.lowSince = now | 1
	}
	switch {
	case steps < 2, c.freshRate > max(s.Base, s.Target): // the class is not even getting the rate of its requests
		b.refill = 0
	case was == 0 && steps < refillSteps/2 && steady:
		// Under steady traffic the level drifts at random. Many small refills would keep rate in transit.
		return false
	case steady && b.paced > 0 && b.paced < pacedFor && c.freshRate < s.Reserve:
		// The class is about to stop waiting, so it first asks for more of its reserve.
		b.refill = s.Reserve - c.freshRate
	case b.lowSince != 0 && !within(now, b.lowSince, lowFor):
		b.refill = max(s.Base-c.freshRate, 0)
	default:
		b.refill = allocator.Rate(wide.MulDiv(int64(s.Base), (steps+1)*refillPercent, refillSteps*100, int64(s.Base)))
	}
	if busy {
		b.refill = min(b.refill, m.steadyRefillMax(l, k))
	}
	if !within(now, c.offeredAt, lowFor) { // the tokens went to peers, whose own demand comes first
		b.refill = min(b.refill, max(s.Leftover, s.Spare))
		if s.Shrinks && steps < refillSteps/2 && b.refill > s.Spare {
			// Each new loan would discard these tokens, so the refill would take rate from peers for ever.
			b.refill = 0
			return false
		}
	}
	if b.refill -= b.refill % ledger.DemandGrain; b.refill > 0 {
		m.burstAt = now
	}
	return was == 0 && steps >= refillSteps/4
}

// steadyRefillMax returns the highest rate at which class k refills its bucket under steady traffic.
func (m *Meter) steadyRefillMax(l *enforce.Limiter, k int) allocator.Rate {
	c := m.classes[k]
	most := max(m.Supplies[k].Base/steadyRefillParts, allocator.Rate(micro(steadyRefillMin*l.LargestCost())))
	if m.Starved {
		// A backlog both drains the bucket and raises the measured rate, and must count only once.
		// Half of the refill remains, because the traffic may really have risen.
		most -= min(max(c.freshRate-c.rateBeforeStarved, 0), most/2)
	}
	return most
}

// steadiness reports whether class k has steady traffic, and whether that exceeds a quarter of its base.
func (m *Meter) steadiness(l *enforce.Limiter, k int) (steady, busy bool) {
	c, busyRate := m.classes[k], m.Supplies[k].Base/4
	a := &c.bursts.arrivals
	lasting, steady := a.lasting(micro(l.LargestCost()))
	if a.batched() && a.steadyRate > busyRate { // the bursts come from reading requests late, not from clients
		lasting, steady = a.steadyRate, true
	}
	steady = steady && lasting > 0 && c.freshRate > 0
	return steady, steady && lasting > busyRate
}

// mayNeedRefill reports whether the demand of class k depends on how full its bucket is.
func (m *Meter) mayNeedRefill(now int64, l *enforce.Limiter, k int) bool {
	c, s := m.classes[k], &m.Supplies[k]
	// While the node has that rate to spare anyway, a refill needs no demand, and so no gossip.
	spare := allocator.Rate(l.Savings().Rate(now, k)) - c.freshRate
	return !c.bursts.drained && s.Fetches && !c.refills && (c.bursts.refill != 0 || spare < s.Base/100*refillPercent)
}

// borrowedFrom reports whether another class than k is taking tokens of other classes at this node.
func (m *Meter) borrowedFrom(now int64, k int) bool {
	for other, c := range m.classes {
		if other != k && (c.bursts.flooded || c.freshRate > 0 && within(now, c.bursts.borrowedAt, lowFor)) {
			return true
		}
	}
	return false
}

// HasBursts reports whether the node's demand has recently differed from its traffic, because it left
// out a burst or included a refill.
func (m *Meter) HasBursts(now int64) bool { return within(now, m.burstAt, windows*window) }

// PeerAsked records that a peer has asked for tokens, so that all buckets are worth refilling.
func (m *Meter) PeerAsked() {
	for _, c := range m.classes {
		c.bursts.drained = c.bursts.flooded
	}
}

// BucketsGrew records that a change or a restart has enlarged the buckets. Idle classes take no rate
// from other nodes to fill the new part. That also ends a refill in progress, until a peer asks again.
func (m *Meter) BucketsGrew(now int64) {
	for _, c := range m.classes {
		c.bursts.drained = c.bursts.drained || !within(now, c.offeredAt, lowFor)
	}
}

// Need returns what class k needs from the shared bucket, as of the last Read.
func (m *Meter) Need(k int) sharedbucket.Need { return m.classes[k].bursts.need }

// needsRefill reports whether an idle meter must wake because a bucket lacks tokens, which it may
// have granted to a peer. It also keeps the limits on waiting up to date.
func (m *Meter) needsRefill(now int64, l *enforce.Limiter) (needs bool) {
	if !m.Resupplied {
		return false
	}
	m.Resupplied = false
	for k, c := range m.classes {
		m.allowWaiting(l, k, true)
		if m.readRefill(now, l, k); c.bursts.refill > 0 {
			c.bursts.refill, needs = 0, true // let the reading that follows report the jump
		}
	}
	return needs
}
