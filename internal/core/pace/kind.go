package pace

import (
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Kind selects the rules by which a budget's demand is measured and its rate is divided.
//
// A budget is slow if its limit is written per minute, hour or day, and an average node earns only
// a few requests per second. A slow budget is scarce if its limit is so low that the nodes queue for
// turns (share/turns.go). In every scarce budget, the turns decide which node gets the tokens for the
// first request. Only in a [ScarcePooled] budget do they also move the rate.
type Kind uint8

const (
	// Fast is the usual kind. Demand is the rate of requests over the last few ticks.
	Fast Kind = iota
	// Slow sees too few requests for that, so its demand is averaged for longer.
	Slow
	// SlowFair is a slow budget with a class that tenants share fairly. While any node refuses
	// requests, its demand follows the bucket level.
	SlowFair
	// SlowVariableCost is a slow budget whose requests have variable costs. Its demand always
	// follows the bucket level, with or without fair sharing.
	SlowVariableCost

	// ScarcePooled gives the entire rate to the node whose turn it is.
	ScarcePooled
	// Scarce is like Slow. It is not pooled, because its burst is too large or its turns too short.
	Scarce
	// ScarceFair is like SlowFair.
	ScarceFair
	// ScarceVariableCost is like SlowVariableCost.
	ScarceVariableCost

	// FastSharedBucket has one bucket for all nodes, which holds a period's worth of tokens (package
	// sharedbucket). Its demand always follows the bucket level.
	FastSharedBucket
	// SlowSharedBucket is a slow budget with such a bucket. It is never scarce, because its nodes
	// can transfer tokens to each other.
	SlowSharedBucket
)

// slowBelow is the number of requests per second at an average node below which a budget is slow.
const slowBelow = 5

// A budget is scarce if an average node needs at least scarceEach to earn one request, and the
// entire cluster needs at least turnMin. turnMin is long compared with the gossip rounds that pass
// the turn to the next node.
const (
	scarceEach = 5 * time.Second
	turnMin    = 2 * time.Second
)

// turnTicks is the minimum length of a turn, in ticks, at which the rate is pooled. Passing the rate
// to the next node takes about one tick, during which no node can use it.
const turnTicks = 25

// kindOf chooses the kind of a budget whose period is longer than a second.
func kindOf(doc *epoch.Budget, size epoch.Size, tick time.Duration) Kind {
	spec := &doc.Spec
	turn := earn(doc, size, 1)
	each := earn(doc, size, len(spec.Weights))
	slow := each > time.Second/slowBelow
	scarce := each >= scarceEach && turn >= turnMin && len(spec.Classes) == 1 && spec.Floors == nil && spec.Caps == nil

	// Demand that follows the bucket level needs larger buckets. Only the documented bound on
	// admissions for the default burst allows them.
	defaultBurst := doc.Burst == enforce.DefaultBurst
	variableCost := defaultBurst && size.Typical > 0
	fair := defaultBurst && sharesFairly(doc)
	// Transferred tokens could exceed a class's cap at one node.
	shared := defaultBurst && size.SharedBucket && spec.Caps == nil
	// While one node has the entire rate, the others' buckets keep only one request, so do not pool
	// if the burst should be larger.
	poolable := burstOf(doc, size) <= 2*each && turn >= turnTicks*tick

	switch {
	case shared && slow:
		return SlowSharedBucket
	case shared:
		return FastSharedBucket
	case scarce && variableCost:
		return ScarceVariableCost
	case scarce && fair:
		return ScarceFair
	case scarce && poolable:
		return ScarcePooled
	case scarce:
		return Scarce
	case slow && variableCost:
		return SlowVariableCost
	case slow && fair:
		return SlowFair
	case slow:
		return Slow
	}
	return Fast
}

// Slow reports whether an average node earns only a few requests per second, or fewer.
func (k Kind) Slow() bool { return k != Fast && k != FastSharedBucket }

// TakesTurns reports whether the budget is scarce.
func (k Kind) TakesTurns() bool {
	return k == ScarcePooled || k == Scarce || k == ScarceFair || k == ScarceVariableCost
}

// HoldsPeriod reports whether the nodes' shared bucket holds a period's worth of tokens instead of
// one burst.
func (k Kind) HoldsPeriod() bool { return k == FastSharedBucket || k == SlowSharedBucket }

// FollowsLevel reports whether demand is always derived from how full the token bucket is.
func (k Kind) FollowsLevel() bool {
	return k == SlowVariableCost || k == ScarceVariableCost || k.HoldsPeriod()
}

// FollowsLevelWhileRefusing reports whether demand is derived from how full the token bucket is only
// while some node refuses requests.
func (k Kind) FollowsLevelWhileRefusing() bool { return k == SlowFair || k == ScarceFair }
