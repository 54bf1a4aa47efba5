package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// cluster combines what all roles of a Core share, and keeps it up to date from the peers' hellos. Each part
// uses only those above it.
type cluster struct {
	*network
	*view
	*support
	*demotion
	*classStates
	*adjuster
	*doubts
	*closures
	*sides
	sessions uint64
}

func newCluster(cfg Config, now int64) *cluster {
	c := &cluster{network: newNetwork(cfg, now)}
	c.view = newView(c.network)
	c.support = &support{stops: stops{view: c.view}, bySlot: make([][2]cachedSide, len(c.slots))}
	c.closures = newClosures(c.network)
	c.sides = newSides(c.support, c.closures)
	c.demotion = &demotion{support: c.support}
	c.classStates = &classStates{view: c.view, byID: map[uint64]*classState{}}
	c.adjuster = &adjuster{view: c.view, fallbacks: wire.NewWriter()}
	c.doubts = &doubts{network: c.network}
	return c
}

func (c *cluster) setMembers(names []string) (changed bool) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if c.roster != 0 && slices.Equal(names, c.members) {
		return false
	}
	for _, p := range c.peers {
		p.member = false
		p.reliability.Late = wire.Set{} // it refers to the previous roster
	}
	c.roll = c.roll[:0]
	for _, name := range names {
		if p := c.peerNamed(name); p != nil {
			p.member = true
			c.roll = append(c.roll, p)
		}
	}
	if c.roster != 0 {
		c.rosterChangedAt = c.now
	}
	c.members = names
	c.roster = hashOf(names...)
	c.assignParts()
	c.stale = true
	return true
}

// sendHello sends a hello (a heartbeat with this node's state) to a peer, if one is due or the
// state has changed.
func (c *cluster) sendHello(p *peer, h wire.Hello) {
	if c.hasGivenUpOn(p) {
		return
	}
	unchanged := h == p.sentHello && p.own == p.sentOwn && p.hasLatest
	hasNews := p.live && !unchanged // a live peer is sent a change at once
	if !hasNews && c.now < p.helloDue && !c.polls(p) {
		return
	}
	p.sentHello, p.sentOwn = h, p.own
	c.scheduleHello(p, hasNews || p.demote)
	p.hasLatest = p.live // any other peer may drop the packet, and is sent the Support again as soon as it is live
	announcement := wire.Announcement()
	announcement.Code(c.begin(wire.KindLeaseReport))
	c.stated.Code(c.begin(wire.KindSupport))
	c.writeReliability(p)
	if p.hasProtocol && p.own != (wire.Session{}) {
		p.own.Code(c.begin(wire.KindSession))
	}
	h.Code(c.begin(wire.KindHello))
	c.emit(p, p.link.Header(c.now, 0), c.items.Take())
}

// handleHello records a peer's hello, and reports whether its content or the peer's liveness
// changed.
func (c *cluster) handleHello(p *peer, h wire.Hello, sentAt int64) bool {
	c.checkLate(p)
	p.helloAt, p.helloArrivedAt = sentAt, c.now
	c.repeatIfMissed(p)
	changed, known := !p.hasHello || h != p.hello, p.hasHello
	c.stale = c.stale || h.State != p.hello.State
	if !known || h.Roster != p.hello.Roster {
		p.rosterAt = c.now
	}
	p.hello = h
	p.hasHello = true
	p.liveAt = c.now
	if !p.live && p.link.Live(c.now, c.heartbeat()*deadHeartbeats) {
		if known { // the peer was considered dead, but has not restarted
			c.stats.Lapses++
			p.lapsedAt, p.returnedAt = c.now, c.now
		}
		c.setLive(p, true)
		return true
	}
	return changed
}

// handleRestart takes the incarnation that has ended.
func (c *cluster) handleRestart(p *peer, ended uint64) {
	c.noteRestart(p)
	c.setLive(p, false)
	c.giveUpFallbacks(p, ended)
	c.doubtUnconfirmed(p, never)
	p.restarts++
	c.keepStopUntilMet(p)
	if p.hasHello {
		c.dropHolder(p)
	}
	p.supporter = supporter{part: p.part, standing: p.standing, unmerged: p.unmerged, unlistedAt: p.unlistedAt}
	p.hasProtocol = false
	p.reliability, p.demote = wire.Reliability{}, false
	p.hello = wire.Hello{}
	p.hasHello = false
	p.helloDue = 0
	p.liveAt = c.now
}

func (c *cluster) setLive(p *peer, live bool) {
	c.sessions++
	c.stale = c.stale || p.live != live
	p.live = live
	p.silent = false
	p.session = c.sessions
	p.handover, p.transfer, p.exchange = handover{}, transfer{}, exchange{}
	p.liveSince = c.now
	if live {
		p.link.Resume(c.now)
	} else {
		p.link.Abandon()
	}
}

// checkPeers marks unresponsive peers as silent or dead, and deletes non-members that have been
// dead for long.
func (c *cluster) checkPeers() {
	c.peers = slices.DeleteFunc(c.peers, func(p *peer) bool {
		c.doubtUnconfirmed(p, c.now)
		switch {
		case p == c.self:
		case !p.live:
			evict := !p.member && c.now-p.liveAt > evictPeerAfter
			// Adjustments stay on the link to a dead peer, which may only be paused. They are routed anew if
			// this node cannot wait any longer, or if the peer had no slots left, as after a clean stop.
			// Their packets must have expired first, or a peer that resumes would apply them too.
			hadNoSlots := p.hasHello && p.hello.State == wire.Guest // without a hello, State is Guest by default
			stopsWaiting := evict || c.leaving || hadNoSlots
			if stopsWaiting && p.link.AllExpired(c.now, c.heartbeat()) {
				c.giveUpFallbacks(p, p.link.PeerIncarnation())
			}
			if evict {
				delete(c.byName, p.name)
				return true
			}
		case !p.link.Live(c.now, c.heartbeat()*deadHeartbeats):
			c.noteLoss(p)
			c.setLive(p, false)
		default:
			p.liveAt = c.now
			if p.link.Overdue(c.now, silenceTimeout) {
				p.silent = true
				c.changedAt = c.now
			}
		}
		c.checkLate(p)
		return false
	})
}

func (c *cluster) discountStall(stall int64) {
	for _, p := range c.peers {
		p.link.DiscountStall(stall)
		p.helloArrivedAt = min(p.helloArrivedAt+stall, c.now) // its next hello may be in this node's socket
	}
	c.changedAt = c.now // the cluster is not stable: replicas may have counted this node's keys while this process was stalled
}
