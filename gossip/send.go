package gossip

import "fmt"

// maxReliable bounds SendReliable calls in flight.
const maxReliable = 64

// sender sends frames to single peers, in a datagram or over TCP.
type sender struct {
	*sharedState
	shortcut *shortcut
	reliable chan struct{} // semaphore that bounds SendReliable calls in flight
}

// Overhead is the number of bytes around a packet in a datagram, without IP and
// UDP headers. A caller that must fit an MTU of 1280 keeps packets under
// 1280 - 48 - Overhead.
func (s *sender) Overhead() int {
	n := frameFixed + len(s.cfg.Name) + 1 /* user message */ + 5 /* checksum */ + 2 + len(s.cfg.Cluster)
	if len(s.cfg.Keys) > 0 {
		n += 29 // version, nonce, tag
	}
	return n
}

func (s *sender) sendAll(frame []byte, to []target, via string) {
	for _, t := range to {
		s.count(t, via, frame, s.shortcut.send(t.node, frame))
	}
}

// SendTo sends a packet in one datagram to one live peer, even one that has no cluster fingerprint
// yet. The packet may be lost, is not relayed and never counts as a duplicate. The error is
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
	f := s.encodeFrame(kindUnicast, packet)
	err := s.shortcut.send(t.node, f)
	s.count(t, viaUnicastOut, f, err)
	if err != nil {
		return fmt.Errorf("send to %q: %w", name, err)
	}
	return nil
}

// SendReliable sends a packet to one live peer over TCP, in the background. Failures
// are only counted: a packet over MaxLong, an unknown peer, too many streams in flight,
// or a network error.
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
	if !offer(s.reliable, struct{}{}) {
		s.metrics.sendFailed.WithLabelValues(reasonBusy).Inc()
		return
	}
	s.wg.Go(func() {
		defer func() { <-s.reliable }()
		s.count(t, viaReliableOut, f, s.ml.Load().SendReliable(t.node, f))
	})
}

func (s *sharedState) encodeFrame(k kind, packet []byte) []byte {
	f := frame{kind: k, fingerprint: s.Fingerprint(), from: s.cfg.Name, packet: packet}
	return f.encode()
}

// Greet sends a packet to a peer even if it belongs to another lineage (a separately bootstrapped
// cluster of the same name). The peer receives it with Via set to [Greeting]. Two lineages use
// greetings to decide which of them continues. The packet may be lost. It is not sent unless
// [Member].Greets is set.
func (s *sender) Greet(name string, packet []byte) {
	node := s.peers.greetable(name)
	if node == nil || !s.fits(packet, MaxLong) {
		return
	}
	f := s.encodeFrame(kindGreeting, packet)
	to := (target{name: name, node: node})
	if len(packet) > MaxPacket {
		s.sendByTCP(to, f)
	} else {
		s.sendAll(f, []target{to}, viaUnicastOut)
	}
}
