package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// IdleTick is the longest time between two calls of Turn.
const IdleTick = 50 * time.Millisecond

const (
	// Timers are checked every busyTick while messages are in flight, and every idleTick otherwise.
	busyTick = int64(10 * time.Millisecond)
	idleTick = int64(IdleTick)
	// stall is the gap between two ticks above which this node assumes that its own process was
	// paused. It then does not count the gap against its peers' timeouts.
	stall = 3 * idleTick
)

// Receive processes a packet from the named node. Call Turn after one or several packets. If needsTurn
// is false, the packet was a heartbeat that changed nothing, and the next regular Turn is early enough.
func (c *Core) Receive(now int64, from string, packet []byte) (needsTurn bool) {
	cl, in := c.cluster, c.dispatcher.reader
	cl.now = now
	var h wire.Header
	in.Load(packet)
	h.Code(in)
	p := cl.peerNamed(from)
	if !in.OK() || p == nil || p == cl.self || cl.ended {
		cl.stats.Dropped++
		return true
	}
	cl.stats.Received++
	if !c.voter.checkMarker(p, &h) {
		return true
	}
	hasFallback := in.BeginsWith(wire.KindExpiring)
	if hasFallback && p.link.Expired(now, &h) { // the sender may have applied the fallback instead
		return true
	}
	if c.commander.resumedWithin(maxWait) && p.link.Stale(now, &h) { // it waited out a pause, and its items were repeated elsewhere
		return true
	}
	wasAtRest, incarnation := p.live && !p.silent && !p.link.Busy(), p.link.PeerIncarnation()
	a := p.link.Receive(now, &h)
	if a.Unverified {
		if _, any := in.Next(); any { // a handshake reply has no items, and must not be replied to
			cl.emit(p, p.link.Reply(now, &h), nil)
		}
		return true
	}
	if h.Seq != 0 || a.Restarted && p.hasHello {
		c.applyNews()
	}
	if a.Restarted {
		cl.handleRestart(p, incarnation)
	}
	cl.noteConfirmations(p, &h)
	peerStops := p.member && p.hello.State == wire.Guest
	if a.Settled && (c.leaving || peerStops) { // a node that stops waits for the confirmation
		p.helloDue = now
	}
	if p.silent {
		cl.stats.Lapses++
		p.silent = false
		p.lapsedAt, cl.changedAt = now, now
	}
	// A sender that gives up on an acknowledgement applies the fallback. If this node paused or crashed
	// first, an adjustment would count twice, and a grant that has been used would be refunded.
	if hasFallback {
		p.link.AckSoon()
	}
	if a.New && hasFallback {
		cl.noteProcessed(p, &h)
	}
	if a.New {
		c.dispatcher.read(p, h.Stamp)
	}
	c.requester.sendAfterRefunds()
	c.requester.sendConfirmations()
	isHeartbeat := wasAtRest && h.Seq == 0 && !a.Restarted
	return !isHeartbeat || c.hasNews || cl.pending
}

// Turn runs the timers, and sends the queued items. It returns the deadline for the next call. Call
// it earlier if Pending reports true.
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
	c.applyNews()
	c.owner.resumeCommands(c.commander.handleCommand)
	c.dispatcher.readOwnItems()
	c.waitlists.sendChanged()
	more := c.replicator.send() || len(c.owner.resumed) > 0
	more = c.lister.send() || more
	c.voter.sendTransfers(c.proposer.repeatsProposal)
	cl.pending = false
	busy := len(c.requester.active)+len(c.commander.calls)+len(c.proposer.open) > 0
	for _, p := range cl.peers {
		if p == cl.self {
			continue
		}
		p.link.Send(now, p.emit)
		// Send the hello after the copied counts. The hello may make the peer their owner, and the
		// peer should have them by then.
		cl.sendHello(p, c.helloTo(p))
		busy = busy || p.live && p.link.Busy()
	}
	switch {
	case more:
		return now
	case busy:
		return c.tickedAt + busyTick
	}
	return c.tickedAt + idleTick
}

// Pending reports whether queued items are waiting for Turn to send them.
func (c *Core) Pending() bool { return c.cluster.pending }

func (c *Core) tick(gap int64) {
	c.cluster.checkPeers()
	c.advanceState()
	c.cluster.settle()
	c.dispatcher.processDeferred()
	c.cluster.redirectAdjustments()
	c.requester.tick(gap)
	c.commander.tick()
	c.owner.tick()
	c.waitlists.tick()
	c.cluster.classStates.sweep(c.cluster.now)
	c.proposer.tick()
	c.archive.storeTotalsIfDue()
	c.archive.storeDoubts()
	for range c.cluster.sweepsDue() {
		slot := c.cluster.swept % table.Slots
		c.cluster.swept++
		c.archive.collect(c.cluster.now, slot)
		c.replicator.sweep(slot)
		c.proposer.counts.Sweep(c.cluster.now, slot)
		c.cluster.closures.keys.Sweep(c.cluster.now, slot)
		if slot == 0 {
			c.lister.relist()
		}
	}
}

func (c *Core) applyNews() {
	if c.hasNews {
		c.advanceState()
	}
}

// advanceState makes all lifecycle transitions that are possible now (see wire.State), and
// recomputes the assignment of slots to nodes after each transition.
func (c *Core) advanceState() {
	cl := c.cluster
	c.hasNews = false
	c.voter.update()
	for {
		cl.updateDemotions()
		if cl.stale {
			cl.rank()
			cl.dropCachedParts()
			cl.noteLostSlots()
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
	cl.updateSupport()
}

// StopWaiting makes a joining node start to serve with the counts that it has received so far.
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
	case wanted && (cl.isDemoted() || cl.stepsDown()):
		return wire.Demoted
	case (state == wire.Guest || state == wire.Demoted) && wanted:
		return wire.Joining
	case (state == wire.Joining || state == wire.Demoted) && !wanted:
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
	if c.cluster.hidesStop() {
		h.State = wire.Demoted // owns no slots either, but its peers do not use its part when it is gone
	}
	c.voter.describe(p, &h)
	return h
}
