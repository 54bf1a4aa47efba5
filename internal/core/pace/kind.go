package pace

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Kind selects the rules by which a budget's demand is measured and its rate is divided.
//
// A budget is slow if its limit is written per minute, hour or day, and an average node earns only
// a few requests per second. Beside each kind stands why it is not merged with another.
type Kind uint8

const (
	// Fast is the usual kind. Demand is the rate of requests over the last few ticks.
	Fast Kind = iota
	// Slow sees too few requests for that, so its demand is averaged for longer, and its nodes state their stored
	// tokens. As Fast, its requests would wait for tokens that no node has.
	Slow
	// SlowFair is a slow budget with a class that tenants share fairly. While any node refuses
	// requests, its demand follows the bucket level. As Slow, tenants within their shares would lose more requests.
	SlowFair
	// SlowVariableCost is a slow budget whose requests have variable costs. Its demand always follows the bucket level,
	// so its buckets are always deep. With those, other budgets would exceed the promised 5 % after an idle time.
	SlowVariableCost
	// Pooled is so slow that the node whose turn it is gets the entire rate (share/turns.go). Otherwise 1/min
	// would admit nothing for three minutes on three nodes.
	//
	// With the default tick, that needs a limit of at most 12/min. A restarted node starts without tokens, and
	// a refusal's Retry-After is at most the expected time until the node's turn.
	Pooled
	// SharedBucket has one bucket for all nodes, which holds a period's worth of tokens, as a model provider's does
	// (package sharedbucket). Its demand always follows the bucket level.
	SharedBucket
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
	// Demand that follows the bucket level needs larger buckets.
	variableCost := mayDeepen(doc, size) && size.Typical > 0
	fair := mayDeepen(doc, size) && sharesFairly(doc)
	// Transferred tokens could exceed a class's cap at one node.
	shared := doc.Burst == enforce.DefaultBurst && size.SharedBucket && doc.Spec.Caps == nil
	// While one node has the entire rate, the others' buckets keep only one request, and no node fetches
	// tokens. So do not pool if the burst has a request for each node.
	poolable := burstOf(doc, size) < earn(doc, size, len(doc.Spec.Weights)) && earn(doc, size, 1) >= turnTicks*tick

	switch {
	case shared:
		return SharedBucket
	case !isSlow(doc, size):
		return Fast
	case variableCost:
		return SlowVariableCost
	case fair:
		return SlowFair
	case poolable && isScarce(doc, size):
		return Pooled
	}
	return Slow
}

// mayDeepen reports whether each node's bucket may grow to [bucket.DeepRequests] requests. Only the documented bound on
// admissions for the default burst allows that. A budget with charges stands for a provider's limit, so its buckets
// together must also hold no more than the limit allows in a whole period.
func mayDeepen(doc *epoch.Budget, size epoch.Size) bool {
	if doc.Burst != enforce.DefaultBurst {
		return false
	}
	if size.Typical == 0 || size.SharedBucket {
		return true
	}
	stored := int64(len(doc.Spec.Weights)) * bucket.DeepRequests * size.Typical
	hi, lo := bits.Mul64(uint64(doc.Spec.Budget)+1, uint64(size.Period/time.Second)) // +1 because parsing rounds a rate down
	return hi > 0 || uint64(stored) <= lo/uint64(allocator.Unit)
}

func isSlow(doc *epoch.Budget, size epoch.Size) bool {
	return earn(doc, size, len(doc.Spec.Weights)) > time.Second/slowBelow
}

func isScarce(doc *epoch.Budget, size epoch.Size) bool {
	spec := &doc.Spec
	return earn(doc, size, len(spec.Weights)) >= scarceEach && earn(doc, size, 1) >= turnMin &&
		len(spec.Classes) == 1 && spec.Floors == nil && spec.Caps == nil
}

// HoldsPeriod reports whether the nodes' shared bucket holds a period's worth of tokens instead of
// one burst.
func (k Kind) HoldsPeriod() bool { return k == SharedBucket }

// FollowsLevel reports whether demand is always derived from how full the token bucket is.
func (k Kind) FollowsLevel() bool {
	return k == SlowVariableCost || k.HoldsPeriod()
}

// FollowsLevelWhileRefusing reports whether demand is derived from how full the token bucket is only
// while some node refuses requests.
func (k Kind) FollowsLevelWhileRefusing() bool { return k == SlowFair }
