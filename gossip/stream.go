package gossip

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A stream is an encrypted TCP connection to the gossip port that bypasses memberlist:
//
//	caller: mark(1) salt(16)
//	callee: salt(16)
//	both:   records, each length(4) sealed( bytes ) tag(16)
//
// Each direction has its own key, derived from a gossip key and both salts, and numbers its
// records. Since both sides contribute a random salt, a recorded stream cannot be replayed to
// either. The caller's first record is its introduction, which the callee tries to decrypt with
// each of its keys:
//
//	fingerprint(8) cluster " " callee " " caller [ " " target ]
//
// With a target, the callee is a relay (express_route.go). It connects to the target and copies
// bytes both ways, and the caller makes a second handshake, with the target, inside the first
// stream.
//
// Without gossip keys nothing is encrypted, and there is no tag.
const (
	streamMark = 246 // memberlist's streams begin with 244, for their label
	// maxRecord bounds the content of a record, and so the two buffers of a stream.
	maxRecord       = 64 << 10
	maxIntroduction = 8 + 4*MaxName + 3
	recordHeader    = 4
	// maxRelayedStreams bounds the streams that a node relays at once from one peer to one other.
	maxRelayedStreams = 16
	tagBytes          = 16
	// handshakeTimeout bounds the connection attempt, and then the handshake. It allows for two lost SYNs.
	handshakeTimeout = 5 * time.Second
)

var (
	errBadRecord = errors.New("gossip stream: a record is too long or cannot be decrypted")
	errOwnSalt   = errors.New("gossip stream: the other side has sent back this node's own salt")
	errRevoked   = errors.New("gossip stream: its key was removed, or this node has changed its lineage")
)

// streams opens, accepts and relays streams.
type streams struct {
	*sharedState
	proxyPort
	serve          atomic.Pointer[func(from string, stream io.ReadWriteCloser)]
	relayedStreams peerSlots // by caller and target
}

// OnStream sets the function that serves the streams that peers open with [Gossip.OpenStream]. Each
// call has its own goroutine, and the stream is closed when it returns. It must return once the stream
// fails, because Close waits for it.
func (x *streams) OnStream(serve func(from string, stream io.ReadWriteCloser)) {
	x.serve.Store(&serve)
}

// OpenStream opens an encrypted, reliable byte stream to a live peer of this lineage. ctx bounds only
// the opening. The error wraps [ErrUnknownPeer] if there is no such peer.
// A peer that refuses the stream closes it.
//
// One goroutine may read while another writes, and any may close the stream.
func (x *streams) OpenStream(ctx context.Context, name string) (io.ReadWriteCloser, error) {
	t, live := findTarget(*x.peers.targets.Load(), name)
	if !live {
		return nil, ErrUnknownPeer
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	hops := []target{t}
	if relay, live := findTarget(*x.peers.targets.Load(), t.route.relayName()); live {
		hops = []target{relay, t}
	}
	conn, err := x.transport.Load().dialStream(ctx, hops[0].node.Address())
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	s, err := x.introduceAlong(conn, hops)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("gossip stream to %s: %w", t.node.Address(), err)
	}
	return s, nil
}

// introduceAlong performs the stream handshake on conn. If hops has two entries, the first is a
// relay, and the handshake with the target runs inside the stream to that relay.
func (x *streams) introduceAlong(conn io.ReadWriteCloser, hops []target) (s *secureStream, err error) {
	if len(hops) > 1 {
		if conn, err = x.introduce(conn, hops[0].name, " "+hops[1].name); err != nil {
			return nil, err
		}
	}
	return x.introduce(conn, hops[len(hops)-1].name, "")
}

// introduce performs the connecting side of the stream handshake. suffix is appended to the
// introduction: it is empty, or a space and the name of the node to which the callee should relay.
func (x *streams) introduce(conn io.ReadWriteCloser, callee, suffix string) (*secureStream, error) {
	var ours, theirs salt
	_, _ = rand.Read(ours[:]) // it never fails
	if _, err := conn.Write(append([]byte{streamMark}, ours[:]...)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(conn, theirs[:]); err != nil {
		return nil, err
	}
	if theirs == ours { // both directions would use the same key, so this node's own records could be reflected back to it
		return nil, errOwnSalt
	}
	s := x.newStream(conn, x.keys.sending(), ours, theirs)
	_, err := s.Write(append(x.introductionTo(callee, s.fingerprint), x.cfg.Name+suffix...))
	return s, err
}

// introductionTo returns the first part of a stream's opening record: the fingerprint, the cluster
// name and the callee's name. The caller's name is appended to it. Spaces can separate the fields
// because names contain none.
func (x *streams) introductionTo(callee string, fingerprint uint64) []byte {
	return fmt.Appendf(binary.BigEndian.AppendUint64(nil, fingerprint), "%s %s ", x.cfg.Cluster, callee)
}

// serveStream handles an untrusted connection whose first byte, streamMark, has been read.
func (x *streams) serveStream(conn *trackedConn) {
	defer func() { _ = conn.Close() }()
	timeout := time.AfterFunc(handshakeTimeout, func() { _ = conn.Close() })
	s, names, reason := x.authenticate(conn)
	timeout.Stop()
	if reason != "" {
		x.metrics.dropped.WithLabelValues(reason).Inc()
		return
	}
	conn.trust()
	from, to, relayed := strings.Cut(names, " ")
	switch serve := x.serve.Load(); {
	case x.peers.isOutdated(from):
		x.metrics.dropped.WithLabelValues(RefusedOutdated).Inc()
	case relayed:
		x.relayStream(s, from, to)
	case serve != nil && validName(from):
		(*serve)(from, s)
	}
}

// relayStream connects a stream to a live peer until either side closes.
func (x *streams) relayStream(s *secureStream, from, to string) {
	t, live := findTarget(*x.peers.targets.Load(), to)
	pair := from + " " + to
	if !live || !x.relayedStreams.tryTake(pair, maxRelayedStreams) {
		return
	}
	defer x.relayedStreams.release(pair)
	conn, err := x.transport.Load().dialStream(x.ctx, t.node.Address())
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	for _, ends := range [][2]io.ReadWriteCloser{{s, conn}, {conn, s}} {
		copying.Go(func() {
			_, _ = io.Copy(ends[0], ends[1]) // the two sides see any failure as the end of the stream
			_, _ = s.Close(), conn.Close()
		})
	}
	copying.Wait()
}

// authenticate performs the accepting side of the stream handshake. names is the connecting node's
// name, followed by the target's name if this node is to relay. reason is set if the stream is
// refused.
//
// The connecting node need not be a live peer. The handshake proves that it is running, and a node
// that has announced its leave may still need to hand over state.
func (x *streams) authenticate(conn net.Conn) (s *secureStream, names, reason string) {
	var ours, theirs salt
	_, _ = rand.Read(ours[:]) // it never fails
	if _, err := io.ReadFull(conn, theirs[:]); err != nil {
		return nil, "", reasonMalformed
	}
	if _, err := conn.Write(ours[:]); err != nil {
		return nil, "", reasonError
	}
	record, err := readRecord(conn, nil, maxIntroduction)
	if err != nil {
		return nil, "", reasonMalformed
	}
	for _, key := range x.keys.accepted() {
		s = x.newStream(conn, key, ours, theirs)
		introduction, err := s.in.open(slices.Clone(record))
		if err != nil {
			continue
		}
		caller, forUs := bytes.CutPrefix(introduction, x.introductionTo(x.cfg.Name, s.fingerprint))
		if !forUs || s.fingerprint == 0 {
			return nil, "", reasonFingerprint
		}
		return s, string(caller), ""
	}
	return nil, "", reasonKey
}

// secureStream is a connection after the exchange of salts.
type secureStream struct {
	conn        io.ReadWriteCloser
	shared      *sharedState
	fingerprint uint64 // this node's fingerprint at the time of the handshake
	in, out     direction
	unread      []byte // the rest of the last record
}

// direction is the cipher state of one half of a stream.
type direction struct {
	sealKey
	records uint64
	buffer  []byte
}

func (x *streams) newStream(conn io.ReadWriteCloser, key []byte, ours, theirs salt) *secureStream {
	keyOf := func(sender, receiver salt) direction {
		return direction{sealKey: deriveKey(key, slices.Concat(sender[:], receiver[:]), "subak stream "+x.cfg.Cluster)}
	}
	return &secureStream{conn: conn, shared: x.sharedState, fingerprint: x.Fingerprint(), out: keyOf(ours, theirs), in: keyOf(theirs, ours)}
}

// revoked reports whether the stream's key was removed or this node's fingerprint has changed since
// the handshake.
func (s *secureStream) revoked() bool {
	return s.shared.peers.own.Load() != s.fingerprint || s.in.aead != nil && !s.shared.keys.has(s.in.from)
}

func (s *secureStream) Read(b []byte) (n int, err error) {
	for len(s.unread) == 0 {
		if s.in.buffer, err = readRecord(s.conn, s.in.buffer, maxRecord); err != nil {
			return 0, err
		}
		if s.revoked() {
			return 0, errRevoked
		}
		if s.unread, err = s.in.open(s.in.buffer); err != nil {
			return 0, errBadRecord
		}
	}
	n = copy(b, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *secureStream) Write(b []byte) (n int, err error) {
	for content := range slices.Chunk(b, maxRecord) {
		if s.revoked() {
			return n, errRevoked
		}
		if _, err := s.conn.Write(s.out.seal(content)); err != nil {
			return n, err
		}
		n += len(content)
	}
	return n, nil
}

func (s *secureStream) Close() error { return s.conn.Close() }

// readRecord reads a record with at most limit bytes of content, and reuses the buffer.
func readRecord(r io.Reader, buffer []byte, limit uint32) ([]byte, error) {
	buffer = slices.Grow(buffer[:0], recordHeader)[:recordHeader]
	if _, err := io.ReadFull(r, buffer); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(buffer)
	if size > limit+tagBytes {
		return nil, errBadRecord
	}
	buffer = slices.Grow(buffer[:0], int(size))[:size]
	_, err := io.ReadFull(r, buffer)
	return buffer, err
}

func (d *direction) nextNonce() []byte {
	d.records++
	binary.BigEndian.PutUint64(d.nonce[:], d.records)
	return d.nonce[:]
}

// seal returns the next record with its header. It is valid until the next call.
func (d *direction) seal(content []byte) []byte {
	b := slices.Grow(d.buffer[:0], recordHeader+len(content)+tagBytes)[:recordHeader]
	if d.aead == nil {
		b = append(b, content...)
	} else {
		b = d.aead.Seal(b, d.nextNonce(), content, nil)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-recordHeader))
	d.buffer = b
	return b
}

// open decrypts the next record in place.
func (d *direction) open(record []byte) ([]byte, error) {
	if d.aead == nil {
		return record, nil
	}
	return d.aead.Open(record[:0], d.nextNonce(), record, nil)
}
