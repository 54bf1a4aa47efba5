package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxLeases bounds the keys of which other nodes hold spare tokens. Further keys get what waits.
const maxLeases = 1 << 17

// lease says which nodes may hold unused tokens of a key.
type lease struct {
	id             uint64
	rule           count.Rule
	lessees        []lessee
	absent         []lessee // written off, but they may only have been paused
	until          int64
	inherited      bool             // all nodes were asked for the tokens of a former home
	waiting        []pendingRequest // asks that wait for a recall
	recallDeadline int64            // when they stop waiting
}

// lessee is a node with spare tokens.
type lessee struct {
	*peer
	restartsAtGrant int
	number          uint64 // of its ask
	tag             uint32
	tokens          int64 // unspent, by its last report
}

func (d *lessee) restarted() bool { return d.restartsAtGrant != d.restarts }

func (d *lessee) gone() bool { return !d.live || d.silent || d.restarted() }

func indexOf(lessees []lessee, p *peer) int {
	return slices.IndexFunc(lessees, func(d lessee) bool { return d.peer == p })
}

// leasedOut reports whether a node other than but may hold tokens of a key.
func (h *owner) leasedOut(id uint64, r *count.Rule, but *peer) bool {
	l := h.leases[id]
	lent := l != nil && slices.ContainsFunc(l.lessees, func(d lessee) bool { return d.peer != but }) ||
		h.mayHaveInheritedLeases(l, id) && slices.ContainsFunc(h.peers, func(p *peer) bool { return p != but && h.mayHold(p, id, r) })
	//mutant:recall-first set false
	return lent
}

// mayHaveInheritedLeases reports whether a former home may have lent tokens that this one has not recalled.
func (h *owner) mayHaveInheritedLeases(l *lease, id uint64) bool {
	//mutant:recall-first/inherited set false
	return h.inherits(id) && (l != nil && !l.inherited || l == nil && len(h.leases) < maxLeases)
}

// mayHold reports whether a node could have tokens of a former home, and would answer a recall.
func (h *owner) mayHold(p *peer, id uint64, r *count.Rule) bool {
	return p.live && !p.silent && (p == h.self || p != h.placementOf(id)[0]) && leasable(r, h.far(p))
}

// spare returns how many tokens an asker gets beyond its need. They shrink to none as the key nears
// its limit. A node that alone borrows a key can have more of it.
func (h *owner) spare(a *pendingRequest, rest int64) int64 {
	l, parts := h.leases[a.ID], int64(2)
	if l != nil && len(l.lessees) > 0 || !h.far(a.from) {
		parts *= int64(max(1, h.serving))
	}
	if a.from == h.self || l == nil && len(h.leases) >= maxLeases {
		return 0
	}
	return min(a.Spare, rest/parts)
}

// leaseFor returns the loan of an ask's key, which then lasts for as long as tokens may be kept.
func (h *owner) leaseFor(a *pendingRequest) *lease {
	l := h.leases[a.ID]
	if l == nil {
		l = &lease{id: a.ID}
		h.leases[a.ID] = l
		h.leaseQueue.push(l)
	}
	l.rule, l.until = a.Rule, max(l.until, h.now+leaseDuration(&a.Rule, h.far(a.from))+2*keySweepInterval)
	return l
}

func (h *owner) recordLease(a *pendingRequest, tokens int64, tag uint32) {
	l := h.leaseFor(a)
	l.lessees = append(l.lessees, lessee{a.from, a.from.restarts, a.Number, tag, tokens})
}

func (h *owner) handleLeaseReport(from *peer, in *wire.LeaseReport) {
	l := h.leases[in.ID]
	if l == nil {
		return
	}
	meant := func(d lessee) bool { return d.peer == from && d.number == in.Number && !d.restarted() }
	switch i := slices.IndexFunc(l.lessees, meant); {
	case in.Tokens == 0 && (i >= 0 || slices.ContainsFunc(l.absent, meant)):
		h.release(l, from)
		h.resume(l)
	case i >= 0:
		//mutant:report-unspent drop
		l.lessees[i].tokens = in.Tokens
	}
}

// release notes that a node has spent its tokens or given them back. Those that were written off
// meanwhile count again.
func (h *owner) release(l *lease, p *peer) {
	if i := indexOf(l.lessees, p); i >= 0 {
		if l.lessees[i].restarted() {
			h.writeOff(l, l.lessees[i])
		}
		l.lessees = slices.Delete(l.lessees, i, i+1)
	}
	if i := indexOf(l.absent, p); i >= 0 {
		var k count.Key
		h.open(&k, l.id, &l.rule)
		_, counts := k.Copy(l.absent[i].tag)
		//mutant:write-off/undo set false
		if counts && !l.absent[i].restarted() {
			h.charge(&k, l.absent[i].tokens, false, 0)
		}
		l.absent = slices.Delete(l.absent, i, i+1)
	}
}

// writeOff gives a key the tokens that a node last reported as unspent.
func (h *owner) writeOff(l *lease, d lessee) {
	//mutant:write-off set true
	if d.tokens == 0 {
		return
	}
	h.correct(&Request{ID: l.id, Rule: l.rule, Cost: -d.tokens}, d.tag, false)
	if !d.restarted() {
		l.absent = append(l.absent, d)
	}
}

// writeOffLessees writes off the holders that are gone, or all of them.
func (h *owner) writeOffLessees(l *lease, all bool) {
	l.lessees = slices.DeleteFunc(l.lessees, func(d lessee) bool {
		if !all && !d.gone() {
			return false
		}
		h.writeOff(l, d)
		return true
	})
}

// recall parks an ask until the holders have given back what they have not used. Otherwise a key
// below its limit could be refused.
func (h *owner) recall(request pendingRequest) {
	l := h.leaseFor(&request)
	if l.waiting = append(l.waiting, request); len(l.waiting) == 1 {
		h.writeOffLessees(l, false)
		if h.mayHaveInheritedLeases(l, l.id) {
			h.assumeAllAreLessees(l)
		}
		l.recallDeadline = h.now
		for _, d := range l.lessees {
			l.recallDeadline = max(l.recallDeadline, h.now+2*d.link.RTT()+silenceTimeout)
			(&wire.Recall{ID: l.id}).Code(h.begin(wire.KindRecall))
			h.enqueue(d.peer)
		}
		h.recalling = append(h.recalling, l)
		h.stats.Recalls++
	}
	h.resume(l)
}

// assumeAllAreLessees takes every node for a holder, since the former home's list is not known here.
func (h *owner) assumeAllAreLessees(l *lease) {
	l.inherited = true
	for _, p := range h.peers {
		if h.mayHold(p, l.id, &l.rule) && indexOf(l.lessees, p) < 0 {
			l.lessees = append(l.lessees, lessee{peer: p, restartsAtGrant: p.restarts})
		}
	}
}

// resume answers the parked asks once no holder is left.
func (h *owner) resume(l *lease) {
	if len(l.lessees) > 0 {
		return
	}
	requests := l.waiting
	l.waiting = nil
	for i := range requests {
		var k count.Key
		requests[i].Spare = 0
		h.open(&k, l.id, &requests[i].Rule)
		h.grant(&k, &requests[i])
	}
}

func (h *owner) checkLeases() {
	h.recalling = slices.DeleteFunc(h.recalling, func(l *lease) bool {
		if len(l.waiting) > 0 && h.now >= l.recallDeadline {
			h.writeOffLessees(l, true)
			h.resume(l)
		}
		return len(l.waiting) == 0
	})
	for range (h.leaseQueue.len() + 63) / 64 {
		l := h.leaseQueue.pop()
		over := h.now >= l.until && len(l.waiting) == 0
		if over {
			// A node that still runs may take this one for far, and keep tokens longer. Or its reports were lost.
			h.writeOffLessees(l, false)
		}
		if !over || len(l.lessees)+len(l.absent) > 0 && h.now-l.until < min(int64(l.rule.Period), evictPeerAfter) {
			h.leaseQueue.push(l)
		} else {
			delete(h.leases, l.id)
		}
	}
}
