package replication

import (
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file implements reliable delivery of items to one peer, over datagrams that may be lost,
// duplicated or reordered.
//
// Items are batched into numbered packets, which are retransmitted until the peer acknowledges
// them. The peer processes each packet at most once, in any order. So a retransmitted token request
// is never counted twice, and its response is retransmitted unchanged.
//
// Every packet echoes the peer's latest timestamp. That measures the round trip, and proves that
// packets pass in both directions. A link accepts a new incarnation (process run) of its peer only
// with a recent echo, so a delayed packet from an earlier incarnation has no effect.
//
// When a peer is declared dead, its packets are abandoned, and the sender never learns whether they
// arrived. An item that must take effect exactly once therefore has a fallback item. An abandoned
// packet keeps its number, and carries the fallback from then on. The peer thus processes either the
// item or its fallback, however long it was unreachable.
//
// Callers pass in the time, in nanoseconds. A Link is not safe for concurrent use.

const (
	// MaxLinkBody is the maximum size of the items in one packet. With the header, a packet fits an
	// MTU of 1280.
	MaxLinkBody = 1000
	// window is the maximum distance between the oldest unacknowledged packet and the newest
	// packet.
	window = 64
	// bulkWindow is how many unacknowledged packets the bulk transfers of counts may fill. The rest of
	// the send window stays free for token requests.
	bulkWindow = 24
	// An acknowledgement is delayed by up to ackDelay or ackEvery packets, so that it can be
	// piggybacked on an outgoing packet.
	ackDelay = int64(10 * time.Millisecond)
	ackEvery = 8
	// resendAfter is added to twice the round trip to get the retransmission timeout.
	resendAfter = 3 * ackDelay
	// maxBackoffWhileHeard bounds the time between retransmissions while packets from the peer arrive.
	maxBackoffWhileHeard = int64(400 * time.Millisecond)
	// maxEchoAge is the maximum age of an echoed timestamp that verifies a new incarnation of the
	// peer.
	maxEchoAge = int64(3 * time.Second)
	// staleAfter is the longest that a packet may wait for a paused process. It is below maxOwnerPause
	// and retryTTL.
	staleAfter = int64(20 * time.Second)
	// The minimum round trip is tracked over a window of one to two times rttSpan.
	rttSpan = int64(10 * time.Second)
	// farAfter is how long the round trip must have been measured before a peer can be classified
	// as too distant to wait for. A starting node is busy, so its first round trips are
	// misleadingly slow.
	farAfter = int64(3 * time.Second)
)

// Link is the reliable channel to one peer.
type Link struct {
	self, peerIncarnation uint64 // the incarnations of this node and of the peer (0 until known)

	queue   []packet // unsent packets; items may be appended to the last one
	flight  []packet // unacknowledged packets, by sequence number
	free    [][]byte
	nextSeq uint64
	bulk    uint64 // the bytes of all bulk items so far

	ack, ackSet uint64
	unacked     int   // packets received since the last packet was sent
	ackDue      int64 // valid if unacked > 0

	stamp, stampAt     int64 // the peer's latest timestamp, and when it arrived
	receivedAt, echoed int64 // when a packet last arrived; the latest local timestamp that the peer has echoed
	contactAt          int64 // echoed, without the time that DiscountStall adds
	rtt, latestRTT     int64 // smoothed; the last sample
	minRTT             [2]int64
	minRTTSince        int64
	measured           bool // the link has been measured for farAfter
}

type packet struct {
	seq             uint64
	bulkBefore      uint64 // Link.bulk before the packet's first item
	body, fallback  []byte
	fallbackAt      int64 // when the first fallback item was added
	first, resendAt int64 // the first transmission, and the next retransmission
}

// NewLink returns a link from this process, whose incarnation is self, to a peer whose incarnation
// is not known yet. The first sequence number is derived from the clock. So if this link replaces
// an earlier one, the peer does not discard the new packets as duplicates.
func NewLink(self uint64, now int64) *Link { return &Link{self: self, nextSeq: 1 + uint64(now)>>12} }

// Add queues an item of at most MaxLinkBody bytes.
func (l *Link) Add(item []byte) { l.add(item, 0) }

// AddBulk is Add for an item of a bulk transfer; see HasBulkCapacity.
func (l *Link) AddBulk(item []byte) {
	l.Add(item)
	l.bulk += uint64(len(item))
}

// AddWithFallback queues an item, and another that replaces it if the packet is abandoned. The
// packet expires if it is not received within maxEchoAge; see Expired.
func (l *Link) AddWithFallback(now int64, item, fallback []byte) {
	p := l.add(item, len(fallback))
	if len(p.fallback) == 0 {
		p.body = slices.Insert(p.body, 0, byte(wire.KindExpiring))
		p.fallback, p.fallbackAt = append(l.buffer(), byte(wire.KindExpiring)), now
	}
	p.fallback = append(p.fallback, fallback...)
}

// KeepTogether makes the next two small items share a packet, so that the peer processes them in their order.
func (l *Link) KeepTogether() {
	const room = 256
	if last := len(l.queue) - 1; last >= 0 && max(len(l.queue[last].body), len(l.queue[last].fallback)) > MaxLinkBody-room {
		l.queue = append(l.queue, packet{body: l.buffer(), bulkBefore: l.bulk})
	}
}

func (l *Link) add(item []byte, fallbackSize int) *packet {
	last := len(l.queue) - 1
	if last < 0 || len(l.queue[last].body)+len(item) > MaxLinkBody || len(l.queue[last].fallback)+fallbackSize > MaxLinkBody {
		l.queue = append(l.queue, packet{body: l.buffer(), bulkBefore: l.bulk})
		last++
	}
	p := &l.queue[last]
	p.body = append(p.body, item...)
	return p
}

func (l *Link) buffer() (b []byte) {
	if n := len(l.free); n > 0 {
		b = l.free[n-1]
		l.free = l.free[:n-1]
	}
	return b
}

func (l *Link) recycle(b []byte) {
	if b != nil && len(l.free) < window {
		l.free = append(l.free, b[:0])
	}
}

// Pop removes and returns the oldest queued packet body, or nil if there is none. A node uses it to
// deliver the items that it sent to itself.
func (l *Link) Pop() []byte {
	if len(l.queue) == 0 {
		return nil
	}
	return l.pop().body
}

func (l *Link) pop() packet {
	p := l.queue[0]
	l.queue = slices.Delete(l.queue, 0, 1)
	return p
}

// Abandon replaces all unacknowledged items by their fallbacks, and drops those that have none.
func (l *Link) Abandon() {
	for _, packets := range [...]*[]packet{&l.flight, &l.queue} {
		*packets = slices.DeleteFunc(*packets, func(p packet) bool { return len(p.fallback) == 0 })
		for i := range *packets {
			p := &(*packets)[i]
			p.body = append(p.body[:0], p.fallback...)
		}
	}
}

// Fallbacks yields the fallback items of each unacknowledged packet that has some, oldest first,
// with the time at which the first was added.
func (l *Link) Fallbacks(yield func(since int64, items []byte) bool) {
	for _, packets := range [...][]packet{l.flight, l.queue} {
		for i := range packets {
			if p := &packets[i]; len(p.fallback) > 0 && !yield(p.fallbackAt, p.fallback) {
				return
			}
		}
	}
}

// SentFallbacks yields the number of each packet with fallbacks that the peer may have processed, with the time at
// which the first was added.
func (l *Link) SentFallbacks(yield func(seq uint64, since int64) bool) {
	for i := range l.flight {
		if p := &l.flight[i]; len(p.fallback) > 0 && !yield(p.seq, p.fallbackAt) {
			return
		}
	}
}

// MoveFallbacks drops all unacknowledged items, and queues their fallbacks on another link.
func (l *Link) MoveFallbacks(to *Link) {
	for _, items := range l.Fallbacks {
		to.Add(items)
	}
	l.queue, l.flight = nil, nil
}

// Expired reports whether a received packet that begins with wire.KindExpiring must be ignored. That
// is the case if it waited in the socket of a paused process.
func (l *Link) Expired(now int64, h *wire.Header) bool {
	return now-h.Echo > maxEchoAge
}

// Stale reports whether a process that has just resumed must ignore a packet, whatever its items. The
// sender has long since repeated them elsewhere, and the receipts that would keep them from taking effect
// twice may have expired. If the sender does still wait, it retransmits the packet.
func (l *Link) Stale(now int64, h *wire.Header) bool {
	return h.Seq != 0 && h.From == l.peerIncarnation && now-h.Echo > staleAfter
}

// AllExpired reports whether the peer would ignore every packet with fallbacks that it has not
// processed yet. heartbeat is the longest interval between the peer's packets.
func (l *Link) AllExpired(now, heartbeat int64) bool {
	return now-l.echoed > maxEchoAge+2*(heartbeat+l.Distance())
}

// Resume ends the backoff of retransmissions, once the peer is reachable again.
func (l *Link) Resume(now int64) {
	for i := range l.flight {
		l.flight[i].first, l.flight[i].resendAt = now, now
	}
}

// AckSoon makes the next Send acknowledge the received packets.
func (l *Link) AckSoon() { l.ackDue = 0 }

// Backlog returns the number of packets that have not been acknowledged.
func (l *Link) Backlog() int { return len(l.queue) + len(l.flight) }

// HasBulkCapacity reports whether bulk items fill less than their share of the send window. Other
// items do not count, or steady traffic on a long link would keep a transfer from ever ending.
func (l *Link) HasBulkCapacity() bool {
	for _, packets := range [...][]packet{l.flight, l.queue} {
		if len(packets) > 0 {
			return l.bulk-packets[0].bulkBefore < bulkWindow*MaxLinkBody
		}
	}
	return true
}

// Mark returns the current position in the send queue. Pass it to Delivered later to check whether
// all items added so far have been acknowledged.
func (l *Link) Mark() uint64 { return l.nextSeq + uint64(len(l.queue)) }

// Delivered reports whether all items before a mark were acknowledged, or abandoned.
func (l *Link) Delivered(mark uint64) bool { return l.floor() >= mark || l.Backlog() == 0 }

// Unsent reports whether the last item before a mark is in the packet to which items are now added.
func (l *Link) Unsent(mark uint64) bool { return len(l.queue) > 0 && mark == l.Mark() }

func (l *Link) floor() uint64 {
	if len(l.flight) > 0 {
		return l.flight[0].seq
	}
	return l.nextSeq
}

// Send emits the packets that are due: retransmissions, new packets, and an acknowledgement.
func (l *Link) Send(now int64, emit func(h wire.Header, body []byte)) {
	timeout := 2*l.rtt + resendAfter
	for i := range l.flight {
		p := &l.flight[i]
		if now >= p.resendAt {
			// Back off, so that a paused peer does not find a flood of duplicates when it resumes.
			p.resendAt = now + max(timeout, (now-p.first)/4)
			emit(l.Header(now, p.seq), p.body)
		}
		// A peer that is sending is not paused, and may have ignored the packet as expired.
		if l.ReceivedSince(now - maxBackoffWhileHeard) {
			p.resendAt = min(p.resendAt, now+max(timeout, maxBackoffWhileHeard))
		}
	}
	for len(l.queue) > 0 && l.nextSeq-l.floor() < window && !l.collects(now) {
		p := l.pop()
		p.seq = l.nextSeq
		p.first = now
		p.resendAt = now + timeout
		l.flight = append(l.flight, p)
		l.nextSeq++
		emit(l.Header(now, p.seq), p.body)
	}
	if l.unacked >= ackEvery || l.unacked > 0 && now >= l.ackDue {
		emit(l.Header(now, 0), nil)
	}
}

// collects reports whether the last queued packet should wait for more items. Once half of the window is
// in flight, such packets are spread over the round trip. Otherwise a burst of small packets would fill the
// window, and the next item would wait for most of a round trip.
func (l *Link) collects(now int64) bool {
	if len(l.queue) > 1 || len(l.flight) < window/2 {
		return false
	}
	return now-l.flight[len(l.flight)-1].first < l.Distance()/(window/3)
}

// Busy reports whether Send has something to do, now or later.
func (l *Link) Busy() bool { return l.unacked > 0 || l.Backlog() > 0 }

// Header returns the header for a packet that is sent now. seq is 0 for a packet that is not
// retransmitted.
func (l *Link) Header(now int64, seq uint64) wire.Header {
	l.unacked = 0
	return wire.Header{
		From: l.self, To: l.peerIncarnation, Stamp: now, Echo: l.stamp, EchoDelay: time.Duration(now - l.stampAt),
		Seq: seq, Floor: l.floor(), Ack: l.ack, AckSet: l.ackSet,
	}
}

// LinkArrival classifies a received packet.
type LinkArrival struct {
	Unverified bool // the sender's incarnation is not verified: respond with Link.Reply, and ignore the packet's items
	Restarted  bool // the first packet of a new incarnation; call MoveFallbacks before the next Send
	New        bool // the packet is not a duplicate
	Settled    bool // it acknowledges a packet with fallbacks
}

// Reply returns the handshake response to an unverified packet. Its echo lets the sender verify
// this node's incarnation.
func (l *Link) Reply(now int64, to *wire.Header) wire.Header {
	return wire.Header{From: l.self, To: to.From, Stamp: now, Echo: to.Stamp}
}

// Receive processes the header of a received packet.
func (l *Link) Receive(now int64, h *wire.Header) (a LinkArrival) {
	if h.To != l.self || h.Echo > now { // addressed to another incarnation, or echoes a time that lies ahead
		return LinkArrival{Unverified: true}
	}
	// Another incarnation of the peer needs a new and recent echo, or it could be an earlier one whose
	// packet was delayed.
	if h.From != l.peerIncarnation && (h.Echo <= l.echoed || now-h.Echo > maxEchoAge) {
		return LinkArrival{Unverified: true}
	}
	if a.Restarted = h.From != l.peerIncarnation; a.Restarted {
		l.peerIncarnation = h.From
		l.ack = 0
		l.ackSet = 0
		l.stamp = 0
	}
	l.receivedAt = now
	if h.Stamp >= l.stamp {
		l.stamp, l.stampAt = h.Stamp, now
	}
	l.contactAt = max(l.contactAt, h.Echo)
	if h.Echo > l.echoed {
		l.echoed = h.Echo
		l.measure(now, max(1, now-h.Echo-int64(h.EchoDelay)))
	}
	l.flight = slices.DeleteFunc(l.flight, func(p packet) bool {
		done := !a.Restarted && (p.seq < h.Ack || h.AckSet>>(p.seq-h.Ack)&1 != 0)
		if done {
			a.Settled = a.Settled || len(p.fallback) > 0
			l.recycle(p.body)
			l.recycle(p.fallback)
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
	//mutant:process-once set false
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
		l.minRTT = [2]int64{rtt, rtt}
		l.rtt = rtt
		l.minRTTSince = now
	}
	l.measured = l.measured || now-l.minRTTSince > farAfter
	if now-l.minRTTSince > rttSpan {
		l.minRTT, l.minRTTSince = [2]int64{rtt, l.minRTT[0]}, now
	}
	l.latestRTT = rtt
	l.rtt += (min(rtt, maxEchoAge) - l.rtt) / 8
	l.minRTT[0] = min(l.minRTT[0], rtt)
}

// PeerIncarnation returns the peer's incarnation, or 0 while it is not known.
func (l *Link) PeerIncarnation() uint64 { return l.peerIncarnation }

// RTT returns the smoothed round-trip time.
func (l *Link) RTT() int64 { return l.rtt }

// LatestRTT returns the last round-trip time that was measured.
func (l *Link) LatestRTT() int64 { return l.latestRTT }

// Distance returns the minimum recent round-trip time. Unlike RTT, it does not rise when a machine
// is busy.
func (l *Link) Distance() int64 { return min(l.minRTT[0], l.minRTT[1]) }

// Farther reports whether the minimum round-trip time has been measured, and exceeds than.
func (l *Link) Farther(than int64) bool {
	//mutant:measure-first set true at 1
	return l.measured && l.Distance() > than
}

// Live reports whether packets have recently passed in both directions. silence is the timeout, and
// must be much longer than the interval between packets.
func (l *Link) Live(now, silence int64) bool {
	silence += 2 * l.Distance()
	return l.peerIncarnation != 0 && now-l.receivedAt < silence && now-l.echoed < 2*silence
}

// ReceivedSince reports whether a packet from the peer has arrived after the time t.
func (l *Link) ReceivedSince(t int64) bool { return l.receivedAt > t }

// ContactSince reports whether the peer has echoed a packet that this node sent after the time t.
// Unlike Live, it makes no allowance for stalls of this process.
func (l *Link) ContactSince(t int64) bool { return l.peerIncarnation != 0 && l.contactAt > t }

// Overdue reports whether a packet has been unacknowledged, with nothing else received from the
// peer, for longer than two round trips plus grace.
func (l *Link) Overdue(now, grace int64) bool {
	return len(l.flight) > 0 && now-max(l.receivedAt, l.flight[0].first) > 2*l.rtt+grace
}

// DiscountStall extends the link's timeouts by a period in which this process did not run, so that
// the peer is not wrongly declared dead.
func (l *Link) DiscountStall(stall int64) {
	if l.peerIncarnation != 0 {
		l.receivedAt += stall
		l.echoed += stall
	}
}
