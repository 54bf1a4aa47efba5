// Package pace derives from a budget's configuration the time scales on which the budget is measured
// and enforced. A limit per second needs none of them. A limit per minute, hour or day sees few
// requests, so package demand averages it for longer, and package share may let nodes take turns.
package pace

import (
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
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
	Interval time.Duration  // between two readings of the slow estimate
	Busy     allocator.Rate // at or above this rate, the fast estimate has enough samples
	Claim    time.Duration  // how long a node demands its entire base after a refusal
	Refusing time.Duration  // how long a node reports a refusal; 0 if the burst is configured explicitly
	Recent   time.Duration  // the minimum time over which displayed traffic is averaged
	Refills  bool           // see demand/refill.go
	// Fair is set if the budget has a class that tenants share fairly. While any node refuses
	// requests, demand is then derived from how full the token bucket is (demand/refill.go).
	Fair bool
	// Enough is the number of tokens at which the bucket of a class with fair sharing counts as
	// full. The bucket can hold that many however low its refill rate is.
	Enough int64
}

// SlowWindow is the number of intervals that the slow estimate averages.
const SlowWindow = 30

const (
	slowBelow      = 5  // a budget is slow below this many requests per second at an average node
	claimRequests  = 4  // Pace.Claim is the time in which an average node earns this many requests
	recentRequests = 24 // Pace.Recent is the time in which the cluster earns this many requests
	pauseRequests  = 16 // Pace.Refusing is the time in which the cluster earns this many requests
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

// Slow reports whether an average node earns only a few requests per second.
func (p Pace) Slow() bool { return p.Interval > 0 }

// Of returns the pace of a budget, given its period and the largest cost of a request.
func Of(doc *epoch.Budget, period time.Duration, largest int64) Pace {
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
		p.Interval = each / 2
		p.Claim = claimRequests * each
		p.Recent = earn(recentRequests)
		p.Busy = slowBelow * allocator.Rate(largest) * allocator.Unit
		if byDefault {
			p.Refusing = max(earn(pauseRequests), time.Second)
			p.Fair = slices.ContainsFunc(doc.Tenants, func(t epoch.Tenants) bool { return t.Fair != nil })
		}
		if p.Fair { // at 1/min, refusals are more than a period apart, so report each for longer
			p.Refusing = max(p.Refusing, pauseRequests/2*earn(1))
			p.Enough = enforce.DeepRequests * largest
		}
		if spec := &doc.Spec; each >= scarceEach && earn(1) >= turnMin && len(spec.Classes) == 1 && spec.Floors == nil && spec.Caps == nil {
			// Pooling gives the entire rate to one node at a time. The other nodes' buckets then
			// keep only one request, so do not pool if the burst should be larger. Classes with
			// fair sharing use bucket levels (demand/refill.go) instead of pooling.
			p.Turn, p.Pooled = earn(1), p.Burst <= 2*each && !p.Fair
		}
	}
	return p
}

// WithRefill returns the pace for a budget whose requests have variable costs: its demand depends
// on the bucket level. Only a low-rate budget with the default burst is affected, because only its
// documented bound on admissions allows the larger buckets that this needs.
func (p Pace) WithRefill() Pace {
	p.Refills = p.Refusing > 0
	p.Pooled = p.Pooled && !p.Refills
	return p
}

// WithPeriodBucket returns the pace for a budget with a shared bucket. Even with a very low limit,
// its nodes need not take turns to get the rate, because they can transfer tokens to each other.
func (p Pace) WithPeriodBucket() Pace {
	p.HoldsPeriod = true
	p.Refills = true
	p.Turn = 0
	p.Pooled = false
	return p
}

// Saved returns the capacity of all nodes' buckets together, as a duration of the limit's rate.
func (p Pace) Saved() time.Duration {
	if p.HoldsPeriod {
		return sharedbucket.Depth(p.Period)
	}
	return p.Burst
}
