package gossip

import (
	"fmt"
	"log/slog"
	"slices"
	"time"
)

type resend struct {
	due    time.Time
	frames [][]byte // one for each peer, or one for all
	to     []target
}

func (g *Gossip) sendAgain(r resend) {
	if len(r.frames) == 1 {
		g.sendAll(r.frames[0], r.to, viaCopyOut)
		return
	}
	for i, f := range r.frames {
		g.sendAll(f, r.to[i:i+1], viaCopyOut)
	}
}

// Overhead is the number of bytes around a packet in a datagram, without IP and
// UDP headers. A caller that must fit an MTU of 1280 keeps packets under
// 1280 - 48 - Overhead.
func (g *Gossip) Overhead() int {
	n := frameFixed + len(g.cfg.Name) + 1 /* user message */ + 5 /* checksum */ + 2 + len(g.cfg.Cluster)
	if len(g.cfg.Keys) > 0 {
		n += 29 // version, nonce, tag
	}
	return n
}

// Publish sends this node's row to every live peer immediately, and queues it for relay in place of
// the previous row. If changed is set, lossy peers get it again 25 ms later (see "Loss" in the
// package comment). A packet over MaxPacket is counted and dropped. A node without a fingerprint
// publishes nothing. packet is not kept.
func (g *Gossip) Publish(packet []byte, changed bool) {
	if g.Fingerprint() == 0 || !g.fits(packet, MaxPacket) {
		return
	}
	key, order, keyed := g.cfg.Key(packet)
	if keyed {
		g.seen.record(key, order, time.Now())
	}
	f := frame{kind: kindRow, fingerprint: g.Fingerprint(), from: g.cfg.Name, packet: packet}
	targets := *g.peers.targets.Load()
	g.sendRow(f.encode(), targets)
	if keyed {
		g.queueRelay(key, &f)
	}
	if changed {
		g.queueResend(&f, targets)
	}
}

// PublishEach sends this node's row to every live peer immediately, in a separate encoding for each
// peer. It calls packet to get each encoding; the argument lossy says that rows to that peer are
// often lost (see "Loss" in the package comment). packet may reuse its buffer. If packet returns
// nil, the peer is skipped, and a result over MaxPacket is sent over TCP. Nothing is relayed, since
// only the one peer can use its encoding. changed is as in Publish.
func (g *Gossip) PublishEach(changed bool, packet func(name string, lossy bool) []byte) {
	if g.Fingerprint() == 0 {
		return
	}
	again := resend{due: time.Now().Add(resendAfter)}
	f := frame{kind: kindRow, only: true, fingerprint: g.Fingerprint(), from: g.cfg.Name}
	var b []byte
	for _, t := range *g.peers.targets.Load() {
		f.packet = packet(t.name, t.lossy)
		switch {
		case f.packet == nil:
			continue
		case len(f.packet) > MaxPacket:
			g.SendReliable(t.name, f.packet)
			continue
		}
		b = f.append(b[:0])
		g.sendRow(b, []target{t})
		if changed && t.lossy {
			f.copied = true
			again.frames = append(again.frames, f.encode())
			again.to = append(again.to, t)
			f.copied = false
		}
	}
	g.queue(again)
}

// Lossy reports whether the path to any live peer has high packet loss (see "Loss" in the package
// comment).
func (g *Gossip) Lossy() bool {
	return slices.ContainsFunc(*g.peers.targets.Load(), func(t target) bool { return t.lossy })
}

// sendRow sends the encoded frame b to each peer, stamped with a per-peer counter from which the
// peer estimates packet loss. The counter is per peer so that a row that was deliberately not sent
// to a peer does not look lost. b is not kept.
func (g *Gossip) sendRow(b []byte, to []target) {
	for i, t := range to {
		setCounter(b, uint16(t.rows.Add(1)))
		g.sendAll(b, to[i:i+1], viaRowOut)
	}
}

func (g *Gossip) queueResend(f *frame, targets []target) {
	r := resend{due: time.Now().Add(resendAfter)}
	for _, t := range targets {
		if t.lossy {
			r.to = append(r.to, t)
		}
	}
	f.copied = true
	r.frames = [][]byte{f.encode()}
	g.queue(r)
}

// queue passes r to resendLoop.
func (g *Gossip) queue(r resend) {
	if len(r.to) == 0 {
		return
	}
	select {
	case g.resends <- r:
		g.metrics.resendQueued.Inc()
	default:
		g.metrics.resendLost.Inc()
	}
}

func (g *Gossip) sendAll(frame []byte, to []target, via string) {
	for _, t := range to {
		g.count(t, via, frame, g.shortcut.send(t.node, frame))
	}
}

// SendTo sends a packet in one datagram to one live peer, even one that has no cluster fingerprint
// yet. The packet may be lost, is not relayed and never counts as a duplicate. The error is
// ErrOversize, ErrUnknownPeer (also for refused peers) or a network error.
func (g *Gossip) SendTo(name string, packet []byte) error {
	if !g.fits(packet, MaxPacket) {
		return ErrOversize
	}
	t, ok := g.peers.find(name)
	if !ok {
		g.metrics.sendFailed.WithLabelValues(reasonUnknownPeer).Inc()
		return fmt.Errorf("send to %q: %w", name, ErrUnknownPeer)
	}
	f := g.unicast(packet)
	err := g.shortcut.send(t.node, f)
	if g.count(t, viaUnicastOut, f, err); err != nil {
		return fmt.Errorf("send to %q: %w", name, err)
	}
	return nil
}

// SendReliable sends a packet to one live peer over TCP, in the background. Failures
// are only counted: a packet over MaxLong, an unknown peer, too many streams in flight,
// or a network error.
func (g *Gossip) SendReliable(name string, packet []byte) {
	if !g.fits(packet, MaxLong) {
		return
	}
	t, ok := g.peers.find(name)
	if !ok {
		g.metrics.sendFailed.WithLabelValues(reasonUnknownPeer).Inc()
		return
	}
	g.stream(t, g.unicast(packet))
}

// stream sends a frame over TCP, in the background.
func (g *Gossip) stream(t target, f []byte) {
	g.shutdownMu.RLock()
	defer g.shutdownMu.RUnlock()
	if g.closed {
		g.metrics.sendFailed.WithLabelValues(reasonClosed).Inc()
		return
	}
	select {
	case g.streams <- struct{}{}:
	default:
		g.metrics.sendFailed.WithLabelValues(reasonBusy).Inc()
		return
	}
	g.wg.Go(func() {
		defer func() { <-g.streams }()
		g.count(t, viaReliableOut, f, g.ml.Load().SendReliable(t.node, f))
	})
}

func (g *Gossip) unicast(packet []byte) []byte {
	f := frame{kind: kindUnicast, fingerprint: g.Fingerprint(), from: g.cfg.Name, packet: packet}
	return f.encode()
}

func (g *Gossip) fits(packet []byte, limit int) bool {
	if len(packet) <= limit {
		return true
	}
	g.metrics.sendFailed.WithLabelValues(reasonOversize).Inc()
	g.logEvery("oversize", time.Minute, slog.LevelError, "packet not sent: it is over the size limit", "bytes", len(packet), "limit", limit)
	return false
}

// count updates the metrics for a sent frame, and logs a failure.
func (g *Gossip) count(to target, via string, frame []byte, err error) {
	if err == nil {
		g.metrics.sent(via, len(frame))
		return
	}
	g.metrics.sendFailed.WithLabelValues(reasonError).Inc()
	g.logEvery("send", 10*time.Second, slog.LevelWarn, "cannot send", "peer", to.name, "error", err)
}

// SetState sets the blob that push/pulls send to peers. A blob over MaxState is counted and
// rejected, and the previous one stays. The caller must not modify blob afterwards.
func (g *Gossip) SetState(blob []byte) {
	if len(blob) > MaxState {
		g.metrics.sendFailed.WithLabelValues(reasonOversize).Inc()
		g.logEvery("state", time.Minute, slog.LevelError, "state not offered to peers: it is over the size limit", "bytes", len(blob), "limit", MaxState)
		return
	}
	g.state.Store(&blob)
}
