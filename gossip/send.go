package gossip

import (
	"fmt"
	"slices"
)

// maxReliable bounds the sends over TCP that are in flight to one peer. Each has its own connection for a
// round trip, so this allows 200 sends a second at a round trip of 300 ms.
const maxReliable = 64

// sender sends frames to single peers, in a datagram or over TCP.
type sender struct {
	*sharedState
	shortcut *shortcut
	reliable peerSlots // by address, so that a node's replacement does not wait for the sends to its predecessor
}

// Overhead is the number of bytes around a packet in a datagram, without IP and
// UDP headers. Datagrams fit an MTU of 1280, so a packet over 1280 - 48 - Overhead
// goes over TCP.
func (s *sender) Overhead() int { return frameFixed + len(s.cfg.Name) + s.aroundFrame() }

// aroundFrame is the number of bytes around a single frame in a datagram.
func (s *sender) aroundFrame() int {
	n := 1 /* user message */ + checkedAt + 2 + len(s.cfg.Cluster)
	if len(s.cfg.Keys) > 0 {
		n += 29 // version, nonce, tag
	}
	return n
}

func (s *sender) sendAll(frame []byte, to []target, via string) {
	for _, t := range to {
		_ = s.send(frame, t, via) // it is counted and logged
	}
}

// send sends a frame in a datagram if it fits, and otherwise over TCP. It does not keep the frame.
func (s *sender) send(frame []byte, to target, via string) error {
	if len(frame)+s.aroundFrame() > maxDatagram {
		s.sendByTCP(to, slices.Clone(frame))
		return nil
	}
	err := s.shortcut.send(to.node, frame)
	s.count(to, via, frame, err)
	return err
}

// canRelay reports whether memberlist can pack a frame into a datagram. It would keep a longer one
// queued forever.
func (s *sender) canRelay(frame []byte) bool {
	return compoundHeader+compoundEntry+len(frame)+s.aroundFrame()-checkedAt <= packedBytes
}

// SendTo sends a packet to one live peer, even one that has no cluster fingerprint yet, in a datagram
// if it fits. The packet may be lost, is not relayed and never counts as a duplicate. The error is
// ErrOversize, ErrUnknownPeer (also for refused peers) or a network error.
func (s *sender) SendTo(name string, packet []byte) error {
	if !s.fits(packet, MaxPacket) {
		return ErrOversize
	}
	t, ok := s.peers.find(name)
	if !ok {
		s.metrics.sendFailed.WithLabelValues(reasonUnknownPeer).Inc()
		return fmt.Errorf("send to %q: %w", name, ErrUnknownPeer)
	}
	if err := s.send(s.encodeFrame(kindUnicast, packet), t, viaUnicastOut); err != nil {
		return fmt.Errorf("send to %q: %w", name, err)
	}
	return nil
}

// SendReliable sends a packet to one live peer over TCP, in the background. Failures
// are only counted: a packet over MaxLong, an unknown peer, too many sends in flight to
// that peer, or a network error.
func (s *sender) SendReliable(name string, packet []byte) {
	if !s.fits(packet, MaxLong) {
		return
	}
	if t, ok := s.peers.find(name); ok {
		s.sendByTCP(t, s.encodeFrame(kindUnicast, packet))
	} else {
		s.metrics.sendFailed.WithLabelValues(reasonUnknownPeer).Inc()
	}
}

// sendByTCP sends a frame over TCP, in the background.
func (s *sender) sendByTCP(t target, f []byte) {
	s.shutdownMu.RLock()
	defer s.shutdownMu.RUnlock()
	if s.closed {
		s.metrics.sendFailed.WithLabelValues(reasonClosed).Inc()
		return
	}
	addr := t.node.Address()
	if !s.reliable.tryTake(addr, maxReliable) {
		s.metrics.sendFailed.WithLabelValues(reasonBusy).Inc()
		return
	}
	s.wg.Go(func() {
		defer s.reliable.release(addr)
		s.count(t, viaReliableOut, f, s.ml.Load().SendReliable(t.node, f))
	})
}

func (s *sharedState) encodeFrame(k kind, packet []byte) []byte {
	f := frame{kind: k, fingerprint: s.Fingerprint(), from: s.cfg.Name, packet: packet}
	return f.encode()
}

// Greet sends a packet to a peer even if it belongs to another lineage (a separately bootstrapped
// cluster of the same name). The peer receives it with Via set to [Greeting]. Two lineages use
// greetings to decide which of them continues. The packet may be lost.
func (s *sender) Greet(name string, packet []byte) {
	node := s.peers.greetable(name)
	if node == nil || !s.fits(packet, MaxLong) {
		return
	}
	s.sendAll(s.encodeFrame(kindGreeting, packet), []target{{name: name, node: node}}, viaUnicastOut)
}
