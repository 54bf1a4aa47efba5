package gossip

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
)

// delegate receives memberlist's callbacks. Its methods run on memberlist's goroutines,
// several of them with memberlist's lock held: they copy, enqueue and return,
// and never call memberlist.
type delegate struct{ g *Gossip }

// NodeMeta returns the metadata that memberlist announces with this node's name and address.
func (d delegate) NodeMeta(limit int) []byte {
	m := d.g.keys.announced.Load().appendTo(encodeMeta(d.g.Fingerprint()))
	return m[:min(limit, len(m))]
}

// NotifyMsg handles one frame from a datagram or a stream, and does not keep buf. It may be called
// on the goroutine that reads the socket (see shortcut.go), so it must not block.
func (d delegate) NotifyMsg(buf []byte) {
	g := d.g
	defer g.recoverPanic()
	f, ok := g.open(buf, MaxLong)
	if !ok {
		return
	}
	switch f.kind {
	case kindState: // valid only in a push/pull
		g.metrics.dropped.WithLabelValues(reasonMalformed).Inc()
	case kindUnicast:
		g.enqueue(&f, Direct)
	case kindGreeting:
		g.takeGreeting(&f)
	case kindLeave:
		g.peers.leaves(f.from, time.Now())
	case kindReach:
		g.reach.takeReach(&f)
	default:
		if len(f.packet) > MaxPacket { // a packet too large for a datagram could never leave the relay queue
			g.metrics.dropped.WithLabelValues(reasonOversize).Inc()
			return
		}
		g.takeRow(&f)
	}
}

// takeRow handles a peer's periodic state packet (its row). Unless the packet is a duplicate,
// takeRow delivers it to the inbox and queues it for relay.
func (g *Gossip) takeRow(f *frame) {
	via, now := Relay, time.Now()
	if f.kind == kindRow {
		via = Direct
		if f.from != g.cfg.Name && g.peers.rowArrived(f.from, f.counter, f.copied, now) {
			g.joiner.requestReconnect(f.from)
		}
	}
	key, order, ok := g.cfg.Key(f.packet)
	if !ok || f.only {
		g.enqueue(f, via)
		return
	}
	switch g.seen.admit(key, order, now, func() bool { return g.enqueue(f, via) }) {
	case verdictDuplicate:
		g.metrics.duplicates.WithLabelValues(via.String()).Inc()
	case verdictRevived:
		if via != Relay { // relaying it again could loop forever
			g.queueRelay(key, f)
		}
	case verdictFresh:
		g.queueRelay(key, f)
	}
}

// queueRelay queues a published packet so that memberlist passes it on to other peers.
func (g *Gossip) queueRelay(key string, f *frame) {
	r := frame{kind: kindRelay, fingerprint: f.fingerprint, counter: f.counter, from: f.from, packet: f.packet}
	g.relay.add(key, r.encode())
}

// open parses and checks a frame. Its packet still aliases b.
func (g *Gossip) open(b []byte, limit int) (frame, bool) {
	f, err := parseFrame(b)
	related := relate(g.Fingerprint(), f.fingerprint)
	if related == provisional && f.fingerprint != 0 {
		g.overheard.Store(true)
	}
	reason := ""
	switch {
	case err != nil:
		reason = reasonMalformed
	case f.kind == kindGreeting && len(f.packet) <= limit:
		return f, true
	case related == foreign:
		reason = reasonFingerprint
		if f.kind != kindRelay && f.from != g.cfg.Name {
			g.refuse(f.from, nil, f.fingerprint, reasonFingerprint)
		}
	case !related.carries(f.kind): // expected, because peers also relay rows to members that have no fingerprint yet
		g.metrics.dropped.WithLabelValues(reasonProvisional).Inc()
		return frame{}, false
	case len(f.packet) > limit:
		reason = reasonOversize
	default:
		return f, true
	}
	g.metrics.dropped.WithLabelValues(reason).Inc()
	g.logEvery("drop "+reason, time.Minute, slog.LevelWarn, "dropped an incoming packet", "reason", reason, "from", f.from, "bytes", len(b))
	return frame{}, false
}

// enqueue puts a copy of the packet into the inbox, unless the inbox is full.
func (g *Gossip) enqueue(f *frame, via Via) bool {
	select {
	case g.inbox <- Message{From: f.from, Fingerprint: f.fingerprint, Packet: append([]byte(nil), f.packet...), Via: via}:
		g.metrics.received.WithLabelValues(via.String()).Inc()
		return true
	default:
		g.metrics.dropped.WithLabelValues(reasonFull).Inc()
		g.logEvery("inbox", 10*time.Second, slog.LevelWarn, "inbox full: packet dropped", "length", g.cfg.QueueLen)
		return false
	}
}

// recoverPanic keeps a bug in parsing untrusted bytes from killing the process.
func (g *Gossip) recoverPanic() {
	r := recover()
	if r == nil {
		return
	}
	g.metrics.dropped.WithLabelValues(reasonPanic).Inc()
	if ok, suppressed := g.limit.allow("panic", time.Minute); ok {
		g.log.Error("panic while reading a message; it is dropped", "panic", fmt.Sprint(r), "stack", string(debug.Stack()), "suppressed", suppressed)
	}
}

// GetBroadcasts returns the queued frames for memberlist to relay.
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.g.relay.take(overhead, limit)
}

// LocalState returns the state blob for a push/pull.
func (d delegate) LocalState(bool) []byte {
	p, fp := d.g.state.Load(), d.g.Fingerprint()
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
	f, ok := g.open(buf, MaxState)
	if !ok {
		return
	}
	if f.kind != kindState {
		g.metrics.dropped.WithLabelValues(reasonMalformed).Inc()
		return
	}
	g.enqueue(&f, Sync)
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
		g.refuse(n.Name, n, 0, reasonMeta)
		return fmt.Errorf("metadata cannot be read")
	}
	if relate(g.Fingerprint(), fp) == foreign {
		g.refuse(n.Name, n, fp, reasonFingerprint)
		return fmt.Errorf("fingerprint %016x is not ours", fp)
	}
	return nil
}

// refuse counts and records the refusal of a peer, and logs it the first time.
func (g *Gossip) refuse(name string, n *memberlist.Node, fp uint64, reason string) {
	g.metrics.refused.WithLabelValues(reason).Inc()
	text := "peer refused: it was bootstrapped with a different configuration"
	switch g.peers.refuse(name, n, fp, reason, time.Now()) {
	case refusedKnown:
		return
	case refusedClash:
		if ok, _ := g.limit.allow("clash "+name, refuseEvery); !ok {
			return
		}
		text = "unknown node refused: it uses a member's name but was bootstrapped with a different configuration"
	}
	addr := ""
	if n != nil {
		addr = n.Address()
	}
	g.log.Warn(text, "peer", name, "addr", addr, "reason", reason,
		"fingerprint", fmt.Sprintf("%016x", fp), "ours", fmt.Sprintf("%016x", g.Fingerprint()))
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

// AckPayload returns this node's network coordinate, for ping responses.
func (d delegate) AckPayload() []byte { return encodeCoord(d.g.coords.GetCoordinate()) }

// NotifyPingComplete records the round trip and the peer's coordinate from one of memberlist's own
// probes.
func (d delegate) NotifyPingComplete(other *memberlist.Node, rtt time.Duration, payload []byte) {
	g := d.g
	defer g.recoverPanic()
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
	g.conflicts.note(c)
	g.joiner.queueConflict(existing, other)
	level := slog.LevelWarn
	if c.Name == g.cfg.Name {
		level = slog.LevelError
	}
	g.logEvery("conflict "+c.Name, time.Minute, level, "two nodes claim one name", "name", c.Name, "addr", c.Addr, "other", c.Other)
}
