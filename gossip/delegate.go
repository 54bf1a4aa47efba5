package gossip

import (
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"

	"github.com/subak-io/subak/internal/base/protocol"
)

// delegate passes memberlist's callbacks and incoming datagrams to the components of a Gossip. Its
// methods run on memberlist's goroutines, several of them with memberlist's lock held: they copy,
// enqueue and return, and never call memberlist.
type delegate struct{ g *Gossip }

// NodeMeta returns the metadata that memberlist announces with this node's name and address.
func (d delegate) NodeMeta(limit int) []byte {
	m := append(d.g.keys.announced.Load().appendTo(encodeMeta(d.g.Fingerprint())), protocol.Number)
	return m[:min(limit, len(m))]
}

// NotifyMsg handles one frame from a datagram or a stream, and does not keep buf. It may be called
// on the goroutine that reads the socket (see shortcut.go), so it must not block.
func (d delegate) NotifyMsg(buf []byte) {
	g := d.g
	defer g.recoverPanic()
	f, ok := g.receiver.open(buf, MaxLong)
	if !ok {
		return
	}
	switch f.kind {
	case kindState: // valid only in a push/pull
		g.metrics.dropped.WithLabelValues(reasonMalformed).Inc()
	case kindUnicast:
		g.receiver.enqueue(&f, Direct)
	case kindGreeting:
		g.receiver.takeGreeting(&f)
	case kindLeave:
		g.peers.leaves(f.from, time.Now())
	case kindReach:
		g.reach.takeReach(&f)
	default:
		if len(f.packet) > MaxPacket { // no node publishes a longer row
			g.metrics.dropped.WithLabelValues(reasonOversize).Inc()
			return
		}
		g.rows.takeRow(&f)
	}
}

// GetBroadcasts returns the queued frames for memberlist to relay.
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.g.rows.relay.take(overhead, limit)
}

// LocalState returns the state blob for a push/pull.
func (d delegate) LocalState(bool) []byte {
	p, fp := d.g.rows.state.Load(), d.g.Fingerprint()
	if p == nil || fp == 0 {
		return nil
	}
	f := frame{kind: kindState, fingerprint: fp, from: d.g.cfg.Name, packet: *p}
	return f.encode()
}

// MergeRemoteState delivers a peer's state blob from a push/pull to the inbox.
func (d delegate) MergeRemoteState(buf []byte, _ bool) {
	g := d.g
	defer g.recoverPanic()
	f, ok := g.receiver.open(buf, MaxState)
	if ok && f.kind == kindState {
		g.receiver.enqueue(&f, Sync)
	} else if ok {
		g.metrics.dropped.WithLabelValues(reasonMalformed).Inc()
	}
}

// NotifyAlive decides whether a node is accepted as a member.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	g := d.g
	if n.Name == g.cfg.Name {
		return nil // memberlist must see its own name, to refute the message or report a conflict
	}
	if !validName(n.Name) {
		g.metrics.refused.WithLabelValues(reasonName).Inc()
		return fmt.Errorf("name of %d bytes is not acceptable", len(n.Name))
	}
	fp, ok := parseMeta(n.Meta)
	if !ok {
		g.membership.refuse(n.Name, n, 0, reasonMeta)
		return fmt.Errorf("metadata cannot be read")
	}
	if relate(g.Fingerprint(), fp) == foreign {
		g.membership.refuse(n.Name, n, fp, reasonFingerprint)
		return fmt.Errorf("fingerprint %016x is not ours", fp)
	}
	return nil
}

// NotifyJoin and NotifyUpdate put a node into the table.
func (d delegate) NotifyJoin(n *memberlist.Node) {
	d.NotifyUpdate(n)
	if n.Name != d.g.cfg.Name {
		d.g.log.Info("peer joined", "peer", n.Name, "addr", n.Address())
	}
}

// NotifyUpdate is called when metadata changes.
func (d delegate) NotifyUpdate(n *memberlist.Node) {
	if n.Name == d.g.cfg.Name {
		return
	}
	fp, _ := parseMeta(n.Meta) // NotifyAlive has checked it
	if !d.g.peers.joined(n, fp, time.Now()) {
		d.g.metrics.refused.WithLabelValues(reasonTable).Inc()
	}
	d.g.keys.changed()
}

// NotifyLeave is called both for nodes that left and for nodes declared dead, and n does not show
// which. A leaving node therefore also sends its own leave message.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	if n.Name == d.g.cfg.Name {
		return
	}
	s := d.g.peers.gone(n.Name, time.Now())
	d.g.coords.ForgetNode(n.Name)
	d.g.keys.changed()
	d.g.log.Info("peer gone", "peer", n.Name, "addr", n.Address(), "state", s.String())
}

// events passes on the membership events of one memberlist.
type events struct {
	delegate
	replaced atomic.Bool // by another memberlist, after an address change
}

// NotifyLeave ignores a memberlist that has been replaced. Its suspicion timers outlive its
// shutdown, and would remove peers that its successor lists as alive, and so never adds again.
func (e *events) NotifyLeave(n *memberlist.Node) {
	if !e.replaced.Load() {
		e.delegate.NotifyLeave(n)
	}
}

// AckPayload returns this node's network coordinate, for ping responses.
func (d delegate) AckPayload() []byte { return encodeCoord(d.g.coords.GetCoordinate()) }

// NotifyPingComplete records the round trip and the peer's coordinate from one of memberlist's own
// probes.
func (d delegate) NotifyPingComplete(other *memberlist.Node, rtt time.Duration, payload []byte) {
	g := d.g
	defer g.recoverPanic()
	g.peers.dropSuccessor(other)
	g.peers.pinged(other.Name, rtt, true)
	c, err := parseCoord(payload)
	if err == nil {
		_, err = g.coords.Update(other.Name, c, rtt)
	}
	if err != nil {
		g.metrics.badPings.Inc()
		g.logEvery("coordinate", time.Minute, slog.LevelWarn, "ignored an invalid network coordinate", "peer", other.Name, "error", err)
		return
	}
	g.peers.setCoord(other.Name, c)
}

func (s *sharedState) distance(c *coordinate.Coordinate) time.Duration { return s.coords.DistanceTo(c) }

// NotifyConflict is called when a node announces the name of another live node.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	g := d.g
	g.metrics.conflicts.Inc()
	c := Conflict{Name: existing.Name, Addr: existing.Address(), Other: other.Address(), Last: time.Now()}
	g.membership.conflicts.note(c)
	g.joiner.queueConflict(existing, other)
	level := slog.LevelWarn
	if c.Name == g.cfg.Name {
		level = slog.LevelError
	}
	g.logEvery("conflict "+c.Name, time.Minute, level, "two nodes claim one name", "name", c.Name, "addr", c.Addr, "other", c.Other)
}

// takeDatagram handles an untrusted datagram without memberlist if it can, and reports whether it
// did. It may change b into what memberlist expects.
func (d delegate) takeDatagram(b []byte, from netip.AddrPort) bool {
	if b[0] == expressMark {
		d.g.express.receive(b, from)
		return true
	}
	if b[0] == namedMark && !d.g.sender.shortcut.names.acceptDatagram(b) {
		return true
	}
	frame := d.g.sender.shortcut.open(b)
	if frame != nil {
		d.NotifyMsg(frame)
	}
	return frame != nil
}

// receiver checks the frames that arrive, and queues their packets for the caller.
type receiver struct {
	*sharedState
	membership *membership
	inbox      chan Message
	arrivals   chan struct{}
	overheard  atomic.Bool // see Overheard
}

// Inbox delivers packets from other nodes. It is never closed.
func (r *receiver) Inbox() <-chan Message { return r.inbox }

// Arrivals signals that the inbox has a message that should be read at once, or is filling up, or that a peer has been
// refused as outdated. It does not signal the unchanged rows of PublishEach.
// A reader that empties the inbox periodically anyway can wait for this channel
// instead of the inbox, and is then not woken by each routine row of each peer.
func (r *receiver) Arrivals() <-chan struct{} { return r.arrivals }

// Overheard reports whether this node received a frame from an existing cluster while it had no
// cluster fingerprint of its own. That is evidence of a running cluster even before any peer has
// joined: peers that have not noticed this node's restart keep sending it rows, but do not start a
// push/pull.
func (r *receiver) Overheard() bool { return r.overheard.Load() }

// open parses and checks a frame. Its packet still aliases b.
func (r *receiver) open(b []byte, limit int) (frame, bool) {
	f, err := parseFrame(b)
	related := relate(r.Fingerprint(), f.fingerprint)
	if related == provisional && f.fingerprint != 0 {
		r.overheard.Store(true)
	}
	reason := ""
	switch {
	case err != nil:
		reason = reasonMalformed
	case f.kind == kindGreeting && len(f.packet) <= limit:
		return f, true
	case related == foreign:
		reason = reasonFingerprint
		if f.kind != kindRelay && f.from != r.cfg.Name {
			r.membership.refuse(f.from, nil, f.fingerprint, reasonFingerprint)
		}
	case f.kind != kindLeave && r.peers.isOutdated(f.from): // its refusal has been logged
		r.metrics.dropped.WithLabelValues(RefusedOutdated).Inc()
		return frame{}, false
	case !related.carries(f.kind): // expected, because peers also relay rows to members that have no fingerprint yet
		r.metrics.dropped.WithLabelValues(reasonProvisional).Inc()
		return frame{}, false
	case len(f.packet) > limit:
		reason = reasonOversize
	default:
		return f, true
	}
	r.metrics.dropped.WithLabelValues(reason).Inc()
	r.logEvery("drop "+reason, time.Minute, slog.LevelWarn, "dropped an incoming packet", "reason", reason, "from", f.from, "bytes", len(b))
	return frame{}, false
}

// enqueue puts a copy of the packet into the inbox, unless the inbox is full.
func (r *receiver) enqueue(f *frame, via Via) bool {
	if offer(r.inbox, Message{From: f.from, Fingerprint: f.fingerprint, Packet: append([]byte(nil), f.packet...), Via: via}) {
		r.metrics.received.WithLabelValues(via.String()).Inc()
		if !f.routine || 2*len(r.inbox) >= cap(r.inbox) {
			offer(r.arrivals, struct{}{})
		}
		return true
	}
	r.metrics.dropped.WithLabelValues(reasonFull).Inc()
	r.logEvery("inbox", 10*time.Second, slog.LevelWarn, "inbox full: packet dropped", "length", r.cfg.QueueLen)
	return false
}

// takeGreeting delivers a packet sent with Greet to the inbox. If the greeting shows that the peer
// table has missed a change of cluster fingerprint, by the sender or by this node, it also requests
// a push/pull to update the table.
func (r *receiver) takeGreeting(f *frame) {
	if f.from != r.cfg.Name && r.peers.greeted(f.from, f.fingerprint, time.Now()) {
		r.membership.joiner.requestReconnect(f.from)
	}
	r.enqueue(f, Greeting)
}
