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
func (rq *requester) recordLease(rk *remoteKey, in *wire.TokenResponse) {
	spare := in.Tokens - rk.request.need
	rk.uncounted = in.Monthly
	if in.Monthly {
		spare = in.Tokens - in.Counted
	}
	rk.leaseNumber, rk.reported = in.Number, max(0, spare)
	if spare > 0 && !rk.reporting {
		rq.leasing = append(rq.leasing, rk)
		rk.reporting = true
	}
}

// reportLeases periodically reports the unspent leased tokens to their owners, so that the owners
// can refund them if this node crashes.
func (rq *requester) reportLeases() {
	if rq.now < rq.reportDue {
		return
	}
	rq.reportDue = rq.now + copyEvery
	rq.leasing = slices.DeleteFunc(rq.leasing, func(rk *remoteKey) bool {
		switch {
		case rk.reported == 0:
		case rk.uncounted && rk.source.silent: // its substitute does not know of these tokens
			rq.returnTokens(rk)
		case rk.tokens != rk.reported:
			rq.reportLease(rk)
		}
		rk.reporting = rk.reported > 0
		return !rk.reporting
	})
}

func (rq *requester) reportLease(rk *remoteKey) {
	if rk.uncounted {
		rq.reportSpent(rk, nil, false)
		return
	}
	rk.reported = rk.tokens
	rq.sendLeaseReport(rk.source, &wire.LeaseReport{Number: rk.leaseNumber, ID: rk.id, Tokens: rk.tokens})
}

func (rq *requester) sendLeaseReport(to *peer, held *wire.LeaseReport) {
	held.Code(rq.begin(wire.KindLeaseReport))
	rq.enqueue(to)
}

// returnTokens returns a key's unspent tokens to the node that granted them.
func (rq *requester) returnTokens(rk *remoteKey) { rq.returnTokensTo(rk, rk.source, false) }

// returnTokensTo returns a key's unspent leased tokens to a given node, which may be standing in
// for the key's owner. In that case the node that granted the tokens is told that the lease has
// ended, or it would later refund the same tokens again.
func (rq *requester) returnTokensTo(rk *remoteKey, to *peer, substitute bool) {
	if rk.uncounted && rk.tokens+rk.reported > 0 {
		rq.reportSpent(rk, nil, true)
	}
	if rk.tokens > 0 {
		rk.remaining += rk.tokens
		b := &wire.TokenReturn{ID: rk.countID(), Tokens: rk.tokens, Rule: rk.rule, Tag: rk.tag, All: true, Forwarded: substitute}
		if rk.rule.Conserved() { // a receiver whose acknowledgement is lost has refunded them, and the next would do so again
			to = rq.sendReturnOnce(to, b)
		} else {
			to = rq.sendReturn(to, b)
		}
	}
	if rk.reported > 0 && (rk.tokens == 0 || to != rk.source) {
		rq.sendLeaseReport(rk.source, &wire.LeaseReport{Number: rk.leaseNumber, ID: rk.id})
	}
	rk.tokens = 0
	rk.until = 0
	rk.reported = 0
}

// sendReturn is like sendReturnOnce, but resends the tokens if they are not acknowledged. Strict
// tokens are sent only once, since they must never be refunded twice; those of a monthly limit are
// still tracked, because its invoice must allow for their loss.
func (rq *requester) sendReturn(to *peer, b *wire.TokenReturn) *peer {
	to = rq.sendReturnOnce(to, b)
	needsTracking := !b.Rule.Strict || b.Rule.Monthly()
	sentToPeer := to != nil && to != rq.self
	//mutant:return-again set false
	if b.Tokens > 0 && needsTracking && sentToPeer && len(rq.returning) < maxRemoteKeys {
		rq.returning = append(rq.returning, pendingReturn{to, to.session, to.link.Mark(), *b})
	}
	return to
}

// sendReturnOnce sends unused tokens back to a node, or to the key's owner if that node is gone,
// and returns the recipient. It does not retry at another node.
//
// Callers use it directly to undo a request that was counted twice. In that situation the
// recipient's packets have just been lost or delayed, so the return may have arrived even if it is
// not acknowledged. A retry could then refund twice, which would erase another request's charge.
func (rq *requester) sendReturnOnce(to *peer, b *wire.TokenReturn) *peer {
	isGone := to == nil || !to.live
	anyOwnerCanRefund := b.Tokens > 0 && !b.Rule.Strict // so the return need not wait for a silent node
	if isGone || to.silent && anyOwnerCanRefund {
		var substitute bool
		to, substitute = rq.route(b.ID)
		b.Forwarded = b.Forwarded || substitute && b.Tokens > 0 // the substitute may not have noticed the failure yet
	}
	b.Code(rq.begin(wire.KindTokenReturn))
	rq.enqueue(to)
	return to
}

// awaitRefund delays the next token request of a sum until the owner has acknowledged this node's last
// refund, unless both can share a packet. Packets are processed in any order, and the order matters
// because a sum stops at 0. Concurrent client requests have no order, so they start no such wait.
func (rq *requester) awaitRefund(rk *remoteKey) {
	if !rk.rule.Sum || rk.awaitsRefund || rk.request.to != nil {
		return
	}
	for i := len(rq.returning) - 1; i >= 0; i-- {
		if r := &rq.returning[i]; r.ID == rk.id && r.inTransit() && !r.to.link.Unsent(r.mark) {
			rk.awaitsRefund = true
			rq.awaited = append(rq.awaited, *r)
			return
		}
	}
}

func (r *pendingReturn) inTransit() bool {
	return r.session == r.to.session && r.to.live && !r.to.silent && !r.to.link.Delivered(r.mark)
}

// sendAfterRefunds sends the token requests that no longer await a refund.
func (rq *requester) sendAfterRefunds() {
	rq.awaited = slices.DeleteFunc(rq.awaited, func(r pendingReturn) bool {
		if r.inTransit() {
			return false
		}
		if rk := rq.keys[r.ID]; rk != nil {
			rk.awaitsRefund = false
			if rk.busy() {
				rq.sendRequest(rk)
			}
		}
		return true
	})
}

// watchReturns resends to the next owner the token returns that a silent or dead owner has not
// acknowledged.
func (rq *requester) watchReturns() {
	lost := rq.takeReturns(func(r *pendingReturn) bool {
		to, _ := rq.route(r.ID)
		return to != nil && needsResend(r.to, r.session, to)
	})
	for i := range lost {
		rq.sendReturn(nil, &lost[i])
	}
}

// takeReturns deletes the acknowledged token returns. Of the others, it removes and returns those
// that isLost selects.
func (rq *requester) takeReturns(isLost func(*pendingReturn) bool) (lost []wire.TokenReturn) {
	open := rq.returning[:0]
	for i := range rq.returning {
		switch r := &rq.returning[i]; {
		case r.session == r.to.session && r.to.link.Delivered(r.mark):
		case r.Rule.Strict && isLost(r):
			rq.proposer.noteStrictDoubt(r.ID, &r.Rule, r.Tokens)
		case isLost(r):
			r.All = false // the resent return must not end a new lease that this node has taken since
			lost = append(lost, r.TokenReturn)
		default:
			open = append(open, *r)
		}
	}
	rq.returning = open
	return lost
}

// handleRecall returns a key's leased tokens to the node that recalls them. That may be the key's
// replica, if the replica has detected the owner's failure before this node has.
func (rq *requester) handleRecall(from *peer, id uint64) {
	nodes := rq.placementOf(id)
	if from != nodes[0] && nodes.has(from) {
		lost := rq.takeReturns(func(r *pendingReturn) bool { return r.ID == id && r.to != from })
		for i := range lost {
			lost[i].Forwarded = true
			rq.sendReturn(from, &lost[i])
		}
	}
	rk := rq.keys[id]
	if rk != nil && rk.request.to == from {
		rk.recalled = true
	}
	if rk != nil && rk.uncounted { // the node that recalls must have the spent tokens before it decides
		rq.reportSpent(rk, from, true)
	}
	if rk != nil && rk.tokens > 0 && rk.mayReturnTo(from, nodes) {
		rq.returnTokensTo(rk, from, rk.source != from)
	} else {
		rq.sendReturn(from, &wire.TokenReturn{ID: id, All: true})
	}
}

// mayReturnTo reports whether a node may get the key's unspent tokens. The node that granted them always
// may. Unless the limit is strict, so may the key's owner and its replica, which are given in nodes.
func (rk *remoteKey) mayReturnTo(p *peer, nodes *placement) bool {
	return p == rk.source || nodes.has(p) && !rk.rule.Strict
}

// newView returns the tokens that previous owners leased to this node, since a new owner has no
// record of those leases. It also returns those that are in no count, because another side may now be dividing them.
func (rq *requester) newView() {
	for _, rk := range rq.cached.items[rq.cached.head:] {
		if owner, _ := rq.route(rk.id); rk.tokens > 0 && owner != nil && owner != rk.source {
			rq.returnTokensTo(rk, owner, false)
		} else if rk.tokens > 0 && rk.uncounted && rq.present < len(rq.members) {
			rq.returnTokens(rk)
		}
	}
}
