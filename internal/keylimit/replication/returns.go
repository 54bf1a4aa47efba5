package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// returned is tokens on their way back, until the receiver has acknowledged them.
type returned struct {
	to            *peer
	session, mark uint64
	wire.Back
}

// borrow notes the spare tokens of an answer.
func (a *asker) borrow(h *holder, number uint64, spare int64) {
	if h.loan, h.reported = number, max(0, spare); spare > 0 && !h.reporting {
		h.reporting, a.borrowing = true, append(a.borrowing, h)
	}
}

// report tells the homes what is left of their tokens, so that this node's crash takes none along.
func (a *asker) report() {
	if a.now < a.reportDue {
		return
	}
	a.reportDue = a.now + copyEvery
	a.borrowing = slices.DeleteFunc(a.borrowing, func(h *holder) bool {
		if h.reported > 0 && h.tokens != h.reported {
			h.reported = h.tokens
			a.tell(h.source, &wire.Held{Number: h.loan, ID: h.id, Tokens: h.tokens})
		}
		h.reporting = h.reported > 0
		return !h.reporting
	})
}

func (a *asker) tell(to *peer, held *wire.Held) {
	held.Code(a.begin(wire.KindHeld))
	a.to(to)
}

// giveBack returns a holder's tokens to the node that they came from.
func (a *asker) giveBack(h *holder) { a.giveTo(h, h.source, false) }

// giveTo returns them to a node, which may only stand in for the home. The lender must hear of that,
// or it would write them off as well.
func (a *asker) giveTo(h *holder, to *peer, substitute bool) {
	if h.tokens > 0 {
		h.rest += h.tokens
		to = a.back(to, &wire.Back{ID: h.id, Tokens: h.tokens, Rule: h.rule, Tag: h.tag, All: true, Forwarded: substitute})
	}
	if h.reported > 0 && (h.tokens == 0 || to != h.source) {
		a.tell(h.source, &wire.Held{Number: h.loan, ID: h.id})
	}
	h.tokens, h.until, h.reported = 0, 0, 0
}

// back is backOnce, but sends the tokens again if they are not acknowledged. Strict tokens are sent
// once, since they must never be given back twice.
func (a *asker) back(to *peer, b *wire.Back) *peer {
	to = a.backOnce(to, b)
	//mutant:return-again set false
	if b.Tokens > 0 && !b.Rule.Strict && to != nil && to != a.self && len(a.returning) < holdersMost {
		a.returning = append(a.returning, returned{to, to.session, to.link.Mark(), *b})
	}
	return to
}

// backOnce sends tokens to a node, or to the key's home if that node is gone, and returns which it was.
//
// It undoes an ask that was counted twice. The answers of its receiver have just been lost or late, so
// a missing acknowledgement says little, and a second refund would erase another request.
func (a *asker) backOnce(to *peer, b *wire.Back) *peer {
	anyHome := b.Tokens > 0 && !b.Rule.Strict
	if to == nil || !to.live || to.silent && anyHome {
		var substitute bool
		to, substitute = a.route(b.ID)
		b.Forwarded = b.Forwarded || substitute && anyHome
	}
	b.Code(a.begin(wire.KindBack))
	a.to(to)
	return to
}

// watchReturns sends to the next home what a silent or dead one has not acknowledged.
func (a *asker) watchReturns() {
	lost := a.takeReturns(func(r *returned) bool {
		to, _ := a.route(r.ID)
		return to != nil && (r.session != r.to.session || r.to.silent && to != r.to)
	})
	for i := range lost {
		a.back(nil, &lost[i])
	}
}

// takeReturns forgets the returns that have arrived. Of the others, it takes out those that are lost.
func (a *asker) takeReturns(isLost func(*returned) bool) (lost []wire.Back) {
	open := a.returning[:0]
	for i := range a.returning {
		switch r := &a.returning[i]; {
		case r.session == r.to.session && r.to.link.Delivered(r.mark):
		case isLost(r):
			r.All = false // this node may have borrowed anew
			lost = append(lost, r.Back)
		default:
			open = append(open, *r)
		}
	}
	a.returning = open
	return lost
}

// recalled gives a key's tokens back. The next in its order asks for them when it has found the
// home silent, which this node may not have noticed yet.
func (a *asker) recalled(from *peer, id uint64) {
	order := a.orderOf(id)
	if from != order[0] && order.has(from) {
		lost := a.takeReturns(func(r *returned) bool { return r.ID == id && r.to != from })
		for i := range lost {
			lost[i].Forwarded = true
			a.back(from, &lost[i])
		}
	}
	if h := a.holders[id]; h != nil && h.tokens > 0 && (h.source == from || order.has(from) && !h.rule.Strict) {
		a.giveTo(h, from, h.source != from)
	} else {
		a.back(from, &wire.Back{ID: id, All: true})
	}
}

// newView gives back the tokens of former homes, since a new home would not know whom to recall.
func (a *asker) newView() {
	for _, h := range a.kept.items[a.kept.head:] {
		if home, _ := a.route(h.id); h.tokens > 0 && home != nil && home != h.source {
			a.giveTo(h, home, false)
		}
	}
}
