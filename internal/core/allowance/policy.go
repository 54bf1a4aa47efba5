package allowance

import "time"

// Nothing here affects the bound. Larger claims carry a node through a longer partition,
// and strand more when it is lost.

// Lookahead is for how long a node provides at its present demand.
const Lookahead = 2 * time.Second

const (
	// A node keeps 1/reserveParts of an equal part of the unclaimed units, and its mark is
	// 1/markParts of an equal part of the allowance ahead. Both cover leastRequests.
	reserveParts  = 4
	markParts     = 100
	leastRequests = 16
	// A node that may not return keeps only as much as that mark, and leastRequests only
	// as far as they are within 1/leastParts of the allowance.
	leastParts = 200

	// advance is how long before a window a node claims of it. A node that is lost earlier
	// strands nothing of that window.
	advance = time.Hour

	// memory is how long a request, a conflict or a peer's shortage affects the claims.
	memory = int64(5 * time.Second)
	// pauseSteps bounds the pause after a conflict. It counts steps, because a pause that is
	// shorter than a step would let the same nodes collide for ever.
	pauseSteps = 6
	// patience is how long peers get to answer before a node reports that they do not.
	patience = int64(3 * time.Second)
)

// appetite is what a table's policy remembers. Instants are on the lease clock.
type appetite struct {
	counted, countedAt int64   // the units spent at the last step, and when that was
	recent             float64 // units asked for, fading over Lookahead
	cost               int64   // of the last refused request

	busyUntil, yieldUntil, carefulUntil int64
	pauseUntil                          uint64 // a step

	short                   bool  // the unclaimed units do not cover this node's need
	emptySince, askingSince int64 // 0 unless that is so
	shown, shownAt          int64 // the spent units that peers were last sent, and when
}

// need returns the units that the node expects to be asked for within Lookahead.
// A frugal node takes a single step for the start of a surge only if it refused a request.
func (t *table) need(now, spent int64, frugal bool) int64 {
	denied, cost := t.purse.Denied()
	asked := max(spent-t.counted, 0) + denied
	t.recent = t.recent*max(0, 1-float64(now-t.countedAt)/float64(Lookahead)) + float64(asked)
	t.counted, t.countedAt, t.cost = spent, now, max(cost, 1)
	if asked > 0 {
		t.busyUntil = now + memory
	}
	if now >= t.busyUntil {
		return 0
	}
	ahead := 8.0 // steps, for demand that has only just begun
	if frugal && denied == 0 {
		ahead = 1
	}
	return max(int64(min(max(t.recent, ahead*float64(asked)), float64(t.budget.Most))), t.cost)
}

// anticipate makes a window that is about to begin provide for the demand of the present one.
func (t *table) anticipate(present *table, wall time.Time) {
	if t.Start.Sub(wall) < time.Duration(memory) {
		t.recent, t.busyUntil = present.recent, present.busyUntil
	}
}

// plan moves the node's claim and its mark.
func (b *Book) plan(t *table, now int64, wall time.Time) {
	spent := t.spent()
	need := t.need(now, spent, b.frugal())
	stride := max(t.Amount/markParts/int64(len(b.peers.members)), leastRequests*t.budget.Cost, need)
	if t.synced && (t.Start.Sub(wall) < advance || t.withdraw) {
		b.claim(t, max(b.wanted(t, now, need, stride), spent), wall)
	}
	if mark := max(min(spent+stride, t.Granted), spent); mark > t.Mark && t.Mark-spent <= stride/2 {
		t.Mark, b.unsaved = mark, true
	}
	within := t.claimOf(b.self).Units - spent + max(t.free(), 0)
	t.short = need > within
	t.emptySince = sinceWhen(t.emptySince, now, t.Amount == t.wish && within < t.cost && (t.short || t.emptySince != 0))
	t.askingSince = sinceWhen(t.askingSince, now, b.unconfirmed(t))
	t.purse.SetFinal(t.final(now))
	if spent != t.shown && now-t.shownAt >= int64(time.Second) {
		t.shown, t.shownAt, t.due = spent, now, true
	}
}

// wanted returns the next claim, after it has lowered Granted to that if need be.
func (b *Book) wanted(t *table, now, need, stride int64) int64 {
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
		t.pauseUntil, t.carefulUntil = b.steps+1+(b.digest(t)^b.self)%pauseSteps, now+memory
	case b.unconfirmed(t):
		return own
	case now < t.yieldUntil && t.Granted-t.spent() > 2*need:
		t.lower(need)
	case b.frugal() && t.Granted-t.spent() > max(2*reserve, 8*need):
		t.lower(max(reserve, 2*need))
	case b.steps >= t.pauseUntil && free > 0:
		return own + b.more(t, now, need)
	default:
		return own
	}
	return t.Granted
}

// frugal reports whether a crash is likely to strand this node's claim. Older versions
// take seconds to confirm claims, which needs the larger reserve.
func (b *Book) frugal() bool { return (!b.durable() || b.auto) && !b.peers.mixed }

// reserve returns the unspent units that a node keeps without any demand.
func (b *Book) reserve(t *table) int64 {
	nodes, cost := int64(len(b.peers.members)), t.budget.Cost
	if b.frugal() {
		return max(t.Amount/markParts/max(nodes, 2), min(leastRequests*cost, t.Amount/leastParts), cost)
	}
	return max(t.free()/reserveParts/nodes, leastRequests*cost)
}

// more returns how many of the free units a node adds to the unspent ones that it has.
func (b *Book) more(t *table, now, need int64) (more int64) {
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
	return t.emptySince != 0 && now-t.emptySince >= patience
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
