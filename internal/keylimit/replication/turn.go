package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// IdleTick is the longest time between two calls of Turn.
const IdleTick = 50 * time.Millisecond

const (
	// Timers are looked at this often while something is on its way, and otherwise.
	busyTick = int64(10 * time.Millisecond)
	idleTick = int64(IdleTick)
	// stall is the gap between two ticks from which this node takes the blame for its peers' silence.
	stall = 3 * idleTick
)

// Receive takes in a packet from the node of that name. Call Turn after one or several.
func (c *Core) Receive(now int64, from string, packet []byte) {
	cl, in := c.cluster, c.reader
	cl.now = now
	var h wire.Header
	in.Load(packet)
	h.Code(in)
	p := cl.peerNamed(from)
	if !in.OK() || p == nil || p == cl.self {
		cl.stats.Dropped++
		return
	}
	cl.stats.Received++
	if !c.voter.checkMarker(p, &h) {
		return
	}
	a := p.link.Receive(now, &h)
	if a.Unverified {
		if _, any := in.Next(); any { // a reply has no items, and gets no reply
			cl.emit(p, p.link.Reply(now, &h), nil)
		}
		return
	}
	if a.Restarted {
		cl.handleRestart(p)
	}
	if p.silent {
		cl.stats.Lapses++
		p.silent, cl.changedAt = false, now
	}
	if a.New {
		c.read(p, a.Newest)
	}
}

// read hands each item in the reader to the part that it is for.
func (c *Core) read(from *peer, newest bool) {
	in, now := c.reader, c.cluster.now
	for kind, ok := in.Next(); ok; kind, ok = in.Next() {
		switch kind {
		case wire.KindHello:
			var h wire.Hello
			if h.Code(in); in.OK() && newest && c.cluster.handleHello(from, h) {
				c.advanceState()
			}
		case wire.KindTokenRequest:
			c.request = wire.TokenRequest{}
			if c.request.Code(in); in.OK() && !c.deferRequest(from, &c.request) {
				c.owner.handleRequest(from, &c.request)
			}
		case wire.KindTokenResponse:
			var a wire.TokenResponse
			if a.Code(in); in.OK() && !c.owner.relay(&a) {
				c.requester.handleResponse(from, &a)
			}
		case wire.KindTokenReturn:
			c.tokenReturn = wire.TokenReturn{}
			if c.tokenReturn.Code(in); in.OK() {
				c.owner.handleReturn(from, &c.tokenReturn)
			}
		case wire.KindLeaseReport:
			var h wire.LeaseReport
			if h.Code(in); in.OK() {
				c.readLeaseReport(from, &h)
			}
		case wire.KindRecall:
			var r wire.Recall
			if r.Code(in); in.OK() {
				c.requester.handleRecall(from, r.ID)
			}
		case wire.KindCopy, wire.KindStrictCopy, wire.KindRight:
			c.readCopy(now, kind)
		case wire.KindProposal:
			var p wire.Proposal
			if p.Code(in); in.OK() {
				c.voter.vote(from, &p, &c.vote)
			}
		case wire.KindVote:
			if c.vote.Code(in); in.OK() {
				c.proposer.handleVote(from, &c.vote)
			}
		}
	}
	if !in.OK() {
		c.cluster.stats.Dropped++
	}
}

func (c *Core) readLeaseReport(from *peer, h *wire.LeaseReport) {
	if features, ok := h.Features(); ok {
		from.features = features
	} else {
		c.owner.handleLeaseReport(from, h)
	}
}

// Turn does the work that is due, and sends what waits. It returns the latest time for the next
// call. Call it earlier when Pending says so.
func (c *Core) Turn(now int64) (next int64) {
	cl := c.cluster
	cl.now = now
	if gap := now - c.tickedAt; gap >= busyTick {
		if gap > stall {
			cl.discountStall(gap - idleTick)
		}
		c.tickedAt = now
		c.tick(gap)
	}
	for body := cl.self.link.Pop(); body != nil; body = cl.self.link.Pop() {
		c.reader.Load(body)
		c.read(cl.self, false)
	}
	more := c.replicator.send()
	c.voter.sendTransfers()
	cl.pending = false
	busy := len(c.requester.active) > 0
	for _, p := range cl.peers {
		if p == cl.self {
			continue
		}
		p.link.Send(now, p.emit)
		// A hello follows the copies, so that a new home has them when it learns that it is one.
		cl.sendHello(p, c.helloTo(p))
		busy = busy || p.link.Busy()
	}
	switch {
	case more:
		return now
	case busy:
		return c.tickedAt + busyTick
	}
	return c.tickedAt + idleTick
}

// Pending reports whether items wait for Turn.
func (c *Core) Pending() bool { return c.cluster.pending }

func (c *Core) tick(gap int64) {
	c.cluster.checkPeers()
	c.advanceState()
	c.processDeferred()
	c.requester.tick(gap)
	c.owner.tick()
	c.proposer.tick()
	for range c.cluster.sweepsDue() {
		slot := c.cluster.swept % table.Slots
		c.cluster.swept++
		c.replicator.sweep(slot)
		c.proposer.counts.Sweep(c.cluster.now, slot)
	}
}

// advanceState moves the node's state on as far as it can go, with the view that follows from it.
func (c *Core) advanceState() {
	cl := c.cluster
	c.voter.update()
	for {
		if cl.stale {
			cl.rank()
			c.replicator.newView()
			c.requester.newView()
		}
		state := c.nextState()
		if state == cl.state() {
			break
		}
		cl.setState(state)
	}
	cl.leaving = c.leaving
}

// StopWaiting makes a node that is still collecting its counts serve with those that it has.
func (c *Core) StopWaiting(now int64) {
	if cl := c.cluster; cl.state() == wire.Joining {
		cl.now = now
		cl.setState(wire.Serving)
		c.advanceState()
	}
}

func (c *Core) nextState() wire.State {
	cl := c.cluster
	wanted := cl.self.member && !c.leaving
	switch state := cl.state(); {
	case state == wire.Guest && wanted:
		return wire.Joining
	case state == wire.Joining && !wanted:
		return wire.Guest
	case state == wire.Joining && cl.metAll() && cl.receivedAllHandovers():
		return wire.Serving
	case state == wire.Serving && !wanted:
		return wire.Leaving
	case state == wire.Leaving && wanted:
		return wire.Serving
	case state == wire.Leaving && c.replicator.done():
		return wire.Guest
	default:
		return state
	}
}

func (c *Core) helloTo(p *peer) wire.Hello {
	h := wire.Hello{State: c.cluster.state(), HandedOver: p.hello.State == wire.Joining && c.replicator.handedOver(p)}
	c.voter.describe(p, &h)
	return h
}
