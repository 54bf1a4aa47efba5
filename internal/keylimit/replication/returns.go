package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// pendingReturn is a return of tokens that the receiver has not acknowledged yet.
type pendingReturn struct {
	to            *peer
	session, mark uint64
	wire.TokenReturn
}

// recordLease records the leased tokens in a response, and schedules reports on them.
func (a *requester) recordLease(rk *remoteKey, number uint64, spare int64) {
	if rk.leaseNumber, rk.reported = number, max(0, spare); spare > 0 && !rk.reporting {
		rk.reporting, a.leasing = true, append(a.leasing, rk)
	}
}

// reportLeases periodically reports the unspent leased tokens to their owners, so that the owners
// can refund them if this node crashes.
func (a *requester) reportLeases() {
	if a.now < a.reportDue {
		return
	}
	a.reportDue = a.now + copyEvery
	a.leasing = slices.DeleteFunc(a.leasing, func(rk *remoteKey) bool {
		if rk.reported > 0 && rk.tokens != rk.reported {
			rk.reported = rk.tokens
			a.sendLeaseReport(rk.source, &wire.LeaseReport{Number: rk.leaseNumber, ID: rk.id, Tokens: rk.tokens})
		}
		rk.reporting = rk.reported > 0
		return !rk.reporting
	})
}

func (a *requester) sendLeaseReport(to *peer, held *wire.LeaseReport) {
	held.Code(a.begin(wire.KindLeaseReport))
	a.enqueue(to)
}

// returnTokens returns a key's unspent tokens to the node that granted them.
func (a *requester) returnTokens(rk *remoteKey) { a.returnTokensTo(rk, rk.source, false) }

// returnTokensTo returns a key's unspent leased tokens to a given node, which may be standing in
// for the key's owner. In that case the node that granted the tokens is told that the lease has
// ended, or it would later refund the same tokens again.
func (a *requester) returnTokensTo(rk *remoteKey, to *peer, substitute bool) {
	if rk.tokens > 0 {
		rk.remaining += rk.tokens
		to = a.sendReturn(to, &wire.TokenReturn{ID: rk.id, Tokens: rk.tokens, Rule: rk.rule, Tag: rk.tag, All: true, Forwarded: substitute})
	}
	if rk.reported > 0 && (rk.tokens == 0 || to != rk.source) {
		a.sendLeaseReport(rk.source, &wire.LeaseReport{Number: rk.leaseNumber, ID: rk.id})
	}
	rk.tokens, rk.until, rk.reported = 0, 0, 0
}

// sendReturn is like sendReturnOnce, but resends the tokens if they are not acknowledged. Strict
// tokens are sent only once, since they must never be refunded twice.
func (a *requester) sendReturn(to *peer, b *wire.TokenReturn) *peer {
	to = a.sendReturnOnce(to, b)
	//mutant:return-again set false
	if b.Tokens > 0 && !b.Rule.Strict && to != nil && to != a.self && len(a.returning) < maxRemoteKeys {
		a.returning = append(a.returning, pendingReturn{to, to.session, to.link.Mark(), *b})
	}
	return to
}

// sendReturnOnce sends unused tokens back to a node, or to the key's owner if that node is gone,
// and returns the recipient. It does not retry at another node.
//
// Callers use it directly to undo a request that was counted twice. In that situation the
// recipient's packets have just been lost or delayed, so the return may have arrived even if it is
// not acknowledged. A retry could then refund twice, which would erase another request's charge.
func (a *requester) sendReturnOnce(to *peer, b *wire.TokenReturn) *peer {
	anyOwner := b.Tokens > 0 && !b.Rule.Strict
	if to == nil || !to.live || to.silent && anyOwner {
		var substitute bool
		to, substitute = a.route(b.ID)
		b.Forwarded = b.Forwarded || substitute && anyOwner
	}
	b.Code(a.begin(wire.KindTokenReturn))
	a.enqueue(to)
	return to
}

// watchReturns resends to the next owner the token returns that a silent or dead owner has not
// acknowledged.
func (a *requester) watchReturns() {
	lost := a.takeReturns(func(r *pendingReturn) bool {
		to, _ := a.route(r.ID)
		return to != nil && (r.session != r.to.session || r.to.silent && to != r.to)
	})
	for i := range lost {
		a.sendReturn(nil, &lost[i])
	}
}

// takeReturns deletes the acknowledged token returns. Of the others, it removes and returns those
// that isLost selects.
func (a *requester) takeReturns(isLost func(*pendingReturn) bool) (lost []wire.TokenReturn) {
	open := a.returning[:0]
	for i := range a.returning {
		switch r := &a.returning[i]; {
		case r.session == r.to.session && r.to.link.Delivered(r.mark):
		case isLost(r):
			r.All = false // the resent return must not end a new lease that this node has taken since
			lost = append(lost, r.TokenReturn)
		default:
			open = append(open, *r)
		}
	}
	a.returning = open
	return lost
}

// handleRecall returns a key's leased tokens to the node that recalls them. That may be the key's
// replica, if the replica has detected the owner's failure before this node has.
func (a *requester) handleRecall(from *peer, id uint64) {
	nodes := a.placementOf(id)
	if from != nodes[0] && nodes.has(from) {
		lost := a.takeReturns(func(r *pendingReturn) bool { return r.ID == id && r.to != from })
		for i := range lost {
			lost[i].Forwarded = true
			a.sendReturn(from, &lost[i])
		}
	}
	if rk := a.keys[id]; rk != nil && rk.tokens > 0 && (rk.source == from || nodes.has(from) && !rk.rule.Strict) {
		a.returnTokensTo(rk, from, rk.source != from)
	} else {
		a.sendReturn(from, &wire.TokenReturn{ID: id, All: true})
	}
}

// newView returns the tokens that previous owners leased to this node, since a new owner has no
// record of those leases.
func (a *requester) newView() {
	for _, rk := range a.cached.items[a.cached.head:] {
		if owner, _ := a.route(rk.id); rk.tokens > 0 && owner != nil && owner != rk.source {
			a.returnTokensTo(rk, owner, false)
		}
	}
}
