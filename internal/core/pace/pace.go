// Package pace derives from a budget's configuration its [Kind], and the time scales on which the
// budget is measured and enforced. A limit per second needs none of them. A limit per minute, hour or
// day sees few requests, so package demand averages it for longer, and package share may let nodes
// take turns.
package pace

import (
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Pace holds a budget's kind, and the time scales on which it is measured and enforced. They depend
// on the period in which its limit was written: a minute, an hour or a day.
type Pace struct {
	Kind   Kind
	Burst  time.Duration // the bucket size, as a duration of the bucket's rate
	Period time.Duration // 0 for a second
	// Turn is the time in which the cluster earns the tokens for one request. It is 0 unless the
	// nodes take turns.
	Turn time.Duration
	// The remaining fields are 0 unless the budget is slow.
	Interval time.Duration  // between two readings of the slow estimate
	Busy     allocator.Rate // at or above this rate, the fast estimate has enough samples
	Claim    time.Duration  // how long a node demands its entire base after a refusal
	Refusing time.Duration  // how long a node reports a refusal; 0 unless the buckets may grow; see mayDeepen
	Recent   time.Duration  // the minimum time over which displayed traffic is averaged
	// Enough is the number of tokens at which the bucket of a class with fair sharing counts as
	// full. The bucket can hold that many however low its refill rate is.
	Enough int64
}

// SlowWindow is the number of intervals that the slow estimate averages.
const SlowWindow = 30

const (
	claimRequests  = 4  // Pace.Claim is the time in which an average node earns this many requests
	recentRequests = 24 // Pace.Recent is the time in which the cluster earns this many requests
	pauseRequests  = 16 // Pace.Refusing is the time in which the cluster earns this many requests
)

// Of returns the pace of a budget at a node whose gossip interval is tick.
func Of(doc *epoch.Budget, size epoch.Size, tick time.Duration) Pace {
	if size.Period <= time.Second {
		return Pace{Kind: Fast, Burst: doc.Burst}
	}
	p := Pace{Kind: kindOf(doc, size, tick), Burst: burstOf(doc, size), Period: size.Period}
	if !isSlow(doc, size) {
		return p
	}
	each := earn(doc, size, len(doc.Spec.Weights))
	p.Interval = each / 2
	p.Claim = claimRequests * each
	p.Recent = earn(doc, size, recentRequests)
	p.Busy = slowBelow * allocator.Rate(LargestCost(size)) * allocator.Unit
	if isScarce(doc, size) && !p.Kind.HoldsPeriod() {
		p.Turn = earn(doc, size, 1)
	}
	if !mayDeepen(doc, size) {
		return p
	}
	p.Refusing = max(earn(doc, size, pauseRequests), time.Second)
	if sharesFairly(doc) { // at 1/min, refusals are more than a period apart, so report each for longer
		p.Refusing = max(p.Refusing, pauseRequests/2*earn(doc, size, 1))
		p.Enough = bucket.DeepRequests * LargestCost(size)
	}
	return p
}

// Slow reports whether an average node earns only a few requests per second, or fewer.
func (p Pace) Slow() bool { return p.Interval > 0 }

// TakesTurns reports whether the nodes queue for the first request of a new budget. In a [Pooled] budget they also
// queue for the rate.
func (p Pace) TakesTurns() bool { return p.Turn > 0 }

// LargestCost returns the cost of a request that a budget's buckets and time scales are sized for.
func LargestCost(size epoch.Size) int64 { return max(size.Largest, size.Typical, 1) }

// earn returns the time in which the cluster earns n requests, at most the period.
func earn(doc *epoch.Budget, size epoch.Size, n int) time.Duration {
	hi, lo := bits.Mul64(uint64(LargestCost(size))*uint64(allocator.Unit), uint64(n)*uint64(time.Second))
	if hi >= uint64(doc.Spec.Budget) {
		return size.Period
	}
	ns, _ := bits.Div64(hi, lo, uint64(doc.Spec.Budget))
	return time.Duration(min(ns, uint64(size.Period)))
}

func burstOf(doc *epoch.Budget, size epoch.Size) time.Duration {
	if doc.Burst == enforce.DefaultBurst {
		return enforce.DefaultBurstFor(size.Period)
	}
	return doc.Burst
}

func sharesFairly(doc *epoch.Budget) bool {
	return slices.ContainsFunc(doc.Tenants, func(t epoch.Tenants) bool { return t.Fair != nil })
}

// Saved returns the capacity of all nodes' buckets together, as a duration of the limit's rate.
func (p Pace) Saved() time.Duration {
	if p.Kind.HoldsPeriod() {
		return sharedbucket.Depth(p.Period)
	}
	return p.Burst
}
