package allowance

import "time"

// Nothing here affects the bound. Larger claims carry a node through a longer partition,
// and strand more when it is lost.

// Lookahead is for how long a node provides at its present demand.
const Lookahead = 2 * time.Second

const (
	// A node keeps 1/reserveParts of an equal part of the unclaimed units, and its mark is
	// 1/markParts of an equal part of the allowance ahead. Both cover minRequests.
	reserveParts = 4
	markParts    = 100
	minRequests  = 16
	// A node that may not return keeps only as much as that mark, and minRequests only
	// as far as they are within 1/minParts of the allowance.
	minParts = 200

	// claimAhead is how long before a window a node claims of it. A node that is lost earlier
	// strands nothing of that window.
	claimAhead = time.Hour

	// policyWindow is how long a request, a conflict or a peer's shortage affects the claims.
	policyWindow = int64(5 * time.Second)
	// pauseSteps bounds the pause after a conflict. It counts steps, because a pause that is
	// shorter than a step would let the same nodes collide for ever.
	pauseSteps = 6
	// peerTimeout is how long peers get to answer before a node reports that they do not.
	peerTimeout = int64(3 * time.Second)
)

// demandState is what a table's policy remembers. Instants are on the lease clock.
type demandState struct {
	counted, countedAt int64   // the units spent at the last step, and when that was
	recent             float64 // units asked for, fading over Lookahead
	cost               int64   // of the last refused request

	busyUntil, yieldUntil, carefulUntil int64
	pauseUntil                          uint64 // a step

	short                        bool  // the unclaimed units do not cover this node's need
	emptySince, unconfirmedSince int64 // 0 unless that is so
	shown, shownAt               int64 // the spent units that peers were last sent, and when
}

// need returns the units that the node expects to be asked for within Lookahead.
// A frugal node takes a single step for the start of a surge only if it refused a request.
func (t *table) need(now, spent int64, minimizesClaims bool) int64 {
	denied, cost := t.purse.Denied()
	asked := max(spent-t.counted, 0) + denied
	t.recent = t.recent*max(0, 1-float64(now-t.countedAt)/float64(Lookahead)) + float64(asked)
	t.counted, t.countedAt, t.cost = spent, now, max(cost, 1)
	if asked > 0 {
		t.busyUntil = now + policyWindow
	}
	if now >= t.busyUntil {
		return 0
	}
	ahead := 8.0 // steps, for demand that has only just begun
	if minimizesClaims && denied == 0 {
		ahead = 1
	}
	return max(int64(min(max(t.recent, ahead*float64(asked)), float64(t.budget.MaxUnits))), t.cost)
}

// anticipate makes a window that is about to begin provide for the demand of the present one.
func (t *table) anticipate(present *table, wall time.Time) {
	if t.Start.Sub(wall) < time.Duration(policyWindow) {
		t.recent, t.busyUntil = present.recent, present.busyUntil
	}
}

// plan moves the node's claim and its mark.
func (b *Tracker) plan(t *table, now int64, wall time.Time) {
	spent := t.spent()
	need := t.need(now, spent, b.minimizesClaims())
	stride := max(t.Amount/markParts/int64(len(b.peers.members)), minRequests*t.budget.Cost, need)
	if t.synced && (t.Start.Sub(wall) < claimAhead || t.withdraw) {
		b.claim(t, max(b.nextClaim(t, now, need, stride), spent), wall)
	}
	if mark := max(min(spent+stride, t.Granted), spent); mark > t.Mark && t.Mark-spent <= stride/2 {
		t.Mark, b.unsaved = mark, true
	}
	within := t.claimOf(b.self).Units - spent + max(t.free(), 0)
	t.short = need > within
	t.emptySince = sinceWhen(t.emptySince, now, t.Amount == t.adoptedAmount && within < t.cost && (t.short || t.emptySince != 0))
	t.unconfirmedSince = sinceWhen(t.unconfirmedSince, now, b.unconfirmed(t))
	t.purse.SetFinal(t.final(now))
	if spent != t.shown && now-t.shownAt >= int64(time.Second) {
		t.shown, t.shownAt, t.due = spent, now, true
	}
}

// nextClaim returns the next claim, after it has lowered Granted to that if need be.
func (b *Tracker) nextClaim(t *table, now, need, stride int64) int64 {
	own, free := t.claimOf(b.self).Units, t.free()
	reserve, stopping := b.reserve(t), b.leaving && !b.auto
	switch {
	case !b.peers.members[b.self] || stopping && !b.durable():
		t.lower(0)
	case stopping:
		t.lower(stride) // for the first requests after a restart
	case t.withdraw:
		t.withdraw = false
	case b.unconfirmed(t) && free < 0:
		// Several nodes claimed the same units. Each pauses for a different time.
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

// minimizesClaims reports whether a crash is likely to strand this node's claim. Older versions
// take seconds to confirm claims, which needs the larger reserve.
func (b *Tracker) minimizesClaims() bool { return (!b.durable() || b.auto) && !b.peers.mixed }

// reserve returns the unspent units that a node keeps without any demand.
func (b *Tracker) reserve(t *table) int64 {
	nodes, cost := int64(len(b.peers.members)), t.budget.Cost
	if b.minimizesClaims() {
		return max(t.Amount/markParts/max(nodes, 2), min(minRequests*cost, t.Amount/minParts), cost)
	}
	return max(t.free()/reserveParts/nodes, minRequests*cost)
}

// claimIncrease returns how many of the free units a node adds to the unspent ones that it has.
func (b *Tracker) claimIncrease(t *table, now, need int64) (more int64) {
	has, free, nodes := t.claimOf(b.self).Units-t.spent(), t.free(), int64(len(b.peers.members))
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

// unconfirmed reports whether the node waits for a majority.
func (m *membership) unconfirmed(t *table) bool {
	return !t.synced || t.claimOf(m.self).Units > max(t.Granted, t.Mark)
}

// final reports whether the node can expect nothing more in this window.
func (t *table) final(now int64) bool {
	return t.emptySince != 0 && now-t.emptySince >= peerTimeout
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
