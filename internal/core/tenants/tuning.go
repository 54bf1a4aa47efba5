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
	// maxDemandParts caps a tenant's measured demand, as a multiple of its fair share. Higher
	// demand would not raise the tenant's share, and would take long to decay from the moving
	// average.
	maxDemandParts = 2
	// When a tenant's demand is capped by maxDemandParts, its fair share counts as at least
	// minPartRequests requests per averaging window, so that a single request does not reach the
	// cap.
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
	// A tenant that sends in batches counts as having left a node only after pauseMargin times its
	// last pause. The margin is needed because pauses are measured only to the nearest reading.
	pauseMargin = 1.25
	// A tenant is normally charged for the capacity that goes unused when it stops sending to a
	// node. It is not charged if that node had at most the fraction slightMove of the tenant's
	// demand.
	slightMove = 0.1
	// wastedTicks is how long capacity stays unused at a node after a tenant has stopped sending
	// there: one tick, plus the network delay of gossip.
	wastedTicks = 1.25
	// A tenant counts as moving for movingFor averaging windows after it has left a node.
	movingFor = 4
	// A tenant keeps 1/returning of its weight at a node that it has left, so that its first
	// requests are served when it returns. A larger weight would take capacity from the tenants
	// that stayed at that node.
	returning = 2
)

// Balances.
const (
	// A tenant's weight is doubled when its credit equals what its fair share would earn in ramp
	// averaging windows. The weight rises gradually up to that point, so that a balance near zero
	// does not make it flap.
	ramp = 1
	// A tenant that moves between nodes loses up to the fraction debtCut of its weight while it is
	// in debt. The maximum is reached when the debt equals what the tenant's fair share would earn
	// in ramp averaging windows. The remaining weight keeps the tenant from starving.
	debtCut = 0.75
	// Without credits, a balance decays over this many averaging windows, so that small errors do
	// not accumulate.
	balanceWindows = 16
)

// Nodes at their cap.
const (
	// crowdingMax limits how far tenants' weights are shifted away from a node that is at its cap.
	// Demand at that node still counts for exp(-crowdingMax), about a fiftieth, so that weight can
	// return to the node.
	crowdingMax = 4
	// The crowding value of a capped node (see caps.go) decays, so that all nodes converge on the
	// same value. The price is that the tenants at the capped node stay below their fair shares by
	// the fraction crowding/crowdingFade.
	crowdingFade = 128
	// Each tick, a capped node's crowding value (see caps.go) grows by crowdingGain*(x-1), where x
	// is its tenants' total fair share divided by its cap. x counts as at most overCapMax. With
	// larger constants, the value would overshoot before peers' rows show the effect.
	crowdingGain, overCapMax = 0.5, 2
)

// Tenants that other budgets refuse.
const (
	// If other budgets refuse a tenant's requests, its demand in this budget is cut to the rate
	// that it can use. It still competes for more with 1/blockedMargin of its weight, so that it
	// can get capacity that no other tenant uses.
	blockedMargin = 64
	// The rate that other budgets let a tenant use may be undercounted by one request per averaging
	// window. The estimate is raised by that much, but by at most 1/usableErrorParts of the
	// tenant's use.
	usableErrorParts = 4
)

// A demand curve sorts a node's tenants into groupsMax groups by demand per weight; that number is
// part of the wire format. The group boundaries are close together around the current fair share
// (the level), where the curve must be exact, and far apart below it.
const (
	groupsMax         = 6
	edgeNear, edgeFar = 1.5, 4
)

func edgesAround(level float64) [groupsMax - 1]float64 {
	return [...]float64{level / (edgeFar * edgeFar), level / edgeFar, level / edgeNear, level, edgeNear * level}
}
