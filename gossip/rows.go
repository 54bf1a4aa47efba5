package gossip

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// resendAfter is the delay after which a changed gossip row is sent a second time to peers with
	// high packet loss.
	resendAfter = 25 * time.Millisecond
	maxResends  = 64
)

// rows publishes this node's rows and state, and deduplicates and relays the rows of its peers.
type rows struct {
	*sharedState
	sender   *sender
	receiver *receiver
	joiner   *joiner

	seen    *seenTable
	relay   *relayQueue
	resends chan resend
	state   atomic.Pointer[[]byte]
}

type resend struct {
	due    time.Time
	frames [][]byte // one for each peer, or one for all
	to     []target
}

// Publish sends this node's row to every live peer immediately, and queues it for relay in place of
// the previous row. If changed is set, lossy peers get it again 25 ms later (see "Loss" in the
// package comment). A packet over MaxPacket is counted and dropped. A node without a fingerprint
// publishes nothing. A packet that fits no datagram (see Overhead) goes over TCP, and is not relayed.
// packet is not kept.
func (x *rows) Publish(packet []byte, changed bool) {
	if x.Fingerprint() == 0 || !x.fits(packet, MaxPacket) {
		return
	}
	key, order, keyed := x.cfg.Key(packet)
	if keyed {
		x.seen.record(key, order, time.Now())
	}
	f := frame{kind: kindRow, fingerprint: x.Fingerprint(), from: x.cfg.Name, packet: packet}
	targets := *x.peers.targets.Load()
	x.sendRow(f.encode(), targets)
	if keyed {
		x.queueRelay(key, &f)
	}
	if changed {
		x.queueResend(&f, targets)
	}
}

// PublishEach sends this node's row to every live peer immediately, in a separate encoding for each
// peer. It calls packet to get each encoding; the argument lossy says that rows to that peer are
// often lost (see "Loss" in the package comment). packet may reuse its buffer. If packet returns
// nil, the peer is skipped, and a result over MaxPacket is sent over TCP. Nothing is relayed, since
// only the one peer can use its encoding. changed is as in Publish; without it, the row does not
// signal the receiver's Arrivals.
func (x *rows) PublishEach(changed bool, packet func(name string, lossy bool) []byte) {
	if x.Fingerprint() == 0 {
		return
	}
	again := resend{due: time.Now().Add(resendAfter)}
	f := frame{kind: kindRow, only: true, routine: !changed, fingerprint: x.Fingerprint(), from: x.cfg.Name}
	var b []byte
	for _, t := range *x.peers.targets.Load() {
		f.packet = packet(t.name, t.lossy)
		switch {
		case f.packet == nil:
			continue
		case len(f.packet) > MaxPacket:
			x.sender.SendReliable(t.name, f.packet)
			continue
		}
		b = f.append(b[:0])
		x.sendRow(b, []target{t})
		if changed && t.lossy {
			f.copied = true
			again.frames = append(again.frames, f.encode())
			again.to = append(again.to, t)
			f.copied = false
		}
	}
	x.queue(again)
}

// Lossy reports whether the path to any live peer has high packet loss (see "Loss" in the package
// comment).
func (x *rows) Lossy() bool {
	return slices.ContainsFunc(*x.peers.targets.Load(), func(t target) bool { return t.lossy })
}

// SetState sets the blob that push/pulls send to peers. A blob over MaxState is counted and
// rejected, and the previous one stays. The caller must not modify blob afterwards.
func (x *rows) SetState(blob []byte) {
	if len(blob) > MaxState {
		x.metrics.sendFailed.WithLabelValues(reasonOversize).Inc()
		x.logEvery("state", time.Minute, slog.LevelError, "state not offered to peers: it is over the size limit", "bytes", len(blob), "limit", MaxState)
		return
	}
	x.state.Store(&blob)
}

// takeRow handles a peer's periodic state packet (its row). Unless the packet is a duplicate,
// takeRow delivers it to the inbox and queues it for relay.
func (x *rows) takeRow(f *frame) {
	via, now := Relay, time.Now()
	if f.kind == kindRow {
		via = Direct
		if f.from != x.cfg.Name && x.peers.rowArrived(f.from, f.counter, f.copied, now) {
			x.joiner.requestReconnect(f.from)
		}
	}
	if f.only {
		x.receiver.enqueue(f, via)
		return
	}
	key, order, ok := x.cfg.Key(f.packet)
	if !ok {
		x.receiver.enqueue(f, via)
		return
	}
	switch x.seen.admit(key, order, now, func() bool { return x.receiver.enqueue(f, via) }) {
	case verdictDuplicate:
		x.metrics.duplicates.WithLabelValues(via.String()).Inc()
	case verdictRevived:
		if via != Relay { // relaying it again could loop forever
			x.queueRelay(key, f)
		}
	case verdictFresh:
		x.queueRelay(key, f)
	}
}

// queueRelay queues a published packet so that memberlist passes it on to other peers.
func (x *rows) queueRelay(key string, f *frame) {
	r := frame{kind: kindRelay, fingerprint: f.fingerprint, counter: f.counter, from: f.from, packet: f.packet}
	if b := r.encode(); x.sender.canRelay(b) {
		x.relay.add(key, b)
	} else {
		x.metrics.relayDropped.Inc()
	}
}

// sendRow sends the encoded frame b to each peer, stamped with a per-peer counter from which the
// peer estimates packet loss. The counter is per peer so that a row that was deliberately not sent
// to a peer does not look lost. b is not kept.
func (x *rows) sendRow(b []byte, to []target) {
	for i, t := range to {
		setCounter(b, uint16(t.rows.Add(1)))
		x.sender.sendAll(b, to[i:i+1], viaRowOut)
	}
}

func (x *rows) queueResend(f *frame, targets []target) {
	r := resend{due: time.Now().Add(resendAfter)}
	for _, t := range targets {
		if t.lossy {
			r.to = append(r.to, t)
		}
	}
	f.copied = true
	r.frames = [][]byte{f.encode()}
	x.queue(r)
}

// queue passes r to resendLoop.
func (x *rows) queue(r resend) {
	if len(r.to) == 0 {
		return
	}
	if offer(x.resends, r) {
		x.metrics.resendQueued.Inc()
	} else {
		x.metrics.resendLost.Inc()
	}
}

// resendLoop sends the second copy of changed rows to peers with high packet loss. All copies have
// the same delay, so the queue is already ordered by due time.
func (x *rows) resendLoop() {
	consume(x.ctx, x.resends, func(r resend) {
		if x.pause(time.Until(r.due)) {
			x.sendAgain(r)
		}
	})
}

func (x *rows) sendAgain(r resend) {
	for i := range r.to {
		x.sender.sendAll(r.frames[i%len(r.frames)], r.to[i:i+1], viaCopyOut)
	}
}

// maxRelay bounds the relay queue, in packets; one per key, so this is also
// the number of keys whose newest packet can wait for relay.
const maxRelay = 2048

// relayQueue holds the rows that this node relays for other nodes and for itself, at most one (the
// newest) per key. memberlist piggybacks the queued rows on its own packets. A row stays queued
// until it has been sent as often as memberlist's transmit limit says: a multiplier times log10 of
// the number of nodes.
type relayQueue struct {
	q       memberlist.TransmitLimitedQueue
	metrics *metrics
}

func newRelayQueue(mult int, nodes func() int, m *metrics) *relayQueue {
	return &relayQueue{q: memberlist.TransmitLimitedQueue{NumNodes: nodes, RetransmitMult: mult}, metrics: m}
}

// add queues an encoded relay frame; it replaces the one of the same key.
func (r *relayQueue) add(key string, frame []byte) {
	r.q.QueueBroadcast(&relayed{key: key, frame: frame})
	r.metrics.relayQueued.Inc()
	if over := r.q.NumQueued() - maxRelay; over > 0 {
		r.metrics.relayDropped.Add(float64(over))
		r.q.Prune(maxRelay)
	}
}

// take returns queued frames that fit in the rest of a datagram.
func (r *relayQueue) take(overhead, limit int) [][]byte {
	out := r.q.GetBroadcasts(overhead, limit)
	for _, f := range out {
		r.metrics.sent(viaRelayOut, len(f))
	}
	return out
}

// relayed is a memberlist.NamedBroadcast.
type relayed struct {
	key   string
	frame []byte
}

func (b *relayed) Name() string    { return b.key }
func (b *relayed) Message() []byte { return b.frame }
func (b *relayed) Finished()       {}

// Invalidates says that a packet replaces the earlier one of its key.
func (b *relayed) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(*relayed)
	return ok && o.key == b.key
}
