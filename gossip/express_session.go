package gossip

import (
	"bytes"
	"crypto/rand"
	"maps"
	"slices"
	"time"
)

// This file protects express packets against replay. Encryption shows who made a packet, but not
// when. A replayed packet could restore the hash secret of an earlier cluster, or an override that
// has ended. So a packet is delivered only if
//
//   - its sender is a live peer,
//   - its session has returned a random challenge, which only a running process can do, and
//   - its sequence number is recent, and has not been seen (the window of RFC 4303, section 3.4.3).
//
// No clocks are compared.
const (
	// windowSize is the replay window: by how many sequence numbers a packet may be reordered. A
	// sender uses one sequence for all its peers.
	windowSize = 4096
	// maxBuffered is how many packets from a new sender process (session) are buffered until that
	// process responds to the anti-replay challenge, which takes one round trip.
	maxBuffered = 32
	// An unanswered anti-replay challenge is resent when another packet of the session arrives. The pause is at least
	// challengeEvery and doubles, since a peer that is merely busy responds to each. It expires after challengeFor.
	challengeEvery = 50 * time.Millisecond
	challengeFor   = 5 * time.Second
	// maxSessions bounds the session table, which also holds the sessions of processes that have
	// ended.
	maxSessions = 2 * maxPeers
)

type sessionID [sessionBytes]byte

// session is the receiver's replay state for one process of a peer.
type session struct {
	name    string
	seen    window
	proven  bool
	pending *challenge // nil unless a challenge is outstanding
}

type challenge struct {
	nonce      [16]byte
	made, sent time.Time
	buffered   []bufferedPacket
}

type bufferedPacket struct {
	sequence uint64
	kind     expressKind
	packet   []byte
}

// sessionLocked finds or creates the session id. It returns nil if name is invalid, or differs from
// the name in the session's earlier packets.
func (e *express) sessionLocked(id sessionID, name []byte) *session {
	s := e.sessions[id]
	if s == nil && validName(string(name)) {
		if len(e.sessions) >= maxSessions {
			clear(e.sessions) // senders that are still running only have to pass a new challenge
		}
		s = &session{name: string(name)}
		e.sessions[id] = s
		if e.peers.isOutdated(s.name) { // a new process, which may have been upgraded
			e.peers.setShownOutdated(s.name, false)
		}
	}
	if s == nil || s.name != string(name) {
		return nil
	}
	return s
}

// admitLocked applies the replay checks to an authentic packet and handles it. It returns the
// reason for dropping the packet, or "".
func (e *express) admitLocked(s *session, kind expressKind, sequence uint64, packet []byte) (reason string) {
	peer, live := findTarget(*e.peers.targets.Load(), s.name)
	switch {
	case !live:
		return reasonUnknownPeer
	case !s.seen.add(sequence):
		return reasonReplay
	// Respond even if the sender has not passed this node's challenge, or two new peers would
	// deadlock.
	case kind == expressChallenge:
		e.sendDirect(peer, expressProof, packet)
	case kind == expressProof:
		e.takeProofLocked(s, peer, packet)
	case kind > expressFromRelay:
		return reasonMalformed
	case s.proven:
		return e.acceptLocked(peer, kind, packet)
	default:
		e.bufferLocked(s, peer, bufferedPacket{sequence, kind, slices.Clone(packet)})
	}
	return ""
}

// bufferLocked buffers a packet from a sender process that has not yet passed the anti-replay
// challenge, and sends the challenge. If the buffer is full, the oldest packet is dropped.
func (e *express) bufferLocked(s *session, peer target, p bufferedPacket) {
	// The path works, so no relay is needed. A replayed packet can only delay the search for one.
	peer.route.unanswered.Store(0)
	now := time.Now()
	if s.pending == nil || now.Sub(s.pending.made) > challengeFor {
		s.pending = &challenge{made: now}
		_, _ = rand.Read(s.pending.nonce[:]) // it never fails
	}
	c := s.pending
	if c.buffered = append(c.buffered, p); len(c.buffered) > maxBuffered {
		c.buffered = slices.Delete(c.buffered, 0, 1)
		e.drop(reasonUnproven)
	}
	if now.Sub(c.sent) >= max(challengeEvery, c.sent.Sub(c.made)) {
		c.sent = now
		e.sendDirect(peer, expressChallenge, c.nonce[:])
	}
}

// takeProofLocked handles a peer's response to the anti-replay challenge, and delivers the buffered
// packets that are still within the replay window. It deletes the peer's other sessions, because a
// peer runs only one process at a time. Further packets of those sessions would need a new
// challenge.
func (e *express) takeProofLocked(s *session, peer target, nonce []byte) {
	c := s.pending
	if c == nil || !bytes.Equal(nonce, c.nonce[:]) || time.Since(c.made) > challengeFor {
		return
	}
	maps.DeleteFunc(e.sessions, func(_ sessionID, other *session) bool { return other != s && other.name == s.name })
	s.proven, s.pending = true, nil
	for _, p := range c.buffered {
		reason := reasonReplay
		if s.seen.covers(p.sequence) {
			reason = e.acceptLocked(peer, p.kind, p.packet)
		}
		if reason != "" {
			e.drop(reason)
		}
	}
}

// window records which of the last windowSize sequence numbers have been seen.
type window struct {
	newest uint64
	bits   [windowSize / 64]uint64 // by sequence number modulo windowSize
}

// covers reports whether sequence number n is within the window or newer.
func (w *window) covers(n uint64) bool { return n > w.newest || w.newest-n < windowSize }

// add records sequence number n. It returns false if n has been seen or is too old.
func (w *window) add(n uint64) bool {
	if !w.covers(n) {
		return false
	}
	if n > w.newest && n-w.newest >= windowSize {
		w.newest, w.bits = n, [len(w.bits)]uint64{}
	}
	for w.newest < n {
		w.newest++
		w.bits[w.newest%windowSize/64] &^= 1 << (w.newest % 64)
	}
	word, bit := &w.bits[n%windowSize/64], uint64(1)<<(n%64)
	unseen := *word&bit == 0
	*word |= bit
	return unseen
}
