package allowance

import "time"

// This file decides how many units of an allowance a node reserves (claims). No choice made here
// can cause the allowance to be exceeded. A larger claim lets a node serve through a longer
// partition, but wastes more units if the node is lost.

// Lookahead is how far ahead a node reserves units of an allowance: enough to serve its current
// demand for this long.
const Lookahead = 2 * time.Second

const (
	// Without demand, a node keeps unclaimed/(nodes*reserveParts) units claimed as a reserve. The
	// bound on its spending that it saves to disk (its mark) is allowance/(nodes*markParts) units
	// ahead of its actual spending. Both amounts are enough for at least minRequests requests.
	reserveParts = 4
	markParts    = 100
	minRequests  = 16
	// If a crash would waste the node's unspent units (see minimizesClaims), the node keeps a
	// smaller reserve, allowance/(nodes*markParts) units. That reserve is raised to cover
	// minRequests requests, but not beyond 1/minParts of the allowance.
	minParts = 200

	// claimAhead is how long before the start of a day or month a node first claims units for it. A
	// node that disappears earlier than that wastes none of the new window's units.
	claimAhead = time.Hour

	// policyWindow is how long a request, a conflict between claims, or a peer's shortage affects
	// this node's claims.
	policyWindow = int64(5 * time.Second)
	// pauseSteps is the maximum backoff after two nodes have claimed the same units. It is counted
	// in calls of Step rather than in time, because with a backoff shorter than one step the same
	// nodes could collide forever.
	pauseSteps = 6
	// peerTimeout is how long a node waits for its peers before it reports them as unresponsive.
	peerTimeout = int64(3 * time.Second)
)

// demandState holds the inputs from which a node decides how many units of one allowance to
// reserve. Timestamps are on the lease clock.
type demandState struct {
	counted, countedAt int64   // total units spent as of the last step, and the time of that step
	recent             float64 // units requested, decaying over Lookahead
	cost               int64   // cost of the last refused request

	busyUntil, yieldUntil, carefulUntil int64
	pauseUntil                          uint64 // step number at which the backoff ends

	short                        bool  // the unclaimed units do not cover this node's need
	emptySince, unconfirmedSince int64 // since when the allowance has been exhausted, and the claim unconfirmed; 0 if not
	shown, shownAt               int64 // the count of spent units last sent to peers, and when
}

// need returns the number of units that requests are expected to use within Lookahead. It normally
// assumes that the demand of the last step is the start of a surge, and extrapolates it. If
// minimizesClaims is set, it does so only if a request was refused.
func (t *table) need(now, spent int64, minimizesClaims bool) int64 {
	denied, cost := t.purse.Denied()
	asked := max(spent-t.counted, 0) + denied
	t.recent = t.recent*max(0, 1-float64(now-t.countedAt)/float64(Lookahead)) + float64(asked)
	t.counted = spent
	t.countedAt = now
	t.cost = max(cost, 1)
	if asked > 0 {
		t.busyUntil = now + policyWindow
	}
	if now >= t.busyUntil {
		return 0
	}
	ahead := 8.0 // extrapolate by this many steps, for demand that has just begun
	if minimizesClaims && denied == 0 {
		ahead = 1
	}
	return max(int64(min(max(t.recent, ahead*float64(asked)), float64(t.budget.MaxUnits))), t.cost)
}

// anticipate copies the demand estimate from the current day or month to t, the table of the next
// one. It does so shortly before the boundary, so that the node has enough units reserved when the
// new window begins.
func (t *table) anticipate(present *table, wall time.Time) {
	if t.Start.Sub(wall) < time.Duration(policyWindow) {
		t.recent, t.busyUntil = present.recent, present.busyUntil
	}
}

// plan decides how many units the node reserves in table t (its claim), and how many it may spend
// before it must save its state again (its mark).
func (b *Tracker) plan(t *table, now int64, wall time.Time) {
	spent := t.spent()
	need := t.need(now, spent, b.minimizesClaims())
	stride := max(t.Amount/markParts/int64(len(b.peers.members)), minRequests*t.budget.Cost, need)
	if t.synced && (t.Start.Sub(wall) < claimAhead || t.withdraw) {
		b.claim(t, max(b.nextClaim(t, now, need, stride), spent), wall)
	}
	if mark := max(min(spent+stride, t.Granted), spent); mark > t.Mark && t.Mark-spent <= stride/2 {
		t.Mark = mark
		b.unsaved = true
	}
	within := t.claimOf(b.self).Units - spent + max(t.free(), 0)
	t.short = need > within
	// The allowance counts as exhausted from when the node needs more than is left, for as long as
	// the rest does not cover one request. It does not while a higher amount is pending (see
	// followAmount), because the node may then still get more units in this window.
	shortOrWasEmpty := t.short || t.emptySince != 0
	exhausted := t.Amount == t.adoptedAmount && within < t.cost && shortOrWasEmpty
	t.emptySince = sinceWhen(t.emptySince, now, exhausted)
	t.unconfirmedSince = sinceWhen(t.unconfirmedSince, now, b.unconfirmed(t))
	t.purse.SetFinal(t.final(now))
	if spent != t.shown && now-t.shownAt >= int64(time.Second) {
		t.shown = spent
		t.shownAt = now
		t.due = true
	}
}

// nextClaim returns the number of units that the node should claim next. If that is less than
// before, it first lowers Granted, so that the node cannot spend the units that it gives up.
func (b *Tracker) nextClaim(t *table, now, need, stride int64) int64 {
	own, free := t.claimOf(b.self).Units, t.free()
	reserve, stopping := b.reserve(t), b.leaving && !b.auto
	switch {
	case !b.peers.members[b.self] || stopping && !b.durable():
		t.lower(0)
	case stopping:
		t.lower(stride) // keep some units for the first requests after a restart
	case t.withdraw:
		t.withdraw = false
	case b.unconfirmed(t) && free < 0:
		// Several nodes claimed the same units concurrently. Each backs off for a different number
		// of steps.
		t.pauseUntil, t.carefulUntil = b.steps+1+(b.digest(t)^b.self)%pauseSteps, now+policyWindow
	case b.unconfirmed(t):
		return own
	case now < t.yieldUntil && t.Granted-t.spent() > 2*need:
		t.lower(need)
	case b.minimizesClaims() && t.Granted-t.spent() > max(2*reserve, 8*need):
		t.lower(max(reserve, 2*need))
	case b.steps >= t.pauseUntil && free > 0:
		return own + b.claimIncrease(t, now, need)
	default:
		return own
	}
	return t.Granted
}

// minimizesClaims reports whether the node reserves (claims) as few units as it can, because a
// crash would probably waste the unspent units.
func (b *Tracker) minimizesClaims() bool { return !b.durable() || b.auto }

// reserve returns the unspent units that a node keeps claimed even without demand.
func (b *Tracker) reserve(t *table) int64 {
	nodes, cost := int64(len(b.peers.members)), t.budget.Cost
	if b.minimizesClaims() {
		return max(t.Amount/markParts/max(nodes, 2), min(minRequests*cost, t.Amount/minParts), cost)
	}
	return max(t.free()/reserveParts/nodes, minRequests*cost)
}

// claimIncrease returns how many of the unclaimed units the node should add to its claim.
func (b *Tracker) claimIncrease(t *table, now, need int64) (more int64) {
	has := t.claimOf(b.self).Units - t.spent()
	free := t.free()
	nodes := int64(len(b.peers.members))
	if reserve := min(b.reserve(t), free/nodes); 2*has < reserve && now >= t.yieldUntil {
		more = reserve - has
	}
	if has < need {
		rivals := min(nodes, 2)
		if now < t.carefulUntil {
			rivals = nodes
		}
		more = max(more, min(2*need-has, max(free/rivals, t.cost)))
	}
	return min(more, free)
}

// unconfirmed reports whether the node is waiting for a majority to agree with its copy of table t,
// or to approve the units that it has reserved in t.
func (m *membership) unconfirmed(t *table) bool {
	return !t.synced || t.claimOf(m.self).Units > max(t.Granted, t.Mark)
}

// final reports whether the node cannot expect to get any more units in this window. A peer keeps
// units for policyWindow after its last request, and then needs time to return them.
func (t *table) final(now int64) bool {
	return t.emptySince != 0 && now-t.emptySince >= policyWindow+peerTimeout
}

func sinceWhen(since, now int64, holds bool) int64 {
	switch {
	case !holds:
		return 0
	case since == 0:
		return now
	}
	return since
}
