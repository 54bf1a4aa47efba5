package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// pendingReturn is tokens on their way back, until the receiver has acknowledged them.
type pendingReturn struct {
	to            *peer
	session, mark uint64
	wire.TokenReturn
}

// recordLease notes the spare tokens of an answer.
func (a *requester) recordLease(h *remoteKey, number uint64, spare int64) {
	if h.leaseNumber, h.reported = number, max(0, spare); spare > 0 && !h.reporting {
		h.reporting, a.leasing = true, append(a.leasing, h)
	}
}

// reportLeases tells the homes what is left of their tokens, so that this node's crash takes none along.
func (a *requester) reportLeases() {
	if a.now < a.reportDue {
		return
	}
	a.reportDue = a.now + copyEvery
	a.leasing = slices.DeleteFunc(a.leasing, func(h *remoteKey) bool {
		if h.reported > 0 && h.tokens != h.reported {
			h.reported = h.tokens
			a.sendLeaseReport(h.source, &wire.LeaseReport{Number: h.leaseNumber, ID: h.id, Tokens: h.tokens})
		}
		h.reporting = h.reported > 0
		return !h.reporting
	})
}

func (a *requester) sendLeaseReport(to *peer, held *wire.LeaseReport) {
	held.Code(a.begin(wire.KindLeaseReport))
	a.enqueue(to)
}

// returnTokens returns a holder's tokens to the node that they came from.
func (a *requester) returnTokens(h *remoteKey) { a.returnTokensTo(h, h.source, false) }

// returnTokensTo returns them to a node, which may only stand in for the home. The lender must hear of that,
// or it would write them off as well.
func (a *requester) returnTokensTo(h *remoteKey, to *peer, substitute bool) {
	if h.tokens > 0 {
		h.remaining += h.tokens
		to = a.sendReturn(to, &wire.TokenReturn{ID: h.id, Tokens: h.tokens, Rule: h.rule, Tag: h.tag, All: true, Forwarded: substitute})
	}
	if h.reported > 0 && (h.tokens == 0 || to != h.source) {
		a.sendLeaseReport(h.source, &wire.LeaseReport{Number: h.leaseNumber, ID: h.id})
	}
	h.tokens, h.until, h.reported = 0, 0, 0
}

// sendReturn is sendReturnOnce, but sends the tokens again if they are not acknowledged. Strict tokens are sent
// once, since they must never be given back twice.
func (a *requester) sendReturn(to *peer, b *wire.TokenReturn) *peer {
	to = a.sendReturnOnce(to, b)
	//mutant:return-again set false
	if b.Tokens > 0 && !b.Rule.Strict && to != nil && to != a.self && len(a.returning) < maxRemoteKeys {
		a.returning = append(a.returning, pendingReturn{to, to.session, to.link.Mark(), *b})
	}
	return to
}

// sendReturnOnce sends tokens to a node, or to the key's home if that node is gone, and returns which it was.
//
// It undoes an ask that was counted twice. The answers of its receiver have just been lost or late, so
// a missing acknowledgement says little, and a second refund would erase another request.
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

// watchReturns sends to the next home what a silent or dead one has not acknowledged.
func (a *requester) watchReturns() {
	lost := a.takeReturns(func(r *pendingReturn) bool {
		to, _ := a.route(r.ID)
		return to != nil && (r.session != r.to.session || r.to.silent && to != r.to)
	})
	for i := range lost {
		a.sendReturn(nil, &lost[i])
	}
}

// takeReturns forgets the returns that have arrived. Of the others, it takes out those that are lost.
func (a *requester) takeReturns(isLost func(*pendingReturn) bool) (lost []wire.TokenReturn) {
	open := a.returning[:0]
	for i := range a.returning {
		switch r := &a.returning[i]; {
		case r.session == r.to.session && r.to.link.Delivered(r.mark):
		case isLost(r):
			r.All = false // this node may have borrowed anew
			lost = append(lost, r.TokenReturn)
		default:
			open = append(open, *r)
		}
	}
	a.returning = open
	return lost
}

// handleRecall gives a key's tokens back. The next in its order asks for them when it has found the
// home silent, which this node may not have noticed yet.
func (a *requester) handleRecall(from *peer, id uint64) {
	nodes := a.placementOf(id)
	if from != nodes[0] && nodes.has(from) {
		lost := a.takeReturns(func(r *pendingReturn) bool { return r.ID == id && r.to != from })
		for i := range lost {
			lost[i].Forwarded = true
			a.sendReturn(from, &lost[i])
		}
	}
	if h := a.keys[id]; h != nil && h.tokens > 0 && (h.source == from || nodes.has(from) && !h.rule.Strict) {
		a.returnTokensTo(h, from, h.source != from)
	} else {
		a.sendReturn(from, &wire.TokenReturn{ID: id, All: true})
	}
}

// newView gives back the tokens of former homes, since a new home would not know whom to recall.
func (a *requester) newView() {
	for _, h := range a.cached.items[a.cached.head:] {
		if owner, _ := a.route(h.id); h.tokens > 0 && owner != nil && owner != h.source {
			a.returnTokensTo(h, owner, false)
		}
	}
}
