package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file is the holder's part of local reserves; see reserves.go.

// pendingConfirmation is the response to a closure, which waits until the owner has this node's earlier items.
type pendingConfirmation struct {
	to         *peer
	session    uint64
	id, number uint64
}

// usesReserve reports whether this node needs a reserve to admit requests before the owner knows of them.
// Otherwise it admits them optimistically.
func usesReserve(r *count.Rule, owner *peer) bool { return owner.hasProtocol && isClosable(r) }

// spendAhead pays for a request without the far owner of its key, and records a debt.
func (rq *requester) spendAhead(rk *remoteKey, owner *peer, cost int64) bool {
	//mutant:reserve-bounds-debt set false
	if usesReserve(&rk.rule, owner) {
		return rq.spendReserve(rk, owner, cost)
	}
	return len(rk.waiters) == 0 && rq.mayOwe(&rk.rule) && rq.refreshEstimate(rk).spendOptimistically(cost, rq.optimisticDivisor(rk))
}

func (rq *requester) spendReserve(rk *remoteKey, owner *peer, cost int64) bool {
	inUse := rk.fromReserve + rk.request.fromReserve
	if !owner.stated.GrantsReserves || rq.leaving || inUse+max(cost, 1) > reserveOf(rq.self, &rk.rule) || rq.isClosed(rk.id) {
		return false
	}
	rq.refreshEstimate(rk)
	rk.optimistic += cost
	rk.debt += cost
	rk.fromReserve += cost
	return true
}

// refillReserve handles the response to a request that has reported units of the reserve. The owner's closure may be
// in another packet, so the response alone must keep this node from using those units again.
func (rq *requester) refillReserve(rk *remoteKey, in *wire.TokenResponse) {
	//mutant:reserve-bounds-debt/refill set false at 2
	if rk.request.fromReserve > 0 && in.Remaining <= rq.closesAt(&rk.rule) {
		rq.closeKey(rk.id, in.Reset, false)
	}
	rk.request.fromReserve = 0
}

func (rq *requester) handleClosure(from *peer, m *wire.Closure) {
	//mutant:closure-is-kept set #/100 at 2
	rq.closeKey(m.ID, m.For, m.PastHalf)
	if m.Number == 0 {
		return
	}
	c := pendingConfirmation{from, from.session, m.ID, m.Number}
	if rq.hasDebtInTransit(m.ID) {
		rq.confirmations = append(rq.confirmations, c)
	} else {
		rq.confirm(&c)
	}
}

// hasDebtInTransit reports whether a confirmation could overtake the report of a debt, since packets arrive in any order.
func (rq *requester) hasDebtInTransit(id uint64) bool {
	rk := rq.keys[id]
	//mutant:confirm-after-debts set false at 1
	return rk != nil && rk.request.fromReserve > 0 && rk.request.to != nil && !rk.request.to.link.Delivered(rk.request.mark)
}

// sendConfirmations confirms the closures for which the owner has acknowledged this node's debts.
func (rq *requester) sendConfirmations() {
	rq.confirmations = slices.DeleteFunc(rq.confirmations, func(c pendingConfirmation) bool {
		switch {
		case c.session != c.to.session:
		case rq.hasDebtInTransit(c.id):
			return false
		default:
			rq.confirm(&c)
		}
		return true
	})
}

// confirm includes the debt that waits for the next token request. That request would come too late, because the
// owner may hold back its response to the present one until it has this confirmation. A node that has lost the owner
// may send a closure too, but the debt belongs to the side whose reserve has paid for it.
func (rq *requester) confirm(c *pendingConfirmation) {
	m := wire.Closed{ID: c.id, Number: c.number}
	owner, _ := rq.route(c.id)
	//mutant:confirm-after-debts/unsent set false at 2
	if rk := rq.keys[c.id]; rk != nil && rk.fromReserve > 0 && owner == c.to {
		c.to.link.KeepTogether()
		rq.reportDebt(rk)
		m.Debt, m.Rule = rk.debt, rk.rule
		rk.debt, rk.fromReserve = 0, 0
	}
	m.Code(rq.begin(wire.KindClosed))
	rq.enqueue(c.to)
}
