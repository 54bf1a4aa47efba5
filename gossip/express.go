package gossip

import (
	"bytes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// An express packet is a low-latency datagram that shares the gossip port, but bypasses memberlist
// and the inbox:
//
//	mark(1) salt(16) number(4) sealed( fingerprint(8) name length(1) name packet ) tag(16)
//
// A sender derives its own key from the gossip key and a salt, and uses its packet number as the
// nonce. Random nonces are not enough: they are safe for 2^32 packets under one key, which a busy
// cluster sends in hours. Without gossip keys nothing is encrypted, and there is no tag.
//
// The salt is a random session ID(12), which lasts as long as the process, and an increasing
// generation(4). The top bits of the number give the packet's kind. express_receive.go decrypts
// packets, and express_session.go protects against replay.
const (
	expressMark   = 245 // memberlist's packets begin with 244, for their label
	saltBytes     = 16
	sessionBytes  = 12
	expressHeader = 1 + saltBytes + 4
	expressFixed  = 8 + 1
	// packetsPerSalt is the number of packets after which a sender changes its salt, and so its
	// derived key. It keeps the data encrypted under one key far below the limits of AES-GCM.
	packetsPerSalt = 1 << 24
	kindShift      = 28
)

// expressKind is the type of an express (low-latency) packet.
type expressKind uint32

const (
	expressData      expressKind = iota
	expressChallenge             // carries a random nonce
	expressProof                 // returns the nonce of a challenge
	expressProbe
	expressProbeReply
	expressToRelay
	expressFromRelay
)

type salt [saltBytes]byte

// express sends and receives express packets, without allocating.
type express struct {
	*sharedState
	handler atomic.Pointer[func(from string, packet []byte)]
	began   time.Time
	checks  chan *pathCheck // new path checks, for checkLoop

	earlyProbes, lateProbes *rate.Limiter // see earlyRounds

	sendMu sync.Mutex // guards the next four
	sealer sealKey
	salt   salt
	number uint32
	out    []byte

	// Received datagrams with an unknown salt wait in these queues until their decryption key has
	// been derived. Datagrams from the address of a live peer have their own queue, so that a flood
	// from other addresses cannot crowd out a new peer's first packets.
	fromPeers, fromOthers chan []byte

	receiveMu sync.Mutex // guards the rest, and is held while the handler runs
	openers   map[salt]*sealKey
	sessions  map[sessionID]*session
	in        []byte
}

func newExpress(s *sharedState) express {
	var first salt
	_, _ = rand.Read(first[:sessionBytes]) // it never fails
	return express{
		sharedState: s, salt: first, fromPeers: make(chan []byte, maxUnopened), fromOthers: make(chan []byte, maxUnopened),
		openers: map[salt]*sealKey{}, sessions: map[sessionID]*session{}, began: time.Now(), checks: make(chan *pathCheck, maxPeers),
		earlyProbes: rate.NewLimiter(candidateProbeRate, earlyProbeBurst), lateProbes: rate.NewLimiter(candidateProbeRate, lateProbeBurst),
	}
}

// sealKey is the cipher derived for one salt. aead is nil if gossip is not encrypted.
type sealKey struct {
	from  []byte // the gossip key from which the cipher was derived
	aead  cipher.AEAD
	nonce [12]byte
}

func newExpressKey(key []byte, s salt, cluster string) sealKey {
	return deriveKey(key, s[:], "subak express "+cluster)
}

func deriveKey(key, salt []byte, purpose string) sealKey {
	if key == nil {
		return sealKey{}
	}
	derived, _ := hkdf.Key(sha256.New, key, salt, purpose, keyBytes) // it fails only for a wrong length
	return *newCipher(derived, key)
}

// OnExpress sets the handler for packets that peers send with [Gossip.SendExpress]. Calls do not
// overlap, and most are made on the goroutine that reads the socket, so the handler must be fast.
// It must not keep the bytes. It gets only packets of live peers, and each at most once.
func (e *express) OnExpress(receive func(from string, packet []byte)) {
	e.handler.Store(&receive)
}

// SendExpress sends a packet of at most MaxPacket bytes in one datagram, at little more than the
// cost of the system call. The packet may be lost. It returns false if nothing was sent: the peer
// is not live, is refused, or belongs to another lineage (cluster identity).
//
// If the peer stops responding directly but another peer can reach it, packets are relayed through
// that peer. A packet of up to 1113 bytes fits an MTU of 1280, also when it is relayed.
func (e *express) SendExpress(name string, packet []byte) bool {
	t, ok := findTarget(*e.peers.targets.Load(), name)
	return ok && e.fits(packet, MaxPacket) && e.sendData(t, packet)
}

func (e *express) sendDirect(t target, kind expressKind, packet []byte) bool {
	e.sendMu.Lock()
	defer e.sendMu.Unlock()
	if err := e.sendDatagram(e.sealLocked(kind, packet), t.node); err != nil {
		e.count(t, viaUnicastOut, nil, err)
		return false
	}
	return true
}

func (e *express) sealLocked(kind expressKind, packet []byte) []byte {
	key := e.keys.sending()
	if e.number%packetsPerSalt == 0 || !bytes.Equal(key, e.sealer.from) {
		generation := e.salt[sessionBytes:]
		binary.BigEndian.PutUint32(generation, binary.BigEndian.Uint32(generation)+1)
		e.sealer, e.number = newExpressKey(key, e.salt, e.cfg.Cluster), 0
	}
	e.number++
	number := uint32(kind)<<kindShift | e.number
	b := append(append(e.out[:0], expressMark), e.salt[:]...)
	b = binary.BigEndian.AppendUint32(b, number)
	b = binary.BigEndian.AppendUint64(b, e.peers.own.Load())
	b = append(append(append(b, byte(len(e.cfg.Name))), e.cfg.Name...), packet...)
	if l := &e.sealer; l.aead != nil {
		b = slices.Grow(b, l.aead.Overhead())
		binary.BigEndian.PutUint32(l.nonce[:], number)
		b = l.aead.Seal(b[:expressHeader], l.nonce[:], b[expressHeader:], nil)
	}
	e.out = b
	return b
}
