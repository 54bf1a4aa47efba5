package quota

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

// Reported admissions are charged to allowances and bills, so a wrong report is cut to what its
// holder could have spent. A holder earns credit at the rate of its assignments. It may also
// have admitted requests that this node knows nothing of: under a former life or another node,
// or by Envoy's fallback. Such an excess is believed if the budget's limit could have admitted
// it, and cut otherwise. Refusals cannot be checked, and neither can anything in shadow mode.

// Cut describes a report that was not believed in full. The counts are admitted units.
type Cut struct {
	Holder, Budget, Class string // Holder is the peer's own text
	Reported, Believed    int64
}

// A proxy counts for its class and for its tenants apart, and one count may lag.
const (
	ofClass = iota
	ofTenants
)

// credit is the micro-units that a holder may still report.
type credit struct {
	left         [2]int64
	at           int64
	shadowAt     int64 // when it was last told to admit everything; 0 if never
	unassignedAt int64 // when it last had no assignment, and so may have used its fallback
}

const creditMax = countMax * unit

// earn brings the credit up to date. Call it before the holds change.
func (c *credit) earn(now int64, holds []enforce.Hold) {
	for _, h := range holds {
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

// unreportedFor is how long ago what a report counts may have been assigned.
func (s *sub) unreportedFor() int64 {
	if s.poll != nil {
		return proxyTTL + int64(s.pool.burst)
	}
	return 2*int64(ReportInterval) + int64(s.pool.burst)
}

// capReport returns how many of the admitted units count. hadQuota is false for a holder that
// says that it has never had an answer.
func (p *planner) capReport(now int64, s *sub, count int, admitted int64, hadQuota bool) int64 {
	if s.pool == nil || p.limit == nil {
		return admitted
	}
	s.credit.earn(now, s.holds)
	window, left := s.unreportedFor(), &s.credit.left[count]
	if at := s.credit.shadowAt; at != 0 && now-at < window || p.inShadow(s.pool) {
		return admitted
	}
	accepted := min(admitted, *left/unit)
	// Credit that was not used does not pile up beyond what may still be unreported.
	*left = min(*left-accepted*unit, earned(s.held(now), window)+s.cost*unit)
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

// acceptedExcess is the excess that was believed of all holders of a pot. It drains at the limit.
type acceptedExcess struct{ micro, at int64 }

// capProxyReport lowers the admitted units of a bucket and of its tenants. Among tenants, the
// highest counts are cut first.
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

// fallbackMax is the requests that a fallback is thought to admit between two reports.
const fallbackMax = 100_000

// recordCut counts a cut. It tells nobody if the holder's fallback explains it, or each restart
// of the node would raise an alarm.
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
