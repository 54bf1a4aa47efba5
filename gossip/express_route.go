package gossip

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"sync/atomic"
	"time"
)

// When two nodes cannot reach each other but both reach a third, their express packets go through that
// relay. This file sends and forwards such packets, and express_check.go chooses the path.
//
// Each of the two hops is an ordinary express packet, with its own encryption and its own protection
// against replay. A packet takes only one path, so it still arrives at most once. The content is
//
//	node id(8) kind(1) packet
//
// where the id names the target on the way to the relay, and the origin on the way from it. A relay
// forwards only on its direct path, so packets cannot loop.
const relayHeader = 8 + 1

const (
	// The node starts probing for a relay to a peer when it has sent suspectAfterPackets packets
	// without receiving any from that peer, and the first was sent more than suspectDelay plus two
	// round trips ago. Counting packets rather than only time adapts to the sending rate: healthy
	// peers that only exchange heartbeats, however slowly, never trigger the probing.
	suspectAfterPackets = 3
	suspectDelay        = 50 * time.Millisecond
)

// nodeID is a hash of a node name. Relayed packets carry it because a long name would not fit.
type nodeID uint64

func nodeIDOf(name string) nodeID {
	h := fnv.New64a()
	h.Write([]byte(name))
	return nodeID(h.Sum64())
}

// route is the path of express packets to one peer. Senders and the socket's reader use it without a lock.
type route struct {
	unanswered atomic.Int64 // data packets sent since the last packet that came directly from the peer
	firstSent  atomic.Int64 // when the first unanswered packet was sent, by express.now
	rtt        atomic.Int64 // round-trip time of the direct path, as last measured
	// silentRounds counts the rounds of callLoop since a row or an express packet has come directly from the peer.
	silentRounds atomic.Int64

	check atomic.Pointer[pathCheck] // the running search for a working path; nil while the direct path works
	relay atomic.Pointer[string]    // nil while packets go directly; set by the check
}

func (r *route) relayName() string {
	if name := r.relay.Load(); name != nil {
		return *name
	}
	return ""
}

// silent reports whether several packets in a row got no response from the peer on the direct path.
func (r *route) silent() bool { return r.unanswered.Load() >= suspectAfterPackets }

// now returns the time on a monotonic clock.
func (e *express) now() time.Duration { return time.Since(e.began) }

// sendData sends a packet of SendExpress on the peer's present path.
func (e *express) sendData(t target, packet []byte) bool {
	r := t.route
	switch n := r.unanswered.Add(1); {
	case n == 1:
		r.firstSent.Store(int64(e.now()))
	case n >= suspectAfterPackets && e.now() > time.Duration(r.firstSent.Load()+2*r.rtt.Load())+suspectDelay:
		e.startCheck(t)
	}
	check := r.check.Load()
	if check == nil {
		return e.sendDirect(t, expressData, packet)
	}
	check.used.Store(true)
	relay := r.relayName()
	if relay != "" {
		e.metrics.relayedSent.Inc()
	}
	//mutant:relay-around-cut set "" at 1
	return e.sendVia(relay, t, expressData, packet)
}

// sendVia sends a packet through the named relay, or directly if relay is "".
func (e *express) sendVia(relay string, t target, kind expressKind, packet []byte) bool {
	if relay == "" {
		return e.sendDirect(t, kind, packet)
	}
	via, live := findTarget(*e.peers.targets.Load(), relay)
	return live && e.sendWrapped(via, expressToRelay, t.id, kind, packet)
}

func (e *express) sendWrapped(to target, outer expressKind, id nodeID, inner expressKind, packet []byte) bool {
	var buffer [relayHeader + MaxPacket]byte
	return e.sendDirect(to, outer, append(append(binary.BigEndian.AppendUint64(buffer[:0], uint64(id)), byte(inner)), packet...))
}

// acceptLocked handles a packet that came directly from a peer and has passed the replay checks.
func (e *express) acceptLocked(from target, kind expressKind, packet []byte) (reason string) {
	from.route.unanswered.Store(0)
	from.route.silentRounds.Store(0)
	if kind != expressToRelay && kind != expressFromRelay {
		return e.dispatchLocked(from, "", kind, packet)
	}
	if len(packet) < relayHeader || len(packet) > relayHeader+MaxPacket {
		return reasonMalformed
	}
	id := nodeID(binary.BigEndian.Uint64(packet))
	inner := expressKind(packet[8])
	content := packet[relayHeader:]
	targets := *e.peers.targets.Load()
	i := slices.IndexFunc(targets, func(t target) bool { return t.id == id })
	switch {
	case i < 0:
		return reasonUnknownPeer
	case kind == expressFromRelay:
		if inner == expressData {
			e.metrics.relayedReceived.Inc()
		}
		return e.dispatchLocked(targets[i], from.name, inner, content)
	}
	if e.sendWrapped(targets[i], expressFromRelay, from.id, inner, content) && inner == expressData {
		e.metrics.relayedForwarded.Inc()
	}
	return ""
}

// dispatchLocked handles a packet addressed to this node. relay is "" if it came directly.
func (e *express) dispatchLocked(from target, relay string, kind expressKind, packet []byte) (reason string) {
	switch {
	case kind == expressData:
		if handler := e.handler.Load(); handler != nil {
			(*handler)(from.name, packet)
		}
	case kind == expressProbe && len(packet) >= probeBytes:
		e.replyToProbe(from, relay, packet)
	case kind == expressProbeReply && len(packet) >= probeBytes:
		e.takeProbeReply(from, relay, packet)
	default:
		return reasonMalformed
	}
	return ""
}

// relaysTo returns the peers that could relay packets to the named peer, sorted by the estimated
// round trip through each. The round trip from this node to a relay is measured. The round trip
// from the relay to the target is estimated from Vivaldi coordinates (Dabek et al., SIGCOMM 2004)
// or, without coordinates, as the maximum that the triangle inequality allows.
func (e *express) relaysTo(name string) []string {
	type candidate struct {
		name string
		rtt  time.Duration
	}
	var candidates []candidate
	direct, _ := e.peers.roundTrip(name, e.distance)
	for _, t := range *e.peers.targets.Load() {
		if t.name == name || t.route.relay.Load() != nil {
			continue
		}
		first, known := e.peers.roundTrip(t.name, e.distance)
		if !known || t.route.silent() && t.route.check.Load() != nil {
			first = maxRTT
		}
		second, known := e.peers.between(t.name, name)
		if !known {
			second = first + direct
		}
		candidates = append(candidates, candidate{t.name, first + second})
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.rtt, b.rtt) })
	names := make([]string, len(candidates))
	for i, c := range candidates {
		names[i] = c.name
	}
	return names
}

// between estimates the round trip between two peers by their coordinates.
func (t *peerTable) between(a, b string) (rtt time.Duration, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, q := t.byName[a], t.byName[b]
	if p == nil || q == nil || p.coord == nil || q.coord == nil {
		return 0, false
	}
	return p.coord.DistanceTo(q.coord), true
}
