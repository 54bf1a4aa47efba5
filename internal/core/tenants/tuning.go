package tenants

import "time"

// The constants that tune how tenants share over all nodes. docs/internals/fairness.md names
// the test that fails without each rule.

// Measuring.
const (
	// Rates are averaged over the time in which the budget earns windowRequests requests, so that
	// their random error is about an eighth. That time is the class's window.
	windowRequests       = 64
	minWindow, maxWindow = 2 * time.Second, time.Hour
	// maxDemandParts caps a tenant's demand, as a multiple of its fair share. A higher value would
	// have no effect, and would take long to decay.
	maxDemandParts = 2
	// For that cap, a fair share is at least minPartRequests requests per window, so that a single
	// request does not reach the cap.
	minPartRequests = 2
	// minRequestWeight is the decayed request count below which a tenant counts as inactive.
	minRequestWeight = 0.02
)

// Tenants that move.
const (
	// silentRequests is how many expected requests must be missing before a tenant counts as having
	// left a node. Random arrivals leave such a gap once in nine million times. Half as many
	// suffice for a tenant that is already moving.
	silentRequests = 16
	// A tenant that returns within pauseBursts times the burst duration has not moved: it sends in
	// batches.
	pauseBursts = 1.5
	// A batching tenant's next pause may be pauseMargin times as long as its last, because readings
	// fall anywhere between batches.
	pauseMargin = 1.25
	// A move of up to this fraction of a tenant's demand does not affect its balance: only one of
	// its many nodes has gone idle.
	slightMove = 0.1
	// wastedTicks is how long capacity stays at a node that its tenant has left: one tick, plus the
	// network delay of rows.
	wastedTicks = 1.25
	// A tenant counts as moving for movingFor averaging windows after it has left a node.
	movingFor = 4
	// A tenant keeps 1/returning of its weight at a node that it has left, for its first requests
	// when it returns. With more, it would take capacity from the tenants there.
	returning = 2
)

// Balances.
const (
	// A tenant whose credit equals its fair share over ramp averaging windows has twice its weight.
	// The rise is gradual, so that a balance near zero does not make the weight flap.
	ramp = 1
	// A moving tenant whose debt is that large loses the fraction debtCut of its weight. The
	// remaining weight keeps it from starving.
	debtCut = 0.75
	// Without credits, a balance decays over this many averaging windows, so that small errors do
	// not accumulate.
	balanceWindows = 16
)

// Nodes at their cap.
const (
	// crowdingMax limits the discount: demand at a capped node still counts for a fiftieth, so that
	// weight can return to it.
	crowdingMax = 4
	// Crowding decays, so that the nodes' values converge. As a result, tenants at a capped node
	// fall short by 1/crowdingFade of the crowding.
	crowdingFade = 128
	// Each tick, crowding grows by crowdingGain for each multiple of the cap by which a node is
	// over it. Demand counts up to overCapMax times the cap. Larger values would overshoot before
	// peers' rows show the effect.
	crowdingGain, overCapMax = 0.5, 2
)

// Tenants that other budgets refuse.
const (
	// A tenant that other budgets refuse keeps 1/blockedMargin of its weight beyond its use, so
	// that otherwise unused capacity is available to it.
	blockedMargin = 64
	// Such a tenant's use may be undercounted by one request. The correction is at most
	// 1/usableErrorParts of its use.
	usableErrorParts = 4
)

// A demand curve has groupsMax groups; that number is part of the wire format. The group boundaries
// are close together around the current level, where the curve must be exact, and far apart below
// it.
const (
	groupsMax         = 6
	edgeNear, edgeFar = 1.5, 4
)

func edgesAround(level float64) [groupsMax - 1]float64 {
	return [...]float64{level / (edgeFar * edgeFar), level / edgeFar, level / edgeNear, level, edgeNear * level}
}
