package demand

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/pace"
)

// If requests are rare and large, their mean rate is a poor measure of demand. A node that gets
// only the mean makes every request wait, and a node that gets more wastes it while its bucket is
// full. So the demand of such a budget depends on the bucket level: at least the node's base until
// the bucket is full, and almost zero after that.
//
// A slow budget with a fair class does the same while some node refuses requests. Otherwise the
// node of a small tenant would lend everything above its mean to the node of a heavy tenant, and
// refuse a third of its requests.

// level is the state of one class for this file.
type level struct {
	decides bool // the class's demand depends on its bucket level at present
	full    bool
	stocked bool // the bucket needs only the mean request rate; see stockedRequests
}

// FollowsLevel reports whether the demand of some class depends on its bucket level.
func (m *Meter) FollowsLevel() bool {
	return slices.ContainsFunc(m.classes, func(c *class) bool { return c.level.decides })
}

// A class whose token bucket is full still demands 1/trickle of its base share instead of nothing,
// because a bucket whose rate falls to zero loses its tokens.
const trickle = 256

// If a node has enough tokens while its peers are short (Meter.Eased), it demands only its mean
// request rate plus 1/easedMargin of that rate, instead of its entire base share.
const easedMargin = 8

// levelWindow applies to low-rate budgets with fair sharing. It is how long after its last request
// a class still demands enough to fill its bucket, in multiples of Pace.Interval. Beyond that
// time, the idle node would only withhold its base share from busy nodes.
const levelWindow = 4 * pace.SlowWindow

// While only other nodes refuse requests, a class with variable costs does not hurry to fill its
// bucket of enforce.DeepRequests requests. From stockedRequests on it demands only its mean rate, and
// from enoughRequests on it counts as full. If it demanded its base after every request, it would
// replace each estimate while the request runs, and lose the refund to overflow. It would also move
// its base back and forth, and nobody can use a rate that is in transit.
const stockedRequests, enoughRequests = 5, 7

// readLevel reports whether the bucket of class k has changed between full and not full. shortage
// means that some node is refusing requests.
func (m *Meter) readLevel(now int64, l *enforce.Limiter, k int, shortage bool) (changed bool) {
	if !m.classes[k].level.decides {
		return false
	}
	// Count the bucket as full a little early, because lending the rate to a peer takes a moment.
	c, q := m.classes[k], l.Quota(now, k)
	full := q.Cap > 0 && q.Tokens >= q.Cap-q.Cap/32
	if !m.cfg.Pace.Kind.FollowsLevel() && !c.claiming {
		full = full || q.Tokens >= m.cfg.Pace.Enough
	}
	c.level.stocked = false
	if m.cfg.Pace.Kind.FollowsLevel() && !m.cfg.Pace.Kind.HoldsPeriod() && shortage && !c.claiming {
		full = full || q.Tokens >= enoughRequests*l.LargestCost()
		c.level.stocked = q.Tokens >= stockedRequests*l.LargestCost()
	}
	changed = full != c.level.full
	c.level.full = full
	return changed
}

// followLevel applies the rules for class k, whose demand depends on its bucket level. The first two
// replace the demand that the earlier rules have decided, and so may lower it.
func (m *Meter) followLevel(k int, base allocator.Rate) {
	c := m.classes[k]
	minRate := max(base/trickle, ledger.DemandGrain)
	switch {
	case c.level.full && base > 0:
		c.demand = decision{min(base, minRate), ReasonBucketFull}
		m.excessRetries[k] = 0
	case m.Eased, c.level.stocked:
		c.demand = decision{max(c.freshRate+c.freshRate/easedMargin, min(base, minRate)), ReasonBucketStocked}
	case m.cfg.Pace.Kind.HoldsPeriod() && base == 0 && k == 0:
		// At a rate of zero, the bucket could not keep tokens received from a peer.
		c.demand.raise(minRate, ReasonNoBase)
	default:
		c.demand.raise(base, ReasonBucketFilling)
	}
}
