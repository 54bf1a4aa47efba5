package gossip

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

const (
	// maxOpeners bounds the cache of senders' derived keys. A full cache is cleared, and the keys
	// in use are derived again.
	maxOpeners = 2 * maxPeers
	// maxUnopened is the length of each queue of datagrams that are waiting for their decryption
	// key to be derived.
	maxUnopened = 256
	// expressMax is the size of the largest express datagram.
	expressMax = expressHeader + expressFixed + MaxName + relayHeader + MaxPacket + 16
	// derivePause is the delay after a datagram that no key decrypts. Anybody can send such
	// datagrams, and the delay limits them to a thousand key derivations per second.
	derivePause = time.Millisecond
)

// receive handles an untrusted datagram that begins with expressMark. It runs on the
// goroutine that reads the socket and must be fast. So if the datagram's key has yet to be derived,
// it queues the datagram for deriveLoop.
func (e *express) receive(b []byte, from netip.AddrPort) {
	switch {
	case len(b) < expressHeader || len(b) > expressMax:
		e.drop(reasonMalformed)
	case !e.receiveKnownSalt(b):
		queue := e.fromOthers
		if e.isPeerAddress(from) {
			queue = e.fromPeers
		}
		if len(queue) == cap(queue) {
			e.drop(reasonBusy)
			return
		}
		offer(queue, slices.Clone(b))
	}
}

func (e *express) drop(reason string) { e.metrics.dropped.WithLabelValues(reason).Inc() }

func (e *express) isPeerAddress(at netip.AddrPort) bool {
	return slices.ContainsFunc(*e.peers.targets.Load(), func(t target) bool {
		if t.node.Port != at.Port() {
			return false
		}
		addr, _ := netip.AddrFromSlice(t.node.Addr)
		return addr.Unmap() == at.Addr().Unmap()
	})
}

// receiveKnownSalt decrypts and handles a datagram. It returns false, and does nothing, if the key
// for the datagram's salt has not been derived yet.
func (e *express) receiveKnownSalt(b []byte) (known bool) {
	defer e.recoverPanic()
	e.receiveMu.Lock()
	defer e.receiveMu.Unlock()
	if known = e.openers[salt(b[1:])] != nil; !known {
		return false
	}
	s, packet, reason := e.openLocked(b)
	if reason == "" {
		number := binary.BigEndian.Uint32(b[1+saltBytes:])
		sequence := uint64(binary.BigEndian.Uint32(b[1+sessionBytes:]))<<32 | uint64(number%(1<<kindShift))
		reason = e.admitLocked(s, expressKind(number>>kindShift), sequence, packet)
	}
	if reason != "" {
		e.drop(reason)
	}
	return true
}

// deriveLoop derives the keys for datagrams that arrived with an unknown salt, and then handles
// those datagrams.
func (e *express) deriveLoop() {
	for {
		var b []byte
		select {
		case <-e.ctx.Done():
			return
		case b = <-e.fromPeers:
		case b = <-e.fromOthers:
		}
		switch {
		case e.receiveKnownSalt(b):
		case e.derive(b):
			e.receiveKnownSalt(b)
		default:
			e.drop(reasonKey)
			e.pause(derivePause)
		}
	}
}

// derive tries each gossip key with the datagram's salt, and caches the derived key that decrypts
// the datagram.
func (e *express) derive(b []byte) bool {
	s := salt(b[1:])
	for _, key := range e.keys.accepted() {
		l := newExpressKey(key, s, e.cfg.Cluster)
		if _, ok := l.unseal(nil, b); !ok {
			continue
		}
		e.receiveMu.Lock()
		if len(e.openers) >= maxOpeners {
			clear(e.openers)
		}
		e.openers[s] = &l
		e.receiveMu.Unlock()
		return true
	}
	return false
}

// unseal appends the decrypted content of datagram b to a buffer. It does not decrypt in place,
// because a failed attempt wipes the output, and the caller may want to try another key.
func (l *sealKey) unseal(to, b []byte) (plain []byte, ok bool) {
	if l.aead == nil {
		return append(to, b[expressHeader:]...), true
	}
	copy(l.nonce[:], b[1+saltBytes:expressHeader])
	plain, err := l.aead.Open(to, l.nonce[:], b[expressHeader:], nil)
	return plain, err == nil
}

// openLocked decrypts a datagram with a known salt. It returns the sender's session and the
// content, or the reason for dropping the datagram.
func (e *express) openLocked(b []byte) (s *session, packet []byte, reason string) {
	l := e.openers[salt(b[1:])]
	if l.aead != nil && !e.keys.has(l.from) {
		return nil, nil, reasonKey
	}
	plain, ok := l.unseal(e.in[:0], b)
	if !ok {
		return nil, nil, reasonKey
	}
	e.in = plain
	if len(plain) < expressFixed || len(plain) < expressFixed+int(plain[8]) {
		return nil, nil, reasonMalformed
	}
	switch relate(e.peers.own.Load(), binary.BigEndian.Uint64(plain)) {
	case foreign:
		return nil, nil, reasonFingerprint
	case provisional:
		return nil, nil, reasonProvisional
	case sameLineage:
	}
	name, packet := plain[expressFixed:][:plain[8]], plain[expressFixed+int(plain[8]):]
	if s = e.sessionLocked(sessionID(b[1:]), name); s == nil {
		return nil, nil, reasonMalformed
	}
	return s, packet, ""
}
