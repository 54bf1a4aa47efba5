package quota

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
)

// Reported admissions are charged to allowances and bills, so each report is capped to what its
// sender (an Envoy or proxy) could have spent. A sender earns credit at the rate of its
// assignments, and its reports consume that credit.
//
// A sender may legitimately exceed its credit: it may have had an assignment from before this
// node's restart or from another node, or have used Envoy's fallback. Such an excess is accepted if
// it is within the budget's cluster-wide limit, and is discarded otherwise. Reported refusals
// cannot be verified, and neither can any count in shadow mode.

// Cut describes a usage report that was capped as implausible. The counts are admitted units.
type Cut struct {
	Holder, Budget, Class string // Holder names the Envoy or proxy, and is untrusted text
	Reported, Believed    int64
}

// Indices into credit.left. A proxy reports its admissions twice, per class and per tenant, and one
// count may lag the other. So each count is checked against its own credit.
const (
	ofClass = iota
	ofTenants
)

// credit is the amount, in micro-units, that a data plane may still report as admitted.
type credit struct {
	left         [2]int64
	at           int64
	shadowAt     int64 // when the data plane was last instructed to admit everything; 0 if never
	unassignedAt int64 // when the data plane last had no assignment, and so may have used its fallback
}

const creditMax = countMax * unit

// earn adds the credit that has accrued up to now at the assigned rates. Call it before they
// change.
func (c *credit) earn(now int64, rates []delegation.Quota) {
	for _, h := range rates {
		if until := min(h.Until, now); until > c.at {
			c.add(earned(h.Rate, until-c.at))
			c.at = until
		}
	}
	if c.at < now {
		c.unassignedAt = now
	}
	c.at = now
}

func (c *credit) add(micro int64) {
	for i := range c.left {
		c.left[i] = min(c.left[i]+micro, creditMax)
	}
}

// unreportedFor returns how far back, in nanoseconds, a usage report may reach: the report can
// include requests admitted under assignments of up to this age.
func (s *sub) unreportedFor() int64 {
	if s.poll != nil {
		return proxyTTL + int64(s.pool.burst)
	}
	return 2*int64(ReportInterval) + int64(s.pool.burst)
}

// capReport returns how many of the reported admitted units are plausible. hadQuota is false if the
// data plane states that it has never received a quota.
func (p *planner) capReport(now int64, s *sub, count int, admitted int64, hadQuota bool) int64 {
	if s.pool == nil || p.limit == nil {
		return admitted
	}
	s.credit.earn(now, s.rates)
	window, left := s.unreportedFor(), &s.credit.left[count]
	if at := s.credit.shadowAt; at != 0 && now-at < window || p.inShadow(s.pool) {
		return admitted
	}
	accepted := min(admitted, *left/unit)
	// Cap the unused credit at what the data plane could have admitted but not yet reported, so
	// that credit does not pile up while it is idle.
	*left = min(*left-accepted*unit, earned(s.outstanding(now), window)+s.cost*unit)
	if excess := admitted - accepted; excess > 0 && hadQuota {
		limit, pending := p.limit(s.pool.budget), &s.pool.excess[count]
		pending.micro, pending.at = max(0, pending.micro-earned(limit, now-pending.at)), now
		if pending.micro+excess*unit <= earned(limit, window)+s.cost*unit {
			pending.micro += excess * unit
			return admitted
		}
	}
	return accepted
}

// acceptedExcess tracks the admissions that a pool's Envoys and proxies have reported beyond their
// assigned rates, and that were accepted anyway. It is a leaky bucket that drains at the budget's
// cluster-wide limit.
type acceptedExcess struct{ micro, at int64 }

// capProxyReport caps the admitted units that a proxy reports for a bucket and for its tenants.
// Among tenants, the highest counts are reduced first.
func (p *planner) capProxyReport(now int64, s *sub, q *pollRequest, b *bucketUse) {
	reported := units(b.Admitted, 1)
	accepted := p.capReport(now, s, ofClass, reported, q.Got != 0)
	b.Admitted = uint64(accepted)
	each, sum := make([]allocator.Rate, len(b.Tenants)), int64(0)
	for i, t := range b.Tenants {
		each[i] = allocator.Rate(units(t.Admitted, 1))
		sum = min(sum+int64(each[i]), countMax)
	}
	if all := p.capReport(now, s, ofTenants, sum, q.Got != 0); all < sum {
		cut := make([]allocator.Rate, len(each))
		fillMaxMin(cut, each, allocator.Rate(all))
		for i := range cut {
			b.Tenants[i].Admitted = uint64(cut[i])
		}
		if sum-all > reported-accepted {
			reported, accepted = sum, all
		}
	}
	p.recordCut(now, s, q.Holder, reported, accepted)
}

// fallbackMax is the maximum number of requests that a data plane's fallback is assumed to admit
// between two reports.
const fallbackMax = 100_000

// recordCut counts a usage report that was capped, and calls onCut. It skips onCut if the sender
// recently had no assignment and its fallback could have admitted the excess. Otherwise every
// restart of the node would raise an alarm.
func (p *planner) recordCut(now int64, s *sub, holder string, reported, accepted int64) {
	if accepted == reported {
		return
	}
	p.counters.cut++
	fallback := now-s.credit.unassignedAt < s.unreportedFor() && (reported-accepted)/s.cost <= fallbackMax
	if p.onCut != nil && !fallback {
		p.onCut(Cut{holder, s.pool.budget, s.pool.name, reported, accepted})
	}
}
