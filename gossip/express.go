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
)

// An express packet shares the gossip port, but passes neither memberlist nor the inbox:
//
//	mark(1) salt(16) number(4) sealed( fingerprint(8) name length(1) name packet ) tag(16)
//
// A sender derives a key of its own from the gossip key and a random salt, and numbers its packets.
// Random nonces would not do: they are safe for 2^32 packets under one key, which a busy cluster
// sends in hours. Without gossip keys nothing is sealed, and there is no tag.
const (
	expressMark   = 245 // memberlist's packets begin with 244, for their label
	saltBytes     = 16
	expressHeader = 1 + saltBytes + 4
	expressFixed  = 8 + 1
	// packetsPerSalt keeps the data under one key far below the bounds of AES-GCM.
	packetsPerSalt = 1 << 24
	// maxOpeners bounds the senders' keys that are remembered. Those in use are soon derived again.
	maxOpeners = 2 * maxPeers
)

type salt [saltBytes]byte

// express sends and receives such packets, without allocating.
type express struct {
	*station
	handler atomic.Pointer[func(from string, packet []byte)]

	sendMu sync.Mutex // guards the next four
	sealer lock
	salt   salt
	number uint32
	out    []byte

	// These belong to the goroutine that reads the socket.
	openers map[salt]*opener
	in      []byte
}

// lock is the cipher of one salt. It has none if gossip is not encrypted.
type lock struct {
	from  []byte // the gossip key
	aead  cipher.AEAD
	nonce [12]byte
}

type opener struct {
	lock
	name string
}

func newLock(key []byte, s salt, cluster string) lock {
	if key == nil {
		return lock{}
	}
	derived, _ := hkdf.Key(sha256.New, key, s[:], "subak express "+cluster, keyBytes) // it fails only for a wrong length
	return *newCipher(derived, key)
}

// OnExpress sets the receiver of what peers give to [Gossip.SendExpress]. It is called on the
// goroutine that reads the socket, so it must be brief. It must not keep the bytes.
func (g *Gossip) OnExpress(receive func(from string, packet []byte)) {
	g.express.handler.Store(&receive)
}

// SendExpress sends a packet of at most MaxPacket bytes in one datagram, at little more than the
// cost of the system call. The packet may be lost or repeated. It reports false if nothing was
// sent: the peer is not live, is of another lineage, or runs an older release; or the transport
// is a custom one.
func (g *Gossip) SendExpress(name string, packet []byte) bool {
	e := g.express
	t, ok := findTarget(*g.peers.targets.Load(), name)
	s := e.sockets.Load()
	if !ok || s == nil || !metaHas(t.node.Meta, flagExpress) || !g.fits(packet, MaxPacket) {
		return false
	}
	e.sendMu.Lock()
	defer e.sendMu.Unlock()
	if err := s.send(e.sealLocked(packet), t.node); err != nil {
		g.count(t, viaUnicastOut, nil, err)
		return false
	}
	return true
}

func (e *express) sealLocked(packet []byte) []byte {
	var key []byte
	if keys := e.keys.inUse(); len(keys) > 0 {
		key = keys[0]
	}
	if e.number%packetsPerSalt == 0 || !bytes.Equal(key, e.sealer.from) {
		_, _ = rand.Read(e.salt[:]) // it never fails
		e.sealer, e.number = newLock(key, e.salt, e.cfg.Cluster), 0
	}
	e.number++
	b := append(append(e.out[:0], expressMark), e.salt[:]...)
	b = binary.BigEndian.AppendUint32(b, e.number)
	b = binary.BigEndian.AppendUint64(b, e.peers.own.Load())
	b = append(append(append(b, byte(len(e.cfg.Name))), e.cfg.Name...), packet...)
	if l := &e.sealer; l.aead != nil {
		b = slices.Grow(b, l.aead.Overhead())
		binary.BigEndian.PutUint32(l.nonce[:], e.number)
		b = l.aead.Seal(b[:expressHeader], l.nonce[:], b[expressHeader:], nil)
	}
	e.out = b
	return b
}

// receiveExpress takes untrusted bytes that begin with the mark.
func (g *Gossip) receiveExpress(b []byte) {
	defer g.recoverPanic()
	handler := g.express.handler.Load()
	if handler == nil {
		return
	}
	if from, packet, reason := g.express.open(b); reason != "" {
		g.metrics.dropped.WithLabelValues(reason).Inc()
	} else {
		(*handler)(from, packet)
	}
}

// open returns the content of a datagram, or why it is dropped.
func (e *express) open(b []byte) (from string, packet []byte, reason string) {
	if len(b) < expressHeader {
		return "", nil, reasonMalformed
	}
	o, plain := e.unseal(b)
	switch {
	case o == nil:
		return "", nil, reasonKey
	case len(plain) < expressFixed || len(plain) < expressFixed+int(plain[8]):
		return "", nil, reasonMalformed
	}
	switch relate(e.peers.own.Load(), binary.BigEndian.Uint64(plain)) {
	case foreign:
		return "", nil, reasonFingerprint
	case provisional:
		return "", nil, reasonProvisional
	case sameLineage:
	}
	name, packet := plain[expressFixed:][:plain[8]], plain[expressFixed+int(plain[8]):]
	if o.name == "" || o.name != string(name) {
		if !validName(string(name)) {
			return "", nil, reasonMalformed
		}
		o.name = string(name)
	}
	return o.name, packet, ""
}

// unseal returns nil unless a key that is in force opens the datagram.
func (e *express) unseal(b []byte) (*opener, []byte) {
	s, keys := salt(b[1:]), e.keys.inUse()
	if o := e.openers[s]; o != nil {
		if o.aead != nil && !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, o.from) }) {
			return nil, nil
		}
		return e.try(o, b)
	}
	if len(keys) == 0 {
		keys = [][]byte{nil}
	}
	for _, key := range keys {
		if o, plain := e.try(&opener{lock: newLock(key, s, e.cfg.Cluster)}, b); o != nil {
			if e.openers == nil || len(e.openers) >= maxOpeners {
				e.openers = map[salt]*opener{}
			}
			e.openers[s] = o
			return o, plain
		}
	}
	return nil, nil
}

func (e *express) try(o *opener, b []byte) (*opener, []byte) {
	if o.aead == nil {
		return o, b[expressHeader:]
	}
	copy(o.nonce[:], b[1+saltBytes:expressHeader])
	plain, err := o.aead.Open(e.in[:0], o.nonce[:], b[expressHeader:], nil) // not in place: a failure wipes the output
	if err != nil {
		return nil, nil
	}
	e.in = plain
	return o, plain
}
