package demand

import (
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Pace is how a budget is metered and enforced, given the period that its limit was
// written for: a minute, an hour, a day. See docs/reference/demand.md.
type Pace struct {
	Burst  time.Duration // a bucket's size, as time at its rate
	Period time.Duration // 0 for a second
	// Turn is the time in which the cluster earns a request, if the budget is so scarce that its
	// nodes take turns; else 0. Pooled says that the node whose turn it is gets the whole rate.
	Turn   time.Duration
	Pooled bool
	// Shared says that the buckets of all nodes act as one of a period; see package joint.
	Shared bool
	// The rest is 0 unless the budget is slow: a node earns few requests a second.
	interval time.Duration  // between two readings of the slow estimate
	busy     allocator.Rate // from here on the fast estimate has enough to go by
	claim    time.Duration  // how long a node claims its base after a refusal
	refusing time.Duration  // how long it reports a refusal; 0 if the burst is configured
	recent   time.Duration  // the shortest time over which traffic is shown
	refills  bool           // see refill.go
	fair     bool           // it refills while some node refuses
	enough   int64          // units at which a fair bucket counts as full: it can keep them at any rate
}

const (
	slowBelow      = 5  // requests a second at an average node
	slowWindow     = 30 // intervals
	claimRequests  = 4  // claim is the time in which an average node earns these
	recentRequests = 24 // recent is the time in which the cluster earns these
	pauseRequests  = 16 // refusing is the time in which the cluster earns these
)

// A budget is scarce if the average node takes scarceEach to earn a request, and a turn is long
// beside the rounds of gossip that begin it.
const (
	scarceEach = 5 * time.Second
	turnMin    = 2 * time.Second
)

// turnTicks is the fewest ticks in a turn.
const turnTicks = 25

// WithTick returns the pace of a node with that tick. Handing a turn on takes about a tick, in
// which the rate is lost.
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
		if p.fair { // at 1/min, refusals are more than a period apart
			p.refusing = max(p.refusing, pauseRequests/2*earn(1))
			p.enough = enforce.DeepRequests * largest
		}
		if spec := &doc.Spec; each >= scarceEach && earn(1) >= turnMin && len(spec.Classes) == 1 && spec.Floors == nil && spec.Caps == nil {
			// A bucket without a rate keeps one request, so a longer burst would be lost. Fair
			// classes follow their buckets instead.
			p.Turn, p.Pooled = earn(1), p.Burst <= 2*each && !p.fair
		}
	}
	return p
}
