package replication

import (
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// dispatcher decodes the items of a packet, and passes each to the role that handles it.
type dispatcher struct {
	core     *Core
	reader   *wire.Coder
	deferred []deferredRequest

	// Buffers for the item that is being decoded. As local variables, they would be heap-allocated
	// or too large for the stack.
	request     wire.TokenRequest
	tokenReturn wire.TokenReturn
	command     *wire.Command // nil after a role has kept it
	result      wire.Result
	vote        wire.Vote
	closed      wire.Closed
	support     wire.Support
	reliability wire.Reliability // zero, unless a hello follows in the packet
	session     wire.Session     // likewise
}

// read dispatches each item of the current packet to the role that handles it.
func (d *dispatcher) read(from *peer, sentAt int64) {
	in, now := d.reader, d.core.cluster.now
	for kind, ok := in.Next(); ok; kind, ok = in.Next() {
		switch kind {
		case wire.KindHello:
			d.readHello(from, sentAt)
		case wire.KindReliability:
			d.reliability = wire.Reliability{}
			d.reliability.Code(in)
		case wire.KindSession:
			d.session.Code(in)
		case wire.KindClosure:
			var m wire.Closure
			m.Code(in)
			if in.OK() {
				d.core.requester.handleClosure(from, &m)
			}
		case wire.KindClosed:
			d.closed = wire.Closed{}
			d.closed.Code(in)
			if in.OK() {
				d.core.owner.handleClosed(from, &d.closed)
			}
		case wire.KindSupport:
			d.readSupport(from, sentAt)
		case wire.KindTokenRequest, wire.KindClassRequest:
			d.request.Expect(kind)
			d.request.Code(in)
			if in.OK() && !d.deferTokenRequest(from) {
				d.core.owner.handleRequest(from, &d.request)
			}
		case wire.KindAdjustment:
			var a wire.Adjustment
			a.Code(in)
			if in.OK() {
				d.core.owner.handleAdjustment(from, &a)
			}
		case wire.KindTokenResponse, wire.KindMonthlyResponse, wire.KindOverloadedResponse:
			a := wire.TokenResponse{Monthly: kind == wire.KindMonthlyResponse}
			a.Code(in)
			if in.OK() && !d.core.owner.relay(&a) {
				d.core.requester.handleResponse(from, &a)
				d.core.commander.sendPostponed()
			}
		case wire.KindClassState:
			var s wire.ClassState
			s.Code(in)
			if in.OK() {
				d.core.requester.handleClassState(from, &s)
			}
		case wire.KindRefusals:
			var r wire.Refusals
			r.Code(in)
			if in.OK() {
				d.core.owner.handleRefusals(&r)
			}
		case wire.KindWaitlist:
			var w wire.Waitlist
			w.Code(in)
			if in.OK() {
				d.core.waitlists.handle(from, &w)
			}
		case wire.KindTokenReturn:
			d.tokenReturn = wire.TokenReturn{}
			d.tokenReturn.Code(in)
			if in.OK() {
				d.core.owner.handleReturn(from, &d.tokenReturn)
			}
		case wire.KindLeaseReport:
			d.readLeaseReport(from)
		case wire.KindRecall:
			var r wire.Recall
			r.Code(in)
			if in.OK() {
				d.core.requester.handleRecall(from, r.ID)
			}
		case wire.KindCopy, wire.KindStrictCopy, wire.KindRight, wire.KindSpentCopy:
			d.readCopy(now, kind)
		case wire.KindCommand:
			d.readCommand(from)
		case wire.KindResult:
			d.result.Code(in)
			if in.OK() {
				d.core.commander.handleResult(&d.result)
			}
		case wire.KindProposal:
			var p wire.Proposal
			p.Code(in)
			if in.OK() {
				d.core.voter.vote(from, &p, &d.vote)
			}
		case wire.KindVote:
			d.vote.Code(in)
			if in.OK() {
				d.core.proposer.handleVote(from, &d.vote)
			}
		}
	}
	if !in.OK() {
		d.core.cluster.stats.Dropped++
		d.reliability, d.session = wire.Reliability{}, wire.Session{}
	}
}

func (d *dispatcher) readLeaseReport(from *peer) {
	var h wire.LeaseReport
	h.Code(d.reader)
	if !d.reader.OK() {
		return
	}
	if number, isAnnouncement := h.Protocol(); isAnnouncement {
		from.hasProtocol = number > 0
	} else {
		d.core.owner.handleLeaseReport(from, &h)
	}
}

func (d *dispatcher) readHello(from *peer, sentAt int64) {
	var h wire.Hello
	h.Code(d.reader)
	reliability, session := d.reliability, d.session
	d.reliability, d.session = wire.Reliability{}, wire.Session{}
	// A hello is ignored only if a later hello has arrived. If any later packet had that effect, a busy node
	// could miss a change of owners until the next heartbeat, and compete with the new owner.
	if !d.reader.OK() || from.hasHello && sentAt < from.helloAt {
		return
	}
	changed := d.core.cluster.handleHello(from, h, sentAt)
	changed = changed || session.HandedOver && from.unmerged
	from.stated = session
	if d.core.cluster.handleReliability(from, &reliability) || changed {
		d.core.hasNews = true
	}
}

func (d *dispatcher) readSupport(from *peer, sentAt int64) {
	d.support = wire.Support{}
	d.support.Code(d.reader)
	if d.reader.OK() && (!from.hasHello || sentAt >= from.helloAt) {
		d.core.cluster.handleSupport(from, &d.support)
	}
}

func (d *dispatcher) readCommand(from *peer) {
	if d.command == nil {
		d.command = new(wire.Command)
	}
	d.command.Code(d.reader)
	if !d.reader.OK() {
		return
	}
	request := pendingRequest{from: from, session: from.session, arrived: d.core.cluster.now, command: d.command}
	if kept := d.deferRequest(request) || d.core.commander.handleCommand(request); kept {
		d.command = nil
	}
}

func (d *dispatcher) readCopy(now int64, kind wire.Kind) {
	var shard count.Copy
	d.reader.Copy(&shard)
	switch {
	case !d.reader.OK():
	case kind == wire.KindCopy:
		d.core.owner.noteCopy(now, &shard)
		d.core.counts.Merge(now, shard, false)
	case kind == wire.KindRight:
		d.core.owner.noteCopy(now, &shard)
		d.core.replicator.rights.take(shard)
	case kind == wire.KindSpentCopy:
		d.core.replicator.takeSpent(shard)
	case shard.TTL > 0 && !d.core.proposer.counts.Merge(now, shard, false):
		d.core.voter.recordDroppedCopy(shard.TTL)
	}
}

func (d *dispatcher) readOwnItems() {
	self := d.core.cluster.self
	for body := self.link.Pop(); body != nil; body = self.link.Pop() {
		d.reader.Load(body)
		d.read(self, d.core.cluster.now)
	}
}
