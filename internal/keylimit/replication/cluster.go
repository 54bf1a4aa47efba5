package replication

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// The heartbeat interval is minHeartbeat, or heartbeatPerPeer times the number of members if
	// that is longer.
	minHeartbeat     = int64(200 * time.Millisecond)
	heartbeatPerPeer = int64(5 * time.Millisecond)
	// deadHeartbeats is the number of heartbeat intervals without a packet after which a peer is
	// considered dead, and its slots are reassigned.
	deadHeartbeats = 6
	// silenceTimeout is how long a packet may stay unacknowledged, beyond two round trips, before
	// the peer is marked silent. Requests for a silent peer's keys go to the keys' replica nodes. A
	// shorter timeout would mistake a busy machine for a failed one.
	silenceTimeout = int64(150 * time.Millisecond)
	// evictPeerAfter is how long a non-member must be dead before its peer entry is deleted.
	evictPeerAfter = int64(2 * time.Minute)
	// maxPeers is far above the size of the largest cluster. It bounds the memory that forged node
	// names can consume.
	maxPeers = 4096
	// sweepInterval is the time in which every slot is swept once for expired shards.
	sweepInterval = int64(time.Minute)
)

// peer is the local state for one node of the cluster, which may be this node.
type peer struct {
	name   string
	hash   uint64
	link   *Link
	emit   func(wire.Header, []byte)
	member bool

	hello    wire.Hello // the latest hello from the peer, if hasHello
	helloAt  int64      // when that hello was sent, by the peer's clock
	hasHello bool
	live     bool
	silent   bool
	liveAt   int64  // when the peer was last live or sent a hello, or else when this entry was created
	session  uint64 // changes whenever items sent to the peer may have been lost
	restarts int    // incremented whenever the peer restarts

	sentHello wire.Hello // the last hello sent to the peer
	helloDue  int64

	copied   slotSet  // the slots whose counts this node sends to the peer
	handover handover // the progress of sending this peer the counts of its slots
	transfer transfer // the progress of sending this peer the counts of strict limits
	// spreadUntil is the value of cluster.swept up to which sweeps send this peer the spent quotas.
	spreadUntil int

	rosterAt          int64  // when the peer's current incarnation first announced its current roster
	markerIncarnation uint64 // the peer's last incarnation, as this node saved it at its last clean shutdown (see marker.go)
	transferReceived  bool   // the peer has sent its strict counts under the current roster
	markerChecked     bool   // the peer has reported the last incarnation of this node that it saw; see marker.go

	supporter
	suspect
}

// cluster holds the membership, the liveness of peers and the links to them. All components of a
// Core share it.
type cluster struct {
	Config
	view
	support
	stops
	demotion
	now, began int64
	self       *peer
	peers      []*peer // includes this node
	byName     map[string]*peer
	members    []string // sorted
	roster     uint64   // the hash of members
	stateAt    int64
	leaving    bool
	sessions   uint64
	numbers    uint64 // the last sequence number given to a token request or a voting round
	swept      int

	unconfirmed []sentAdjustment
	classStates classStates

	items, head *wire.Coder
	fallbacks   *wire.Coder
	packet      []byte
	pending     bool
	stats       Stats
}

func newCluster(cfg Config, now int64) *cluster {
	c := &cluster{Config: cfg, now: now, began: now, byName: map[string]*peer{}, items: wire.NewWriter(), head: wire.NewWriter(), fallbacks: wire.NewWriter()}
	c.slots = make([]placement, cmp.Or(cfg.Slots, table.Slots))
	c.servingNow.top = make([][2]*peer, len(c.slots))
	c.successors = make([]*peer, len(c.slots))
	c.stableOwners = make([]*peer, len(c.slots))
	c.bySlot = make([]int32, len(c.slots))
	c.classStates.byID = map[uint64]*classState{}
	c.self = c.peerNamed(cfg.Name)
	c.self.live, c.self.hasHello = true, true
	return c
}

func hashOf(names ...string) uint64 {
	h := fnv.New64a()
	for _, name := range names {
		h.Write([]byte(name))
		h.Write([]byte{0})
	}
	return max(1, mix(h.Sum64()))
}

// peerNamed returns the peer with that name, creating it if necessary. It returns nil if there are
// too many peers.
func (c *cluster) peerNamed(name string) *peer {
	p := c.byName[name]
	if p == nil && len(c.peers) < maxPeers {
		p = &peer{name: name, hash: hashOf(name), link: NewLink(c.Incarnation, c.now), liveAt: c.now}
		p.emit = func(h wire.Header, body []byte) { c.emit(p, h, body) }
		c.byName[name], c.peers = p, append(c.peers, p)
	}
	return p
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
	c.dropCachedParts()
	for _, name := range names {
		if p := c.peerNamed(name); p != nil {
			p.member = true
			c.roll = append(c.roll, p)
		}
	}
	c.members = names
	c.roster = hashOf(names...)
	c.stale = true
	return true
}

func (c *cluster) state() wire.State { return c.self.hello.State }

func (c *cluster) setState(s wire.State) {
	c.self.hello.State = s
	c.stateAt = c.now
	c.stale = true
}

func (c *cluster) heartbeat() int64 { return max(minHeartbeat, heartbeatPerPeer*int64(len(c.members))) }

func (c *cluster) majority() int { return len(c.members)/2 + 1 }

func (c *cluster) number() uint64 {
	c.numbers++
	return c.numbers
}

// begin starts encoding an item. The caller writes its fields, and then calls enqueue with the
// recipients.
func (c *cluster) begin(k wire.Kind) *wire.Coder { return c.items.Begin(k) }

func (c *cluster) enqueue(peers ...*peer) {
	item := c.items.Take()
	for _, p := range peers {
		if p.accepts() {
			p.link.Add(item)
			c.pending = true
		}
	}
}

// enqueueBulk is enqueue for an item of a bulk transfer. The caller checks takesBulk first.
func (c *cluster) enqueueBulk(p *peer) {
	p.link.AddBulk(c.items.Take())
	c.pending = true
}

// responds reports whether the peer is live, and acknowledges packets in time.
func (p *peer) responds() bool { return p.live && !p.silent }

// needsResend reports whether an item that was sent to a peer in the given session should be sent again:
// the link may have lost it, or the peer is silent and the item's key is now routed to another node.
func needsResend(sentTo *peer, session uint64, routedTo *peer) bool {
	return sentTo.session != session || sentTo.silent && routedTo != sentTo
}

// takesBulk reports whether a bulk transfer to the peer may continue now.
func (p *peer) takesBulk() bool { return p.link.HasBulkCapacity() && !p.congested() }

// accepts reports whether items for the peer, which may be nil, are queued rather than dropped.
func (p *peer) accepts() bool { return p != nil && p.live && p.link.Backlog() < backlogMax }

func (c *cluster) emit(p *peer, h wire.Header, body []byte) {
	// Until the handshake has identified the peer's current process, name the last one that this
	// node knew. The peer uses that to check whether the counts that it saved at shutdown are
	// outdated (marker.go).
	h.To = cmp.Or(h.To, p.markerIncarnation)
	h.Code(c.head)
	c.packet = append(append(c.packet[:0], c.head.Take()...), body...)
	c.stats.Sent++
	c.Send(p.name, c.packet)
}

// sendHello sends a hello (a heartbeat with this node's state) to a peer, if one is due or the
// state has changed.
func (c *cluster) sendHello(p *peer, h wire.Hello) {
	if c.hasGivenUpOn(p) {
		return
	}
	unchanged := h == p.sentHello && p.sentVersion >= c.announced
	hasNews := p.live && !unchanged // a live peer is sent a change at once
	if !hasNews && c.now < p.helloDue {
		return
	}
	p.sentHello, p.helloDue = h, c.now+c.heartbeat()
	if p.live { // any other peer may drop the packet, and is sent the Support again as soon as it is live
		p.sentVersion = c.version
	}
	announcement := wire.Announcement()
	announcement.Code(c.begin(wire.KindLeaseReport))
	c.stated.Code(c.begin(wire.KindSupport))
	c.writeReliability(p)
	h.Code(c.begin(wire.KindHello))
	c.emit(p, p.link.Header(c.now, 0), c.items.Take())
}

// hasGivenUpOn reports whether a peer is not a member, and has stopped responding for so long that it
// gets no more hellos.
func (c *cluster) hasGivenUpOn(p *peer) bool {
	return !p.member && !p.live && c.now-p.liveAt > c.heartbeat()*deadHeartbeats
}

// handleHello records a peer's hello, and reports whether its content or the peer's liveness
// changed.
func (c *cluster) handleHello(p *peer, h wire.Hello, sentAt int64) bool {
	c.checkLate(p)
	p.helloAt, p.helloArrivedAt = sentAt, c.now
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

func (c *cluster) handleRestart(p *peer) {
	c.noteRestart(p)
	c.setLive(p, false)
	p.link.MoveFallbacks(c.self.link)
	p.restarts++
	c.restored = slices.DeleteFunc(c.restored, func(name string) bool { return name == p.name })
	p.supporter = supporter{standing: p.standing}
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
	p.handover, p.transfer = handover{}, transfer{}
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
				p.link.MoveFallbacks(c.self.link)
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
	}
	c.changedAt = c.now // the cluster is not stable: replicas may have counted this node's keys while this process was stalled
}

// metAll reports whether every member is live, or the startup grace period for reaching them has
// passed.
func (c *cluster) metAll() bool {
	return c.now-c.began > c.heartbeat()*deadHeartbeats || !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.member && !p.live })
}

// awaitsHandover reports whether a join or leave waits for the handover to or from a peer. A demoted peer must not delay
// a deploy, and its demotion ends once no other owner is left. One that only hides its stop (see stops.go) claims no
// part, and may have the only copy of the counts.
func (c *cluster) awaitsHandover(p *peer) bool {
	demoted := p.hello.State == wire.Demoted && p.lastSupport.HasPart
	return p != c.self && p.live && !demoted
}

func (c *cluster) receivedAllHandovers() bool {
	return !slices.ContainsFunc(c.peers, func(p *peer) bool { return c.awaitsHandover(p) && !p.hello.HandedOver })
}

func (c *cluster) delivered() bool {
	return !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.link.Busy() && !p.silent })
}

// sweepsDue returns how many slots of the table are due to be scanned for expired counts.
func (c *cluster) sweepsDue() int {
	due := int((c.now - c.began) / (sweepInterval / table.Slots))
	c.swept = max(c.swept, due-table.Slots/16) // do not make up for all sweeps that a long stall skipped
	return due - c.swept
}
