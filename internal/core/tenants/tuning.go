package tenants

import "time"

// The constants that tune how tenants share over all nodes. docs/internals/fairness.md names
// the test that fails without each rule.

// Measuring.
const (
	// Rates are averaged over the time in which the budget earns windowRequests, so that their
	// random error is about an eighth. That time is the class's memory.
	windowRequests       = 64
	minWindow, maxWindow = 2 * time.Second, time.Hour
	// maxDemandParts bounds a tenant's demand, as a multiple of its part. More changes nothing,
	// and would take long to fade.
	maxDemandParts = 2
	// A part counts as at least minPartRequests in a memory, so that single requests are not cut.
	minPartRequests = 2
	// minRequestWeight is the weight of past requests below which a tenant counts as gone.
	minRequestWeight = 0.02
)

// Tenants that move.
const (
	// silentRequests is how many expected requests must fail to come. Random arrivals leave such
	// a gap once in nine million times. Half as many suffice for a tenant that is moving already.
	silentRequests = 16
	// A tenant that comes back within pauseBursts has not moved: it sends in batches.
	pauseBursts = 1.5
	// Its next pause may be so many times as long, because readings fall anywhere between batches.
	pauseMargin = 1.25
	// A move up to slightMove changes no balance: it is one of many nodes falling silent.
	slightMove = 0.1
	// A share stays where its tenant was for a tick, and for the time that rows travel.
	wastedTicks = 1.25
	// A tenant counts as moving for movingFor memories after it left a node.
	movingFor = 4
	// A tenant keeps 1/returning of its weight at a node that it has left, for its first requests
	// when it comes back. With more, it would take them from the tenants there.
	returning = 2
)

// Balances.
const (
	// A tenant that is owed its part for ramp memories has twice its weight. The rise is gradual,
	// so that a nearly even balance does not flip the weight.
	ramp = 1
	// A moving tenant that owes as much loses debtCut of its weight. The rest keeps it served.
	debtCut = 0.75
	// Without credits, a balance fades over so many memories, so that small errors do not add up.
	balanceWindows = 16
)

// Nodes at their cap.
const (
	// Demand at a crowded node still counts for a fiftieth, so that weight can return to it.
	crowdingMax = 4
	// Crowding fades, so that nodes come to agree on it. That leaves tenants at a cap short by
	// 1/crowdingFade of the crowding.
	crowdingFade = 128
	// In a tick, crowding grows by crowdingGain for each cap's worth of excess. Demand counts up
	// to overCapMax caps. More of either would overshoot before peers' rows answer.
	crowdingGain, overCapMax = 0.5, 2
)

// Tenants that other budgets refuse.
const (
	// They keep 1/blockedMargin of their weight beyond their use, so that capacity which nobody
	// else wants is ready for them.
	blockedMargin = 64
	// Their use may have been counted one request short, but by at most this part of it.
	usableErrorParts = 4
)

// A curve has groupsMax groups, which is part of the format of rows. Their edges are close
// around the level, where the curve must be exact, and far apart below it.
const (
	groupsMax         = 6
	edgeNear, edgeFar = 1.5, 4
)

func edgesAround(level float64) [groupsMax - 1]float64 {
	return [...]float64{level / (edgeFar * edgeFar), level / edgeFar, level / edgeNear, level, edgeNear * level}
}
