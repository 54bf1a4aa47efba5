package demand

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// This file decides how many requests may wait although their callers have not asked to. burst.go explains the figures.

const (
	// waitingMin is the number of requests that may wait however low the rate is, unless the peers' tokens are
	// known. Without it, the p95 of lost points is 6.3 instead of 0.9.
	waitingMin = 4
	// batchRequests is the largest burst with which a tenant of a fair class goes first at one node. A
	// higher value lets a tenant gain by moving from node to node.
	batchRequests = 80

	unit = int64(allocator.Unit)
)

// allowWaiting lets as many requests of class k wait as could be served within a second: by the rate
// that the class can get, which may take half of that time to arrive, and by its peers' tokens. Without a
// limit, 26 % of the waits are in vain instead of 1.4 %.
//
// In a flooded class, the tenants that have received far less than their share may still wait.
func (m *Meter) allowWaiting(now int64, l *enforce.Limiter, k int) {
	s, burst := &m.Supplies[k], m.cfg.Pace.Burst
	limit := sharedbucket.WaitLimit{Wakeup: m.cfg.Wakeup, Largest: sharedbucket.Amount(int64(s.Largest), burst)}
	if s.Fetches {
		limit.Batch = min(sharedbucket.Amount(int64(s.Level), burst)/unit, batchRequests*l.LargestCost())
		if m.Stored == nil {
			m.limitByEstimate(&limit, l, k)
		} else {
			m.limitByStock(&limit, now, l, k)
		}
	}
	l.Savings().AllowWaiting(k, limit)
}

// limitByEstimate expects the peers' buckets to be half full. Without them, the p95 of lost points is 7.0
// instead of 4.9 for callers that wait 200 ms.
func (m *Meter) limitByEstimate(limit *sharedbucket.WaitLimit, l *enforce.Limiter, k int) {
	s, b := &m.Supplies[k], &m.classes[k].bursts
	earned := max(int64(s.Most)/2/unit, waitingMin*l.LargestCost())
	stored := sharedbucket.Amount(int64(s.Stocked), m.cfg.Pace.Burst) / 2 / unit
	limit.All = b.lacking.queue(earned, stored)
	limit.Behind = b.queuing.queue(earned, stored+limit.Batch)
	limit.Earned = earned - waitingMin*l.LargestCost()
	if !b.lacking.flooded() {
		limit.Stored = sharedbucket.Amount(int64(m.cfg.Limit), m.cfg.Pace.Burst)
	}
}

// limitByStock uses the tokens that the peers have stated. With the estimate instead, 17 % of the waits at limits
// per minute are in vain instead of 1 %.
func (m *Meter) limitByStock(limit *sharedbucket.WaitLimit, now int64, l *enforce.Limiter, k int) {
	c := m.classes[k]
	// The node's own tokens for whole requests will be gone before any request waits.
	own, _ := l.Savings().Level(now, k)
	stored := m.Stored[k] + max(own, 0)%micro(l.LargestCost())
	all := (stored + int64(m.Supplies[k].Most)/2) / unit
	limit.All = c.bursts.lacking.queue(all, 0)
	limit.Behind = c.bursts.queuing.queue(all, 0)
	limit.Earned = all - stored/unit
	limit.Stored = m.Stored[k] + micro(l.LargestCost()) // stocks are rounded down
	// A fair class that refuses requests keeps its stock for the tenants that are behind. Without that, three
	// times as many waits are in vain in slow fair classes.
	if l.Fair(k) != nil && within(now, c.refusedAt, m.cfg.Pace.Burst) {
		limit.All = 0
	}
}
