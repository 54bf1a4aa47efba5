package share

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A limit of 1/min, divided over three nodes, would admit nothing for three minutes and then three
// requests at once. So the nodes of a scarce budget take turns. A node that was asked, and cannot
// pay for another request, draws a ticket. The lowest ticket is the target of the whole rate,
// until its bucket has a request. Tickets only move targets, so wrong ones never cost the bound.
//
// A new budget also starts with one request, at the first node of the roster. That node hands it
// to the first other one whose turn comes (rule "one-first-request").
//
// A row's part is four varints for each budget with a ticket or a handover: its index, the
// ticket, and the roster position and incarnation of the life that gets the first request.

const (
	// turnSteps is how far a ticket lies behind the last one of a node that has the whole base.
	// Lighter nodes step further, so turns follow the weights.
	turnSteps = 16
	ticketMax = 1 << 48
	// ticketsMax bounds the budgets that a node waits in, and so the row's part.
	ticketsMax = 16
	// keepAlive is the rate of a node whose turn it is not. At 0 it would lose its tokens. It is
	// left out where it would add up to more than 1/keepAliveWithin of the limit.
	keepAlive       = allocator.Rate(1)
	keepAliveWithin = 32
)

// turn is one node's state in the queue of a budget.
type turn struct {
	ticket, last        uint64 // 0 for none; last is the one before
	requested, admitted int64  // the limiter's counts at the last sample
	wants               bool   // it was asked since its bucket last had a request
	since               int64  // when its turn began; 0 if it is another's

	queue queue
	first firstRequest
}

// queue is the tickets of the live nodes.
type queue struct {
	length, ahead int // ahead of this node
	head          incarnation
	ticket        uint64 // of head
}

type incarnation struct {
	pos int
	inc uint64
}

func (q *queue) add(l incarnation, ticket uint64) {
	if q.length++; q.length == 1 || ticket < q.ticket || ticket == q.ticket && l.pos < q.head.pos {
		q.head, q.ticket = l, ticket
	}
}

// firstRequest is what this node has to do with the request that a budget starts with.
type firstRequest struct {
	had   bool        // it was here, and cannot come again
	due   bool        // it is here, and not in the bucket yet
	mine  bool        // it began here, and is not spent
	to    incarnation // who it was handed to
	until int64       // rows say so until then
}

// beginsHere reports whether this node has the first request of a budget that it did not know.
// After a restart, the budget is only new to the node.
func (s *Set) beginsHere(rec *epoch.Record) bool {
	//mutant:one-first-request set true
	isNew := s.node.Founds && s.budgets == nil || s.node.Epoch.ID == rec.Epoch.Parent
	return isNew && rec.Epoch.Position(s.node.ID) == 0
}

// takeTurns brings the queues up to date, and reports whether peers should hear of it at once.
func (s *Set) takeTurns(now int64, leaving bool) (changed bool) {
	tickets, peersRead := 0, false
	for _, b := range s.budgets {
		if b.turn.ticket != 0 {
			tickets++
		}
	}
	for _, b := range s.budgets {
		t := &b.turn
		if b.Pace().Turn == 0 || s.node.Pos < 0 {
			*t = turn{}
			continue
		}
		if !peersRead {
			peersRead = true
			s.readPeerTickets(now)
		}
		before := *t
		t.queue = b.peerQueue
		s.passFirstRequest(now, b)
		s.drawTicket(now, b, !leaving && !s.node.Ledger.Frozen() && (t.ticket != 0 || tickets < ticketsMax))
		if t.ticket != 0 && before.ticket == 0 {
			tickets++
		}
		if t.queue != before.queue {
			b.due = true
			s.Mark(b.Index)
		}
		changed = changed || t.ticket != before.ticket || t.first.to != before.first.to || t.queue.head != before.queue.head
	}
	return changed
}

// readPeerTickets reads the live peers' tickets into Budget.heard, and takes a first request.
func (s *Set) readPeerTickets(now int64) {
	for _, b := range s.budgets {
		b.peerQueue = queue{}
	}
	for pos, m := range s.node.Epoch.Roster {
		row, part := s.node.PeerPart(m.ID, ledger.TagTurns)
		if part == nil || pos == s.node.Pos || row.Epoch != s.node.Epoch.ID || !s.node.Ledger.Live(now, m.ID) {
			continue
		}
		for r := (decode.VarintReader{Rest: part}); len(r.Rest) > 0; {
			index, ticket := r.Uint(uint64(len(s.budgets)-1)), r.Uint(ticketMax)
			to := incarnation{int(r.Uint(uint64(len(s.node.Epoch.Roster)))), r.Uint(1<<64 - 1)}
			if r.Failed || len(s.budgets) == 0 {
				s.node.CountDrop("turns-malformed")
				break
			}
			b := s.budgets[index]
			if ticket != 0 {
				b.peerQueue.add(incarnation{pos, row.Inc}, ticket)
				if own := b.turn.ticket; own == 0 || ticket < own || ticket == own && pos < s.node.Pos {
					b.peerQueue.ahead++
				}
			}
			if first := &b.turn.first; to == s.ownIncarnation() && !first.had && b.turn.admitted == 0 {
				first.had, first.due = true, true
			}
		}
	}
}

func (s *Set) ownIncarnation() incarnation {
	return incarnation{s.node.Pos, s.node.Ledger.Incarnation()}
}

// passFirstRequest puts the first request into the bucket, or hands it to a peer that waits. It
// is out of the bucket before a row says so, and only the life that the row names takes it.
func (s *Set) passFirstRequest(now int64, b *Budget) {
	t, cost := &b.turn, b.LargestCost()
	first := &t.first
	requested, _ := b.Decided()
	first.mine = first.mine && (first.due || requested == t.requested)
	switch {
	case first.mine && !t.wants && t.queue.length > 0:
		if first.due || b.Limiter.Transfer(now, 0, -cost) {
			first.to, first.until = t.queue.head, now+s.node.Term.Nanoseconds()
		}
		first.mine, first.due = false, false
	case first.due:
		first.due = !b.Limiter.Transfer(now, 0, cost)
	}
}

// drawTicket keeps, renews or gives up this node's ticket, and adds it to the queue.
func (s *Set) drawTicket(now int64, b *Budget, may bool) {
	t := &b.turn
	requested, admitted := b.Decided()
	// A turn also ends by time: the bucket never fills while proxies have its rate.
	done := b.Limiter.Quota(now, 0).Tokens >= b.LargestCost() || t.since != 0 && now-t.since > 2*b.Pace().Turn.Nanoseconds()
	t.wants = may && !done && (t.wants || requested != t.requested)
	if t.ticket != 0 && (!t.wants || admitted != t.admitted) {
		t.ticket, t.last, t.since = 0, t.ticket, 0
	}
	t.requested, t.admitted = requested, admitted
	if t.wants && t.ticket == 0 {
		step := turnSteps * uint64(b.Doc.Spec.Budget) / uint64(max(s.node.Base(b.Index), 1))
		// Behind the head, so that no turn is cut short, and at most one round behind it.
		t.ticket = min(max(t.last+step, t.queue.ticket+1), t.queue.ticket+step, ticketMax)
	}
	if t.ticket != 0 {
		t.queue.add(s.ownIncarnation(), t.ticket)
	}
	switch {
	case t.ticket == 0 || t.queue.head.pos != s.node.Pos:
		t.since = 0
	case t.since == 0:
		t.since = now
	}
}

// poolForTurn aims the rate of a scarce budget at the node whose turn it is.
func (b *Budget) poolForTurn() {
	if b.InTurn = -1; !b.Pace().Pooled {
		return
	}
	to := slices.Index(b.Target, slices.Max(b.Target)) // without a queue, it only keeps the others alive
	if q := &b.turn.queue; q.length > 0 && b.View.Live[q.head.pos] {
		to, b.InTurn = q.head.pos, q.head.pos
	}
	affordable := b.Doc.Spec.Budget >= keepAliveWithin*keepAlive*allocator.Rate(len(b.Target))
	for i, target := range b.Target {
		var minRate allocator.Rate
		if affordable {
			minRate = min(keepAlive, b.View.Ceilings[i])
		}
		if i != to && (b.InTurn >= 0 || target < minRate) {
			moved := max(target-minRate, -b.Target[to])
			b.Target[i], b.Target[to] = target-moved, b.Target[to]+moved
		}
	}
}

// waitForTurn returns by when the node can expect its next request, or 0 if its rate says that.
func (b *Budget) waitForTurn() time.Duration {
	if !b.Pace().Pooled {
		return 0
	}
	return b.Pace().Turn * time.Duration(1+b.turn.queue.ahead)
}

// AppendTurns appends this node's tickets and handovers to a row's part.
func (s *Set) AppendTurns(now int64, dst []byte) []byte {
	handovers := 0
	for _, b := range s.budgets {
		var to incarnation
		if first := &b.turn.first; first.to != (incarnation{}) && now < first.until && handovers < ticketsMax/4 {
			to = first.to
			handovers++
		}
		if b.turn.ticket != 0 || to != (incarnation{}) {
			for _, x := range [...]uint64{uint64(b.Index), b.turn.ticket, uint64(to.pos), to.inc} {
				dst = binary.AppendUvarint(dst, x)
			}
		}
	}
	return dst
}
