package demand

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/meter"
	"github.com/subak-io/subak/internal/core/pace"
)

// class estimates the rates of one class.
type class struct {
	fresh      *gauge
	repeat     *gauge // measures repeats (early retries); nil while there are none
	freshRate  allocator.Rate
	repeatRate allocator.Rate
	debtRate   allocator.Rate // the rate that would repay the class's token debt in one second
	repeats    int64          // the limiter's count of repeats at the last reading
	readAt     int64
	arrived    int64 // the units that arrived between the last two readings
	uncounted  int64 // the units that have arrived, but that the limiter has not counted yet
	claiming   bool  // the class demands its entire base because it refused a request
	queue      queued
	level      level
	bursts     bursts
	demand     decision // as of the last Claim

	withheldFresh, withheldRepeats withheld

	// When the class last had a request, a repeat, a refusal, and a refusal by a tenant's limit.
	// Lease clock; 0 for never.
	offeredAt, repeatedAt, refusedAt, tenantAt int64
}

// queued describes the requests that a frontend has queued for the node's own rate, for example
// because of a listener's wait setting. burst.go handles those that wait for tokens from peers.
type queued struct {
	rate     allocator.Rate // the rate that would serve them soon
	starting bool           // they wait for the class's first share, so its real demand is not visible yet
	byTenant bool           // some of them wait for their tenant's own limit
}

// repeatsWindow is how long repeats (early retries) still count as demand after the last repeat.
// The unit is ticks, or Pace.Interval for a low-rate budget if that is longer.
const repeatsWindow = 10

// readClass updates the estimates of class k from the difference between the last two readings.
func (m *Meter) readClass(now int64, l *enforce.Limiter, k int) (jumped bool) {
	c := m.classes[k]
	is := &m.counts[k]
	was := &m.before[k]
	if c.fresh.pace != m.cfg.Pace {
		c.fresh.setPace(m.cfg.Pace)
	}
	// A request that waits for tokens from peers is counted only when its wait ends, but it has
	// arrived already.
	waiting, _ := l.Savings().Waiting(k)
	awaited, elapsed := l.Awaited(now, k), time.Duration(now-c.readAt)
	c.arrived = max(is.Offered-was.Offered+waiting-c.uncounted, 0)
	c.uncounted += c.arrived - (is.Offered - was.Offered)
	c.arrived += c.withheldFresh.take(awaited.Withheld, elapsed, m.cfg.Limit)
	c.freshRate, jumped = c.fresh.update(now, c.arrived)
	c.debtRate = allocator.Rate(min(l.Debt(now, k), int64(m.cfg.Limit/allocator.Unit)+1)) * allocator.Unit
	if c.arrived > 0 {
		c.offeredAt = now
	}
	if is.Refused-is.Excess > was.Refused-was.Excess {
		c.refusedAt = now
	}
	if is.Excess > was.Excess {
		c.tenantAt = now
	}
	repeats := int64(0)
	if is.Retries != was.Retries {
		repeats = max(0, l.Repeats(k)-c.repeats)
	}
	c.repeats += repeats
	if repeats += c.withheldRepeats.take(awaited.WithheldRepeats, elapsed, m.cfg.Limit); repeats > 0 {
		c.repeatedAt = now
		if c.repeat == nil {
			c.repeat = newGauge(m.cfg.Tick, m.cfg.Pace)
			c.repeat.update(c.readAt, 0)
		}
	}
	c.readAt = now
	if c.repeat == nil || !within(now, c.repeatedAt, repeatsWindow*max(m.cfg.Tick, m.cfg.Pace.Interval)) {
		c.repeat, c.repeatRate = nil, 0
		return jumped
	}
	// Demand above the limit has no effect, so cap it. Otherwise the fluctuations of a flood would
	// keep triggering immediate gossip messages.
	rate, jump := c.repeat.update(now, repeats)
	rate = min(rate, m.cfg.Limit)
	jumped = jumped || jump && rate != c.repeatRate
	c.repeatRate = rate
	return jumped
}

// queuesPerSecond makes a node demand enough to serve its wait queue in a quarter of a second. That
// is about the time to obtain and return a loan, so a short queue wastes little capacity.
const queuesPerSecond = 4

// queueRate returns the rate that serves a queue of that many units soon.
func (m *Meter) queueRate(units int64) allocator.Rate {
	return allocator.Rate(min(units, int64(m.cfg.Limit/allocator.Unit)+1)) * allocator.Unit * queuesPerSecond
}

// readQueue adds the queued requests of class k to its demand estimates, as if they had been
// refused. It reports whether the queue has more than doubled.
func (m *Meter) readQueue(now int64, l *enforce.Limiter, k int) (jumped bool) {
	c, q := m.classes[k], l.Awaited(now, k)
	was := c.queue.rate
	c.queue = queued{rate: m.queueRate(q.Units), starting: q.Cold, byTenant: q.ByTenant}
	if q.Units > 0 {
		c.offeredAt, c.refusedAt = now, now
	}
	if q.ByTenant {
		c.tenantAt = now
	}
	return c.queue.rate > 2*was
}

// hasQueue reports whether requests are queued in any class.
func (m *Meter) hasQueue(now int64, l *enforce.Limiter) bool {
	for k := range m.classes {
		waiting, _ := l.Savings().Waiting(k)
		if q := l.Awaited(now, k); q.Units > 0 || q.ByTenant || q.Cold || waiting > 0 {
			return true
		}
	}
	return false
}

// within reports whether the timestamp at is at most d before now. A timestamp of 0 means never.
func within(now, at int64, d time.Duration) bool { return at != 0 && now-at <= int64(d) }

// gauge turns request counts into a rate. Its fast estimate averages over ten ticks. A budget with
// a low rate sees at most a request or two in that time, so it also gets a slow estimate, which
// averages over a longer time.
type gauge struct {
	fast, slow *meter.Meter // slow is nil unless the budget is slow
	pace       pace.Pace
	units      int64 // units not yet passed to the slow estimator
	due        int64 // when slow is updated next, lease clock
	slowRate   allocator.Rate
}

func newGauge(tick time.Duration, p pace.Pace) *gauge {
	g := &gauge{fast: meter.New(meter.Config{Tick: tick})}
	g.setPace(p)
	return g
}

func (g *gauge) setPace(p pace.Pace) {
	g.pace = p
	g.slow = nil
	g.units = 0
	g.due = 0
	if p.Slow() {
		g.slow = meter.New(meter.Config{Tick: p.Interval, SmoothTicks: pace.SlowWindow})
	}
}

// update is like [meter.Meter.Update], but uses the slow estimate at low rates.
func (g *gauge) update(now, units int64) (rate allocator.Rate, jumped bool) {
	rate, jumped = g.fast.Update(now, units)
	if g.slow == nil {
		return rate, jumped
	}
	g.units += units
	if now >= g.due {
		g.slowRate, _ = g.slow.Update(now, g.units)
		g.units, g.due = 0, now+int64(g.pace.Interval)
	}
	if rate >= g.pace.Busy {
		return rate, jumped
	}
	return g.slowRate, false
}
