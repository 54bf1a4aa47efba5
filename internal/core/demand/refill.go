package demand

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/sharedbucket"
)

// Where calls are rare and large, their mean rate is a poor demand. A node that gets only
// its mean makes every call wait, and one that gets more wastes it while its bucket is full.
// So the demand of such a budget follows the bucket: at least the base until the bucket is
// full, and next to nothing from then on.
//
// A slow budget with a fair class does the same while some node refuses. Otherwise the node of
// a small tenant would lend all but its mean to a greedy one, and refuse a third of its calls.

// WithRefill returns the pace of a budget whose requests have charges. It differs only for a
// slow budget with the default burst, whose bound already allows deep buckets.
func (p Pace) WithRefill() Pace {
	p.refills = p.refusing > 0
	p.Pooled = p.Pooled && !p.refills
	return p
}

// WithSharedBucket returns the pace of a joint budget. Its nodes take no turns, since they pass tokens on.
func (p Pace) WithSharedBucket() Pace {
	p.Shared, p.refills, p.Turn, p.Pooled = true, true, 0, false
	return p
}

// Saved returns how much time's worth of the limit all buckets together can store.
func (p Pace) Saved() time.Duration {
	if p.Shared {
		return sharedbucket.Depth(p.Period)
	}
	return p.Burst
}

// Refills reports whether the demand of some class follows its bucket.
func (m *Meter) Refills() bool {
	return slices.ContainsFunc(m.classes, func(c *class) bool { return c.refills })
}

// trickle is the part of its base that a full bucket asks for. With no rate at all it would
// lose its tokens.
const trickle = 256

// easedMargin is the part by which an eased node asks for more than its mean.
const easedMargin = 8

// refillWindow is for how many intervals after its last request a class of a fair budget
// refills. Idle nodes would only keep their bases from the busy ones.
const refillWindow = 4 * slowWindow

// readBucket reports whether class k's bucket has become full or ceased to be.
func (m *Meter) readBucket(now int64, l *enforce.Limiter, k int) (changed bool) {
	if !m.classes[k].refills {
		return false
	}
	// Stop a little early, because the loan takes a moment to reach a peer.
	c, q := m.classes[k], l.Quota(now, k)
	full := q.Cap > 0 && q.Tokens >= q.Cap-q.Cap/32
	if !m.cfg.Pace.refills && !c.claiming {
		full = full || q.Tokens >= m.cfg.Pace.enough
	}
	changed, c.full = full != c.full, full
	return changed
}

// refill corrects the demand that split has computed.
func (m *Meter) refill(alloc *allocator.Allocator, pos int) {
	if pos < 0 {
		return
	}
	for k, c := range m.classes {
		if !c.refills {
			continue
		}
		base := alloc.BaseInForce(k, pos)
		minRate := max(base/trickle, ledger.DemandGrain)
		switch {
		case c.full && base > 0:
			m.first[k], m.second[k] = min(base, minRate), 0
		case m.Eased:
			m.first[k] = max(c.freshRate+c.freshRate/easedMargin, min(base, minRate))
		case m.cfg.Pace.Shared && base == 0 && k == 0: // without a rate, the node could not keep a peer's tokens
			m.first[k] = max(m.first[k], minRate)
		default:
			m.first[k] = max(m.first[k], base)
		}
	}
}

// repay makes a debt demand. It came as a spike, which no estimate publishes, and a node that
// lent its share meanwhile would refuse its next call however late that came.
func (m *Meter) repay(alloc *allocator.Allocator, pos int) {
	for k, c := range m.classes {
		if c.debtRate > 0 && pos >= 0 {
			m.first[k] = max(m.first[k], c.debtRate, alloc.BaseInForce(k, pos))
		}
	}
}
