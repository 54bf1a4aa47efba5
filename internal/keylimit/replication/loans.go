package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// loansMost bounds the keys of which other nodes hold spare tokens. Further keys get what waits.
const loansMost = 1 << 17

// loan says which nodes may hold unused tokens of a key.
type loan struct {
	id        uint64
	rule      count.Rule
	holders   []debtor
	absent    []debtor // written off, but they may only have been paused
	until     int64
	inherited bool     // all nodes were asked for the tokens of a former home
	parked    []parked // asks that wait for a recall
	givenUp   int64    // when they stop waiting
}

// debtor is a node with spare tokens.
type debtor struct {
	*peer
	life   int
	number uint64 // of its ask
	tag    uint32
	tokens int64 // unspent, by its last report
}

func (d *debtor) reborn() bool { return d.life != d.lives }

func (d *debtor) gone() bool { return !d.live || d.silent || d.reborn() }

func indexOf(debtors []debtor, p *peer) int {
	return slices.IndexFunc(debtors, func(d debtor) bool { return d.peer == p })
}

// lentOut reports whether a node other than but may hold tokens of a key.
func (h *home) lentOut(id uint64, r *count.Rule, but *peer) bool {
	l := h.loans[id]
	lent := l != nil && slices.ContainsFunc(l.holders, func(d debtor) bool { return d.peer != but }) ||
		h.unasked(l, id) && slices.ContainsFunc(h.peers, func(p *peer) bool { return p != but && h.mayHold(p, id, r) })
	//mutant:recall-first set false
	return lent
}

// unasked reports whether a former home may have lent tokens that this one has not recalled.
func (h *home) unasked(l *loan, id uint64) bool {
	//mutant:recall-first/inherited set false
	return h.inherits(id) && (l != nil && !l.inherited || l == nil && len(h.loans) < loansMost)
}

// mayHold reports whether a node could have tokens of a former home, and would answer a recall.
func (h *home) mayHold(p *peer, id uint64, r *count.Rule) bool {
	return p.live && !p.silent && (p == h.self || p != h.orderOf(id)[0]) && lendable(r, h.far(p))
}

// spare returns how many tokens an asker gets beyond its need. They shrink to none as the key nears
// its limit. A node that alone borrows a key can have more of it.
func (h *home) spare(a *parked, rest int64) int64 {
	l, parts := h.loans[a.ID], int64(2)
	if l != nil && len(l.holders) > 0 || !h.far(a.from) {
		parts *= int64(max(1, h.serving))
	}
	if a.from == h.self || l == nil && len(h.loans) >= loansMost {
		return 0
	}
	return min(a.Want, rest/parts)
}

// loanFor returns the loan of an ask's key, which then lasts for as long as tokens may be kept.
func (h *home) loanFor(a *parked) *loan {
	l := h.loans[a.ID]
	if l == nil {
		l = &loan{id: a.ID}
		h.loans[a.ID] = l
		h.lent.push(l)
	}
	l.rule, l.until = a.Rule, max(l.until, h.now+keepOf(&a.Rule, h.far(a.from))+2*sweepHolders)
	return l
}

func (h *home) lend(a *parked, tokens int64, tag uint32) {
	l := h.loanFor(a)
	l.holders = append(l.holders, debtor{a.from, a.from.lives, a.Number, tag, tokens})
}

func (h *home) held(from *peer, in *wire.Held) {
	l := h.loans[in.ID]
	if l == nil {
		return
	}
	meant := func(d debtor) bool { return d.peer == from && d.number == in.Number && !d.reborn() }
	switch i := slices.IndexFunc(l.holders, meant); {
	case in.Tokens == 0 && (i >= 0 || slices.ContainsFunc(l.absent, meant)):
		h.release(l, from)
		h.resume(l)
	case i >= 0:
		//mutant:report-unspent drop
		l.holders[i].tokens = in.Tokens
	}
}

// release notes that a node has spent its tokens or given them back. Those that were written off
// meanwhile count again.
func (h *home) release(l *loan, p *peer) {
	if i := indexOf(l.holders, p); i >= 0 {
		if l.holders[i].reborn() {
			h.writeOff(l, l.holders[i])
		}
		l.holders = slices.Delete(l.holders, i, i+1)
	}
	if i := indexOf(l.absent, p); i >= 0 {
		var k count.Key
		h.open(&k, l.id, &l.rule)
		_, counts := k.Copy(l.absent[i].tag)
		//mutant:write-off/undo set false
		if counts && !l.absent[i].reborn() {
			h.book(&k, l.absent[i].tokens, false, 0)
		}
		l.absent = slices.Delete(l.absent, i, i+1)
	}
}

// writeOff gives a key the tokens that a node last reported as unspent.
func (h *home) writeOff(l *loan, d debtor) {
	//mutant:write-off set true
	if d.tokens == 0 {
		return
	}
	h.correct(&Request{ID: l.id, Rule: l.rule, Cost: -d.tokens}, d.tag, false)
	if !d.reborn() {
		l.absent = append(l.absent, d)
	}
}

// giveUp writes off the holders that are gone, or all of them.
func (h *home) giveUp(l *loan, all bool) {
	l.holders = slices.DeleteFunc(l.holders, func(d debtor) bool {
		if !all && !d.gone() {
			return false
		}
		h.writeOff(l, d)
		return true
	})
}

// recall parks an ask until the holders have given back what they have not used. Otherwise a key
// below its limit could be refused.
func (h *home) recall(ask parked) {
	l := h.loanFor(&ask)
	if l.parked = append(l.parked, ask); len(l.parked) == 1 {
		h.giveUp(l, false)
		if h.unasked(l, l.id) {
			h.suspectAll(l)
		}
		l.givenUp = h.now
		for _, d := range l.holders {
			l.givenUp = max(l.givenUp, h.now+2*d.link.RTT()+patience)
			(&wire.Recall{ID: l.id}).Code(h.begin(wire.KindRecall))
			h.to(d.peer)
		}
		h.recalling = append(h.recalling, l)
		h.stats.Recalls++
	}
	h.resume(l)
}

// suspectAll takes every node for a holder, since the former home's list is not known here.
func (h *home) suspectAll(l *loan) {
	l.inherited = true
	for _, p := range h.peers {
		if h.mayHold(p, l.id, &l.rule) && indexOf(l.holders, p) < 0 {
			l.holders = append(l.holders, debtor{peer: p, life: p.lives})
		}
	}
}

// resume answers the parked asks once no holder is left.
func (h *home) resume(l *loan) {
	if len(l.holders) > 0 {
		return
	}
	asks := l.parked
	l.parked = nil
	for i := range asks {
		var k count.Key
		asks[i].Want = 0
		h.open(&k, l.id, &asks[i].Rule)
		h.grant(&k, &asks[i])
	}
}

func (h *home) watchLoans() {
	h.recalling = slices.DeleteFunc(h.recalling, func(l *loan) bool {
		if len(l.parked) > 0 && h.now >= l.givenUp {
			h.giveUp(l, true)
			h.resume(l)
		}
		return len(l.parked) == 0
	})
	for range (h.lent.len() + 63) / 64 {
		l := h.lent.pop()
		over := h.now >= l.until && len(l.parked) == 0
		if over {
			// A node that still runs may take this one for far, and keep tokens longer. Or its reports were lost.
			h.giveUp(l, false)
		}
		if !over || len(l.holders)+len(l.absent) > 0 && h.now-l.until < min(int64(l.rule.Period), forgetAfter) {
			h.lent.push(l)
		} else {
			delete(h.loans, l.id)
		}
	}
}
