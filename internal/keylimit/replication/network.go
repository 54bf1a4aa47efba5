package replication

import (
	"cmp"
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

// network holds the roster, the peers and the links to them, and queues items for those links.
type network struct {
	Config
	now, began int64
	expectedAt int64 // see [Core.ExpectPeers]
	// rosterChangedAt is 0 while the node has its first roster.
	rosterChangedAt int64
	self            *peer
	peers           []*peer // includes this node
	byName          map[string]*peer
	members         []string // sorted
	roll            []*peer  // the members, in the same order
	roster          uint64   // the hash of members
	stateAt         int64
	leaving         bool
	numbers         uint64 // the last sequence number given to a token request or a voting round
	swept           int

	items, head *wire.Coder
	packet      []byte
	pending     bool
	stats       Stats
}

func newNetwork(cfg Config, now int64) *network {
	n := &network{Config: cfg, now: now, began: now, byName: map[string]*peer{}, items: wire.NewWriter(), head: wire.NewWriter()}
	n.self = n.peerNamed(cfg.Name)
	n.self.live, n.self.hasHello = true, true
	return n
}

// peerNamed returns the peer with that name, creating it if necessary. It returns nil if there are
// too many peers.
func (n *network) peerNamed(name string) *peer {
	p := n.byName[name]
	if p == nil && len(n.peers) < maxPeers {
		p = &peer{name: name, hash: hashOf(name), link: NewLink(n.Incarnation, n.now), liveAt: n.now}
		p.emit = func(h wire.Header, body []byte) { n.emit(p, h, body) }
		n.byName[name], n.peers = p, append(n.peers, p)
	}
	return p
}

func (n *network) state() wire.State { return n.self.hello.State }

func (n *network) heartbeat() int64 { return max(minHeartbeat, heartbeatPerPeer*int64(len(n.members))) }

func (n *network) majority() int { return len(n.members)/2 + 1 }

func (n *network) number() uint64 {
	n.numbers++
	return n.numbers
}

// begin starts encoding an item. The caller writes its fields, and then calls enqueue with the
// recipients.
func (n *network) begin(k wire.Kind) *wire.Coder { return n.items.Begin(k) }

func (n *network) enqueue(peers ...*peer) {
	item := n.items.Take()
	for _, p := range peers {
		if p.accepts() {
			p.link.Add(item)
			n.pending = true
		}
	}
}

// enqueueBulk is enqueue for an item of a bulk transfer. The caller checks takesBulk first.
func (n *network) enqueueBulk(p *peer) {
	p.link.AddBulk(n.items.Take())
	n.pending = true
}

func (n *network) emit(p *peer, h wire.Header, body []byte) {
	// Until the handshake has identified the peer's current process, name the last one that this
	// node knew. The peer uses that to check whether the counts that it saved at shutdown are
	// outdated (marker.go).
	h.To = cmp.Or(h.To, p.markerIncarnation)
	h.Code(n.head)
	n.packet = append(append(n.packet[:0], n.head.Take()...), body...)
	n.stats.Sent++
	n.Send(p.name, n.packet)
}

// hasGivenUpOn reports whether a peer is not a member, and has stopped responding for so long that it
// gets no more hellos.
func (n *network) hasGivenUpOn(p *peer) bool {
	return !p.member && !p.live && n.now-p.liveAt > n.heartbeat()*deadHeartbeats
}

// metAll reports whether every member is live, or the startup grace period for reaching them has
// passed.
func (n *network) metAll() bool {
	return n.now-max(n.began, n.expectedAt) > n.heartbeat()*deadHeartbeats || !slices.ContainsFunc(n.peers, isAbsentMember)
}

func isAbsentMember(p *peer) bool { return p.member && !p.live }

// ExpectPeers passes in the nodes that run according to gossip, and reports whether the startup grace period still lasts.
// Such a node sends nothing until gossip has told it of this process in turn, so its silence prolongs that period. It
// at most doubles it, because requests wait meanwhile.
func (c *Core) ExpectPeers(now int64, running []string) (starting bool) {
	n := c.cluster
	n.now = now
	if n.metAll() {
		return false
	}
	if slices.ContainsFunc(n.peers, func(p *peer) bool { return isAbsentMember(p) && slices.Contains(running, p.name) }) {
		n.expectedAt = min(now, n.began+n.heartbeat()*deadHeartbeats)
	}
	return true
}

// knowsItsSide reports whether the peers have had the time to state their parts, after a start or a change of the roster.
func (n *network) knowsItsSide() bool {
	justChanged := n.rosterChangedAt != 0 && n.now-n.rosterChangedAt < n.heartbeat()*deadHeartbeats
	return n.metAll() && !justChanged
}

// awaitsHandover reports whether a join or leave waits for the handover to or from a peer. A demoted peer must not delay
// a deploy, and its demotion ends once no other owner is left. One that only hides its stop (see stops.go) claims no
// part, and may have the only copy of the counts.
func (n *network) awaitsHandover(p *peer) bool {
	demoted := p.hello.State == wire.Demoted && p.lastSupport.HasPart
	return p != n.self && p.live && !demoted
}

func (n *network) receivedAllHandovers() bool {
	return !slices.ContainsFunc(n.peers, func(p *peer) bool { return n.awaitsHandover(p) && !p.hello.HandedOver })
}

func (n *network) delivered() bool {
	return !slices.ContainsFunc(n.peers, func(p *peer) bool { return p.link.Busy() && !p.silent })
}

// sweepsDue returns how many slots of the table are due to be scanned for expired counts.
func (n *network) sweepsDue() int {
	due := int((n.now - n.began) / (sweepInterval / table.Slots))
	n.swept = max(n.swept, due-table.Slots/16) // do not make up for all sweeps that a long stall skipped
	return due - n.swept
}

// absent returns the number of members that do not respond.
func (n *network) absent() (absent int) {
	for _, p := range n.peers {
		if p.member && p != n.self && !p.responds() {
			absent++
		}
	}
	return absent
}

func (n *network) reachesMajority() bool { return len(n.members)-n.absent() >= n.majority() }

// far reports whether the round trip to a peer is too long for a request to wait for it.
func (n *network) far(p *peer) bool { return p != nil && p.link.Farther(int64(n.Wait)) }

func (n *network) sendTokenRequest(to *peer, a wire.TokenRequest) {
	a.Code(n.begin(a.Kind()))
	n.enqueue(to)
}
