package demand

import (
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Pace holds the time scales on which a budget is measured and enforced. They depend on the period
// in which its limit was written: a minute, an hour or a day. See docs/reference/demand.md.
type Pace struct {
	Burst  time.Duration // the bucket size, as a duration of the bucket's rate
	Period time.Duration // 0 for a second
	// Turn is nonzero if the limit is so low that the nodes take turns to admit a request. It is
	// then the time in which the cluster earns the tokens for one request. Pooled means that the
	// node whose turn it is gets the entire rate.
	Turn   time.Duration
	Pooled bool
	// HoldsPeriod means that the nodes' shared bucket holds a period's worth of tokens instead of
	// Burst; see package sharedbucket.
	HoldsPeriod bool
	// The remaining fields are 0 unless the budget is slow, which means that a node earns only a
	// few requests per second.
	interval time.Duration  // between two readings of the slow estimate
	busy     allocator.Rate // at or above this rate, the fast estimate has enough samples
	claim    time.Duration  // how long a node demands its entire base after a refusal
	refusing time.Duration  // how long a node reports a refusal; 0 if the burst is configured explicitly
	recent   time.Duration  // the minimum time over which displayed traffic is averaged
	refills  bool           // see refill.go
	// fair is set if the budget has a class that tenants share fairly. While any node refuses
	// requests, demand is then derived from how full the token bucket is (refill.go).
	fair bool
	// enough is the number of tokens at which the bucket of a class with fair sharing counts as
	// full. The bucket can hold that many however low its refill rate is.
	enough int64
}

const (
	slowBelow      = 5  // a budget is slow below this many requests per second at an average node
	slowWindow     = 30 // number of intervals that the slow estimate averages
	claimRequests  = 4  // Pace.claim is the time in which an average node earns this many requests
	recentRequests = 24 // Pace.recent is the time in which the cluster earns this many requests
	pauseRequests  = 16 // Pace.refusing is the time in which the cluster earns this many requests
)

// If a limit is very low, the nodes take turns to receive its rate. That happens if an average node
// needs at least scarceEach to earn one request, and the entire cluster needs at least turnMin.
// turnMin is long compared with the gossip rounds that pass the turn to the next node.
const (
	scarceEach = 5 * time.Second
	turnMin    = 2 * time.Second
)

// turnTicks is the minimum length of a turn, in ticks, at which the node whose turn it is gets the
// budget's entire rate.
const turnTicks = 25

// WithTick adjusts the pace to a node's gossip interval. With a very low limit, the nodes take
// turns to get the entire rate (Pooled); WithTick disables that if a turn would last only a few
// ticks. Passing the rate to the next node takes about one tick, during which no node can use it.
func (p Pace) WithTick(tick time.Duration) Pace {
	p.Pooled = p.Pooled && p.Turn >= turnTicks*tick
	return p
}

func (p Pace) slow() bool { return p.interval > 0 }

// PaceOf returns the pace of a budget, given its period and the largest cost of a request.
func PaceOf(doc *epoch.Budget, period time.Duration, largest int64) Pace {
	p := Pace{Burst: doc.Burst}
	if period <= time.Second {
		return p
	}
	p.Period = period
	// earn is the time in which the cluster earns n requests, at most the period.
	earn := func(n int) time.Duration {
		hi, lo := bits.Mul64(uint64(largest)*uint64(allocator.Unit), uint64(n)*uint64(time.Second))
		if hi >= uint64(doc.Spec.Budget) {
			return period
		}
		ns, _ := bits.Div64(hi, lo, uint64(doc.Spec.Budget))
		return time.Duration(min(ns, uint64(period)))
	}
	byDefault := doc.Burst == enforce.DefaultBurst
	if byDefault {
		p.Burst = enforce.DefaultBurstFor(period)
	}
	if each := earn(len(doc.Spec.Weights)); each > time.Second/slowBelow {
		p.interval, p.claim, p.recent = each/2, claimRequests*each, earn(recentRequests)
		p.busy = slowBelow * allocator.Rate(largest) * allocator.Unit
		if byDefault {
			p.refusing = max(earn(pauseRequests), time.Second)
			p.fair = slices.ContainsFunc(doc.Tenants, func(t epoch.Tenants) bool { return t.Fair != nil })
		}
		if p.fair { // at 1/min, refusals are more than a period apart, so report each for longer
			p.refusing = max(p.refusing, pauseRequests/2*earn(1))
			p.enough = enforce.DeepRequests * largest
		}
		if spec := &doc.Spec; each >= scarceEach && earn(1) >= turnMin && len(spec.Classes) == 1 && spec.Floors == nil && spec.Caps == nil {
			// Pooling gives the entire rate to one node at a time. The other nodes' buckets then
			// keep only one request, so do not pool if the burst should be larger. Classes with
			// fair sharing use bucket levels (refill.go) instead of pooling.
			p.Turn, p.Pooled = earn(1), p.Burst <= 2*each && !p.fair
		}
	}
	return p
}
