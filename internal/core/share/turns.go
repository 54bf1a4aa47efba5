package share

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/pace"
)

// A limit of 1/min, divided over three nodes, would admit nothing for three minutes and then three
// requests at once. So the nodes of such a scarce budget take turns. A node that has received a
// request, and has no tokens for another, draws a ticket. The node with the lowest ticket gets the
// entire rate as its target, until its bucket holds one request. Tickets only shift targets, so a
// wrong ticket cannot cause the limit to be exceeded.
//
// A new budget also starts with tokens for one request, at the first node of the roster. That node
// hands them to the first other node whose turn comes (rule "one-first-request").
//
// The row's extension field has four varints for each budget with a ticket or a handover: the
// budget's index, the ticket, and the roster position and incarnation of the node that gets the
// first request.

const (
	// Nodes take turns in the order of their ticket numbers. turnSteps is the increment between two
	// tickets of a node whose base is the entire limit. Nodes with smaller bases use larger
	// increments, so each node's number of turns is proportional to its weight.
	turnSteps = 16
	ticketMax = 1 << 48
	// TicketsMax limits the number of budgets in which a node can queue for its turn at the same
	// time, because each ticket takes space in the node's gossip row. Further budgets get the
	// tickets in rotation.
	TicketsMax = 16
	// keepAlive is the tiny rate that a node gets while another node has the budget's entire rate,
	// because a bucket with a rate of 0 would lose its tokens. Nodes get no such rate if it would
	// add up to more than 1/keepAliveWithin of the limit.
	keepAlive       = allocator.Rate(1)
	keepAliveWithin = 32
)

// TurnsFull is the reason that a node counts when its gossip row has no space for a budget's ticket.
const TurnsFull = "turns-full"

// Turns draws this node's tickets, and reads those of its peers.
type Turns struct {
	node       *local.Node
	set        *Set
	nextTicket int // the budget at which step begins
}

// turn is this node's state in a budget whose limit is so low that the nodes queue for turns at the
// entire rate.
type turn struct {
	ticket, last        uint64 // the current ticket and the previous one; 0 for none
	requested, admitted int64  // the limiter's counts at the last sample
	wants               bool   // the node has received a request since its bucket last held enough for one
	since               int64  // when this node's turn began; 0 if it is not its turn

	queue queue
	first firstRequest
}

// queue summarizes which live nodes are waiting for a turn at a budget's rate. Each of them holds a
// numbered ticket.
type queue struct {
	length, ahead int // number of tickets in total, and ahead of this node's
	head          incarnation
	ticket        uint64 // the ticket of head
}

type incarnation struct {
	pos int
	inc uint64
}

func (q *queue) add(l incarnation, ticket uint64) {
	q.length++
	if q.length == 1 || goesBefore(ticket, l.pos, q.ticket, q.head.pos) {
		q.head, q.ticket = l, ticket
	}
}

// goesBefore reports whether the node with the first ticket and roster position gets its turn before
// the other node. The lower ticket goes first, and the position breaks a tie.
func goesBefore(ticket uint64, pos int, otherTicket uint64, otherPos int) bool {
	return ticket < otherTicket || ticket == otherTicket && pos < otherPos
}

// firstRequest tracks the initial tokens of a new budget whose nodes take turns. The tokens are
// enough for one request in the entire cluster.
type firstRequest struct {
	had   bool        // this node has received the tokens, and cannot receive them again
	due   bool        // this node has the tokens, but has not yet put them into its bucket
	mine  bool        // the tokens started at this node, and are unspent
	to    incarnation // the node that the tokens were handed to
	until int64       // rows announce the handover until this time
}

// step updates the queues of the budgets whose limit is so low that the nodes take turns to
// use it, and reports whether a change should be gossiped immediately.
func (ts *Turns) step(now int64, leaving bool) (changed bool) {
	tickets, peersRead := 0, false
	for _, b := range ts.set.awake {
		if b.turn.ticket != 0 {
			tickets++
		}
	}
	// Begin at the budget that first went without a ticket last time, so that it gets the next free one.
	start, denied := ts.set.firstAwakeFrom(ts.nextTicket%max(len(ts.set.budgets), 1)), false
	for i := range ts.set.awake {
		b := ts.set.awake[(start+i)%len(ts.set.awake)]
		t := &b.turn
		if !b.Pace().TakesTurns() || ts.node.Pos < 0 {
			*t = turn{}
			continue
		}
		if !peersRead {
			peersRead = true
			ts.readPeerTickets(now)
		}
		before := *t
		t.queue = b.peerQueue
		b.passFirstRequest(now, ts.node.Term)
		b.endTicket(now, !leaving && !ts.node.Ledger.Frozen())
		switch {
		case !t.wants || t.ticket != 0:
		case tickets < TicketsMax: // a ticket that has just ended still counts, so its budget cannot keep the space
			b.drawTicket(ts.node.Base(b.Index))
			if before.ticket == 0 {
				tickets++
			}
		case before.ticket == 0 && !denied:
			ts.nextTicket = b.Index
			denied = true
			ts.node.CountDrop(TurnsFull)
		}
		ts.joinQueue(now, t)
		if t.queue != before.queue {
			b.invalidate()
		}
		changed = changed || t.ticket != before.ticket || t.first.to != before.first.to || t.queue.head != before.queue.head
	}
	return changed
}

// readPeerTickets reads from gossip which live peers are queueing for a turn at a budget's rate,
// and stores that in Budget.peerQueue. It also accepts a new budget's initial tokens if a peer
// hands them to this node.
func (ts *Turns) readPeerTickets(now int64) {
	for _, b := range ts.set.awake {
		b.peerQueue = queue{}
	}
	for pos, m := range ts.node.Epoch.Roster {
		row, part := ts.node.PeerPart(m.ID, ledger.TagTurns)
		if part == nil || pos == ts.node.Pos || row.Epoch != ts.node.Epoch.ID || !ts.node.Ledger.Live(now, m.ID) {
			continue
		}
		for r := (varint.Reader{Rest: part}); len(r.Rest) > 0; {
			index, ticket := r.Uint(uint64(len(ts.set.budgets)-1)), r.Uint(ticketMax)
			to := incarnation{int(r.Uint(uint64(len(ts.node.Epoch.Roster)))), r.Uint(1<<64 - 1)}
			if r.Failed || len(ts.set.budgets) == 0 {
				ts.node.CountDrop("turns-malformed")
				break
			}
			b := ts.set.budgets[index]
			if b.Asleep() { // this node takes no turns in that budget
				continue
			}
			if ticket != 0 {
				b.peerQueue.add(incarnation{pos, row.Inc}, ticket)
				// A node without a ticket would queue behind all peers.
				if own := b.turn.ticket; own == 0 || goesBefore(ticket, pos, own, ts.node.Pos) {
					b.peerQueue.ahead++
				}
			}
			if first := &b.turn.first; to == ts.ownIncarnation() && !first.had && b.turn.admitted == 0 {
				first.had, first.due = true, true
			}
		}
	}
}

func (ts *Turns) ownIncarnation() incarnation {
	return incarnation{ts.node.Pos, ts.node.Ledger.Incarnation()}
}

// passFirstRequest puts a new budget's initial tokens into this node's bucket, or hands them to a
// peer that is waiting for its turn. So that the tokens are spent only once, they leave the bucket
// before a row announces the handover, and only the incarnation named in the row accepts them.
func (b *Budget) passFirstRequest(now int64, term time.Duration) {
	t, cost := &b.turn, b.LargestCost()
	first := &t.first
	requested, _ := b.Decided()
	first.mine = first.mine && (first.due || requested == t.requested)
	switch {
	case first.mine && !t.wants && t.queue.length > 0:
		if first.due || b.Limiter.Transfer(now, 0, -cost) {
			first.to, first.until = t.queue.head, now+term.Nanoseconds()
		}
		first.mine, first.due = false, false
	case first.due:
		first.due = !b.Limiter.Transfer(now, 0, cost)
	}
}

// keepsTokensForTurns reports whether turns alone may move this node's tokens. A grant is usually a
// fraction of a request, which would leave neither node with enough: the initial tokens could not be
// handed over any more, and a pooled turn would take longer.
func (b *Budget) keepsTokensForTurns() bool {
	return b.turn.first.mine || b.Pace().Kind == pace.Pooled
}

// endTicket gives up this node's ticket, which is its position in the queue for a turn at the
// budget's rate, if the turn is over or no longer wanted.
func (b *Budget) endTicket(now int64, may bool) {
	t := &b.turn
	requested, admitted := b.Decided()
	// This node's turn at the entire rate ends when its bucket has the tokens for one request, or
	// after a timeout. The timeout is needed because the bucket never fills while its rate is
	// delegated to proxies.
	done := b.Limiter.Quota(now, 0).Tokens >= b.LargestCost() || t.since != 0 && now-t.since > 2*b.Pace().Turn.Nanoseconds()
	hasDemand := t.wants || requested != t.requested // from earlier, or from a request since the last sample
	t.wants = may && !done && hasDemand
	if t.ticket != 0 && (!t.wants || admitted != t.admitted) {
		t.last = t.ticket
		t.ticket = 0
		t.since = 0
	}
	t.requested, t.admitted = requested, admitted
}

// drawTicket takes a higher ticket than the node whose turn it is, so that its turn is not cut
// short. It exceeds that ticket by at most one step, so that this node waits at most one round.
func (b *Budget) drawTicket(base allocator.Rate) {
	t, step := &b.turn, turnSteps*uint64(b.Doc.Spec.Budget)/uint64(max(base, 1))
	t.ticket = min(max(t.last+step, t.queue.ticket+1), t.queue.ticket+step, ticketMax)
}

// joinQueue adds this node's ticket to those of its peers, and notes when its turn began.
func (ts *Turns) joinQueue(now int64, t *turn) {
	if t.ticket != 0 {
		t.queue.add(ts.ownIncarnation(), t.ticket)
	}
	switch {
	case t.ticket == 0 || t.queue.head.pos != ts.node.Pos:
		t.since = 0
	case t.since == 0:
		t.since = now
	}
}

// poolForTurn gives the entire target rate to the node whose turn it is, if the budget's limit is
// so low that the nodes take turns.
func (b *Budget) poolForTurn() {
	b.InTurn = -1
	if b.Pace().Kind != pace.Pooled {
		return
	}
	// If no node is waiting for a turn, the targets stay almost unchanged: the node with the
	// largest target gives up only the tiny keepAlive rates of the others.
	to := slices.Index(b.Target, slices.Max(b.Target))
	if q := &b.turn.queue; q.length > 0 && b.View.Live[q.head.pos] {
		to = q.head.pos
		b.InTurn = q.head.pos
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

// waitForTurn returns the expected wait until the node can admit its next request, or 0 if that
// follows from its rate.
func (b *Budget) waitForTurn() time.Duration {
	if b.Pace().Kind != pace.Pooled {
		return 0
	}
	return b.Pace().Turn * time.Duration(1+b.turn.queue.ahead)
}

// AppendPart appends to a row's extension field this node's tickets for turns, and its handovers
// of a new budget's initial tokens.
func (ts *Turns) AppendPart(now int64, dst []byte) []byte {
	handovers := 0
	for _, b := range ts.set.awake {
		var to incarnation
		if first := &b.turn.first; first.to != (incarnation{}) && now < first.until && handovers < TicketsMax/4 {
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
