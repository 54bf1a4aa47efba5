package demand

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// This file decides how many requests may wait although their callers have not asked to.

const (
	// waitingMin is the number of requests that may wait however low the rate is, unless the peers' tokens are
	// known. At a low rate, the estimate would otherwise let no request wait.
	waitingMin = 4
	// batchRequests is the largest burst with which a tenant of a fair class goes first at one node. A
	// higher value lets a tenant gain by moving from node to node.
	batchRequests = 80

	unit = int64(allocator.Unit)
)

// allowWaiting lets as many requests of class k wait as could be served within a second: by the rate
// that the class can get, which may take half of that time to arrive, and by its peers' tokens. Without a
// limit, the excess would wait only to be refused.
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

// limitByEstimate expects the peers' buckets to be half full. The rate alone would refuse bursts
// that the peers' tokens can serve, above all for callers with a short wait.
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

// limitByStock uses the tokens that the peers have stated. At a slow limit their buckets are often
// empty, so with the estimate, requests would wait for tokens that no node has.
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
	// A fair class that refuses requests keeps its stock for the tenants that are behind. Other
	// requests would wait for that stock, and not get it.
	if l.Fair(k) && within(now, c.refusedAt, m.cfg.Pace.Burst) {
		limit.All = 0
	}
}
