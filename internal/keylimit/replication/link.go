package replication

import (
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This part carries items to one peer over datagrams that may be lost, repeated or reordered.
//
// Items are packed into numbered packets, which are sent until the peer acknowledges them. The
// peer takes each packet at most once, in any order. So an ask is never counted twice, and its
// answer is repeated unchanged.
//
// Every packet echoes the peer's newest time stamp. That measures the round trip, and shows that
// packets pass in both directions. A *life* is one run of a process. A link believes in a new life
// of its peer only on a fresh echo, so a late packet of an earlier one changes nothing.
//
// A Link is told the time, in ns, and is not safe for concurrent use.

const (
	// MaxLinkBody is the most bytes of items in a packet. With the header it fits an MTU of 1280.
	MaxLinkBody = 1000
	// window is the most packets between the oldest that is unacknowledged and the newest.
	window = 64
	// bulkWindow is the part of it that copies of whole slots may fill.
	bulkWindow = 24
	// ackDelay is how long an acknowledgement waits for a packet to ride on, and ackEvery for how
	// many packets.
	ackDelay = int64(10 * time.Millisecond)
	ackEvery = 8
	// resendAfter is added to twice the round trip.
	resendAfter = 3 * ackDelay
	// maxEchoAge is the age up to which an echo proves a life.
	maxEchoAge = int64(3 * time.Second)
	// The shortest round trip is remembered for one or two of these spans.
	rttSpan = int64(10 * time.Second)
	// A link is measured for this long before its peer can be far. A node that starts is busy, and
	// its first round trips are slow.
	farAfter = int64(3 * time.Second)
)

// Link is the exchange with one peer.
type Link struct {
	self, peerIncarnation uint64 // life is the peer's, 0 until it is known

	queue   [][]byte // bodies that have not been sent; the last may grow
	flight  []packet // by rising number
	free    [][]byte
	nextSeq uint64

	ack, ackSet uint64
	unacked     int   // packets that arrived since the last one left
	ackDue      int64 // valid if there are any

	stamp, stampAt     int64 // the peer's newest stamp, and when it came
	receivedAt, echoed int64 // when a packet came last; the newest own stamp that came back
	rtt                int64 // smoothed
	minRTT             [2]int64
	minRTTSince        int64
	measured           bool // for farAfter
}

type packet struct {
	seq             uint64
	body            []byte
	first, resendAt int64 // when it was sent first; when it is due again
}

// NewLink returns the link of the life self to a peer that it has not heard yet. Numbers begin at the
// clock, so that they go on rising for a peer that remembers an earlier link.
func NewLink(self uint64, now int64) *Link { return &Link{self: self, nextSeq: 1 + uint64(now)>>12} }

// Add queues an item of at most MaxLinkBody bytes.
func (l *Link) Add(item []byte) {
	last := len(l.queue) - 1
	if last < 0 || len(l.queue[last])+len(item) > MaxLinkBody {
		var body []byte
		if n := len(l.free); n > 0 {
			body, l.free = l.free[n-1], l.free[:n-1]
		}
		l.queue = append(l.queue, body)
		last++
	}
	l.queue[last] = append(l.queue[last], item...)
}

// Pop removes the oldest queued body, for a node that is its own peer. It returns nil at the end.
func (l *Link) Pop() []byte {
	if len(l.queue) == 0 {
		return nil
	}
	body := l.queue[0]
	l.queue = slices.Delete(l.queue, 0, 1)
	return body
}

// Abandon gives up all items that have not been acknowledged.
func (l *Link) Abandon() { l.queue, l.flight = nil, nil }

// Backlog returns the number of packets that have not been acknowledged.
func (l *Link) Backlog() int { return len(l.queue) + len(l.flight) }

// HasBulkCapacity reports whether bulk may be added without delaying other items.
func (l *Link) HasBulkCapacity() bool { return l.nextSeq-l.floor()+uint64(len(l.queue)) < bulkWindow }

// Mark returns a value for Delivered that stands for all items added so far.
func (l *Link) Mark() uint64 { return l.nextSeq + uint64(len(l.queue)) }

// Delivered reports whether all items before a mark were acknowledged, or abandoned.
func (l *Link) Delivered(mark uint64) bool { return l.floor() >= mark || l.Backlog() == 0 }

func (l *Link) floor() uint64 {
	if len(l.flight) > 0 {
		return l.flight[0].seq
	}
	return l.nextSeq
}

// Send emits the packets that are due: new ones, lost ones, an acknowledgement.
func (l *Link) Send(now int64, emit func(h wire.Header, body []byte)) {
	timeout := 2*l.rtt + resendAfter
	for i := range l.flight {
		if p := &l.flight[i]; now >= p.resendAt {
			p.resendAt = now + max(timeout, (now-p.first)/4) // a stalled peer must not wake up to a flood
			emit(l.Header(now, p.seq), p.body)
		}
	}
	for len(l.queue) > 0 && l.nextSeq-l.floor() < window {
		p := packet{l.nextSeq, l.Pop(), now, now + timeout}
		l.flight = append(l.flight, p)
		l.nextSeq++
		emit(l.Header(now, p.seq), p.body)
	}
	if l.unacked >= ackEvery || l.unacked > 0 && now >= l.ackDue {
		emit(l.Header(now, 0), nil)
	}
}

// Busy reports whether Send has something to do, now or later.
func (l *Link) Busy() bool { return l.unacked > 0 || l.Backlog() > 0 }

// Header returns the header of a packet that leaves now. seq is 0 for one that may be lost.
func (l *Link) Header(now int64, seq uint64) wire.Header {
	l.unacked = 0
	return wire.Header{
		From: l.self, To: l.peerIncarnation, Stamp: now, Echo: l.stamp, EchoDelay: time.Duration(now - l.stampAt),
		Seq: seq, Floor: l.floor(), Ack: l.ack, AckSet: l.ackSet,
	}
}

// LinkArrival is what a packet's header means.
type LinkArrival struct {
	Unverified bool // its life is unproven: send it Reply, and ignore the items
	Restarted  bool // it is the first of a new life; what was queued for the old one is gone
	New        bool // its items have not been seen before
	Newest     bool // no later packet has been seen
}

// Reply returns the header that lets a stranger believe in this node.
func (l *Link) Reply(now int64, to *wire.Header) wire.Header {
	return wire.Header{From: l.self, To: to.From, Stamp: now, Echo: to.Stamp}
}

// Receive takes in a header.
func (l *Link) Receive(now int64, h *wire.Header) (a LinkArrival) {
	if h.To != l.self || h.Echo > now || h.From != l.peerIncarnation && (h.Echo <= l.echoed || now-h.Echo > maxEchoAge) {
		return LinkArrival{Unverified: true}
	}
	if a.Restarted = h.From != l.peerIncarnation; a.Restarted {
		l.Abandon()
		l.peerIncarnation, l.ack, l.ackSet, l.stamp = h.From, 0, 0, 0
	}
	l.receivedAt = now
	if a.Newest = h.Stamp >= l.stamp; a.Newest {
		l.stamp, l.stampAt = h.Stamp, now
	}
	if h.Echo > l.echoed {
		l.echoed = h.Echo
		l.measure(now, max(1, now-h.Echo-int64(h.EchoDelay)))
	}
	l.flight = slices.DeleteFunc(l.flight, func(p packet) bool {
		done := p.seq < h.Ack || h.AckSet>>(p.seq-h.Ack)&1 != 0
		if done && len(l.free) < window {
			l.free = append(l.free, p.body[:0])
		}
		return done
	})
	a.New = l.accept(now, h)
	return a
}

func (l *Link) accept(now int64, h *wire.Header) bool {
	if h.Floor > l.ack {
		l.ack, l.ackSet = h.Floor, l.ackSet>>(h.Floor-l.ack)
	}
	if h.Seq == 0 {
		return true
	}
	if l.unacked++; l.unacked == 1 {
		l.ackDue = now + ackDelay
	}
	//mutant:ask-once set false
	if h.Seq < l.ack || h.Seq-l.ack >= window || l.ackSet>>(h.Seq-l.ack)&1 != 0 {
		return false
	}
	l.ackSet |= 1 << (h.Seq - l.ack)
	n := bits.TrailingZeros64(^l.ackSet)
	l.ack, l.ackSet = l.ack+uint64(n), l.ackSet>>n
	return true
}

func (l *Link) measure(now, rtt int64) {
	if l.rtt == 0 {
		l.rtt, l.minRTT, l.minRTTSince = rtt, [2]int64{rtt, rtt}, now
	}
	l.measured = l.measured || now-l.minRTTSince > farAfter
	if now-l.minRTTSince > rttSpan {
		l.minRTT, l.minRTTSince = [2]int64{rtt, l.minRTT[0]}, now
	}
	l.rtt += (min(rtt, maxEchoAge) - l.rtt) / 8
	l.minRTT[0] = min(l.minRTT[0], rtt)
}

// PeerIncarnation returns the peer's incarnation, or 0 while it is not known.
func (l *Link) PeerIncarnation() uint64 { return l.peerIncarnation }

// RTT returns the usual round trip.
func (l *Link) RTT() int64 { return l.rtt }

// Distance returns the shortest round trip lately. A busy machine does not change it.
func (l *Link) Distance() int64 { return min(l.minRTT[0], l.minRTT[1]) }

// Farther reports whether the distance is known to be above a bound.
func (l *Link) Farther(than int64) bool {
	//mutant:measure-first set true at 1
	return l.measured && l.Distance() > than
}

// Live reports whether packets have passed in both directions, if they are sent well within every
// span of silence.
func (l *Link) Live(now, silence int64) bool {
	silence += 2 * l.Distance()
	return l.peerIncarnation != 0 && now-l.receivedAt < silence && now-l.echoed < 2*silence
}

// ReceivedSince reports whether a packet of the peer has arrived after an instant.
func (l *Link) ReceivedSince(t int64) bool { return l.receivedAt > t }

// Overdue reports whether the peer has left a packet unanswered, and said nothing else, for longer
// than two round trips and some patience.
func (l *Link) Overdue(now, grace int64) bool {
	return len(l.flight) > 0 && now-max(l.receivedAt, l.flight[0].first) > 2*l.rtt+grace
}

// DiscountStall tells the link that this node did not run for a while, so that it does not blame the peer.
func (l *Link) DiscountStall(stall int64) {
	if l.peerIncarnation != 0 {
		l.receivedAt += stall
		l.echoed += stall
	}
}
