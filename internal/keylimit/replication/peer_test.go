package replication_test

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	tick      = 10 * time.Millisecond
	heartbeat = 200 * time.Millisecond
	// After these times without a packet, a peer that owes an acknowledgement is silent, and any peer is dead.
	untilSilent = 200 * time.Millisecond
	untilDead   = 1500 * time.Millisecond
	// untilStable is how long a cluster must be healthy before an owner assumes that it alone counts its keys.
	untilStable = 61 * time.Second

	farRoundTrip = 100 * time.Millisecond
)

// peer is a node that the test plays. By itself it only sends heartbeats and acknowledgements.
type peer struct {
	n    *node
	name string
	link *replication.Link

	hello        wire.Hello
	support      wire.Support
	reliability  wire.Reliability
	session      wire.Session
	announcement wire.LeaseReport
	// roundTrip is what the node measures. The peer backdates its echoes by it, and delays no packet.
	roundTrip time.Duration

	mute, deaf    bool // it sends no packets; it receives none
	withholdsAcks bool

	heard        wire.Hello
	heardSupport wire.Support
	heardSession wire.Session // the last one that was not zero
	// heardReliability came with the last hello, and nextReliability waits for its hello.
	heardReliability, nextReliability wire.Reliability
	inbox                             []any
	packets                           int
	numbers                           uint64
}

// The items that carry a shard.
type (
	plainCopy  count.Copy
	strictCopy count.Copy
	spentCopy  count.Copy
	right      count.Copy
)

func far(p *peer) { p.roundTrip = farRoundTrip }

// withoutProtocol makes a peer one that grants no reserves and reads no closures, so that a far node admits its keys optimistically.
func withoutProtocol(p *peer) { p.announcement.Number, p.session = 0, wire.Session{} }

// connect adds a peer that serves, has handed its counts over, and has caught up under the node's roster.
func (n *node) connect(name string, options ...func(*peer)) *peer {
	p := &peer{n: n, name: name, support: wire.Support{HasPart: true}, session: wire.Session{HandedOver: true}, announcement: wire.Announcement()}
	p.hello = wire.Hello{
		State: wire.Serving, HandedOver: true,
		Weight: wire.CaughtUp, WasCaughtUp: true, TransferDone: true, TransferWeight: wire.CaughtUp,
	}
	p.adopt(n.members...)
	p.link = replication.NewLink(n.random.Uint64(), n.now)
	for _, option := range options {
		option(p)
	}
	n.peers = append(n.peers, p)
	return p
}

func (p *peer) adopt(members ...string) {
	p.hello.Roster = replication.RosterOf(members...)
	p.support.Roster = p.hello.Roster
}

func (p *peer) disconnect() { p.mute, p.deaf = true, true }

// reconnect ends a failure, and completes the exchange of heartbeats that makes the peer live.
func (p *peer) reconnect() {
	p.mute, p.deaf = false, false
	p.announce()
	if p.n.Stats().Live < len(p.n.members) {
		p.n.run(2 * heartbeat)
	}
}

// restart replaces the peer's process, and completes the handshake.
func (p *peer) restart() {
	p.link = replication.NewLink(p.n.random.Uint64(), p.n.now)
	p.mute, p.deaf, p.withholdsAcks, p.inbox = false, false, false, nil
	p.n.run(time.Millisecond)
	p.announce()
	p.announce()
}

// announce sends a heartbeat at once.
func (p *peer) announce() {
	p.beat()
	p.n.flush()
}

func (p *peer) become(state wire.State) {
	p.hello.State = state
	p.announce()
}

func (p *peer) beat() {
	body := append(encode(p.announcement), encode(p.support)...)
	if p.session != (wire.Session{}) {
		body = append(body, encode(p.session)...)
	}
	if p.reliability != (wire.Reliability{}) {
		body = append(body, encode(p.reliability)...)
	}
	p.emit(p.link.Header(p.n.now, 0), append(body, encode(p.hello)...))
	p.link.Send(p.n.now, p.emit)
}

func (p *peer) send(items ...any) {
	for _, item := range items {
		p.link.Add(encode(item))
	}
	p.link.Send(p.n.now, p.emit)
	p.n.flush()
}

func (p *peer) emit(h wire.Header, body []byte) {
	if p.mute {
		return
	}
	h.Echo = max(0, h.Echo-int64(p.roundTrip))
	if p.withholdsAcks {
		h.Ack, h.AckSet = 0, 0
	}
	packet := packetOf(h, body)
	p.n.transit = append(p.n.transit, func() { p.n.Receive(p.n.now, p.name, packet) })
}

func packetOf(h wire.Header, body []byte) []byte {
	out := wire.NewWriter()
	h.Code(out)
	return append(out.Take(), body...)
}

func (p *peer) receive(packet []byte) {
	p.packets++
	if p.deaf {
		return
	}
	var h wire.Header
	in := wire.NewReader()
	in.Load(packet)
	h.Code(in)
	arrival := p.link.Receive(p.n.now, &h)
	if arrival.Unverified {
		if _, hasItems := in.Next(); hasItems {
			p.emit(p.link.Reply(p.n.now, &h), nil)
		}
		return
	}
	for kind, ok := in.Next(); ok && arrival.New; kind, ok = in.Next() {
		p.store(decode(kind, in))
	}
	if !in.OK() {
		p.n.t.Fatalf("%s has received a malformed packet", p.name)
	}
	p.link.AckSoon()
	p.link.Send(p.n.now, p.emit)
}

func (p *peer) store(item any) {
	switch item := item.(type) {
	case nil:
	case wire.Hello:
		p.heard = item
		p.heardReliability, p.nextReliability = p.nextReliability, wire.Reliability{}
	case wire.Reliability:
		p.nextReliability = item
	case wire.Session:
		p.heardSession = item
	case wire.Support:
		p.heardSupport = item
	case wire.LeaseReport:
		if item != wire.Announcement() && item.ID != 1 { // FillLink uses the ID 1
			p.inbox = append(p.inbox, item)
		}
	default:
		p.inbox = append(p.inbox, item)
	}
}

// all removes the items of one type from a peer's inbox, and returns them.
func all[T any](p *peer) (items []T) {
	p.inbox = slices.DeleteFunc(p.inbox, func(item any) bool {
		wanted, ok := item.(T)
		if ok {
			items = append(items, wanted)
		}
		return ok
	})
	return items
}

// has reports whether a peer's inbox has an item of one type.
func has[T any](p *peer) bool {
	return slices.ContainsFunc(p.inbox, func(item any) bool {
		_, ok := item.(T)
		return ok
	})
}

// one is all for a peer that must have received exactly one such item.
func one[T any](p *peer) T {
	p.n.t.Helper()
	items := all[T](p)
	if len(items) != 1 {
		p.n.t.Fatalf("%s has received %d items of %T, want 1: %+v", p.name, len(items), items, items)
	}
	return items[0]
}

func none[T any](p *peer) {
	p.n.t.Helper()
	if items := all[T](p); len(items) > 0 {
		p.n.t.Fatalf("%s has received %T%+v, want none", p.name, items, items)
	}
}

// ownersTag is the tag of the shard in which a played owner counts.
const ownersTag = 8

// grant returns the response of an owner whose window ends in a minute.
func grant(tokens, remaining int64) wire.TokenResponse {
	return wire.TokenResponse{Tokens: tokens, Remaining: remaining, Tag: ownersTag, ValidFor: time.Minute, Reset: time.Minute, Retry: time.Minute}
}

// respond responds to the only token request that the peer has received, and returns that request.
func (p *peer) respond(response wire.TokenResponse) wire.TokenRequest {
	p.n.t.Helper()
	request := one[wire.TokenRequest](p)
	p.respondTo(request, response)
	return request
}

func (p *peer) respondTo(request wire.TokenRequest, response wire.TokenResponse) {
	response.Number, response.ID = request.Number, request.ID
	p.send(response)
}

// post sends a token request, and returns its number.
func (p *peer) post(request wire.TokenRequest) uint64 {
	p.numbers++
	request.Number = p.numbers
	p.send(request)
	return request.Number
}

// ask sends a token request to which the node must respond at once.
func (p *peer) ask(request wire.TokenRequest) wire.TokenResponse {
	p.n.t.Helper()
	p.post(request)
	return one[wire.TokenResponse](p)
}

// silence disconnects the peer, and runs the node until it has missed an acknowledgement.
func (p *peer) silence() {
	p.disconnect()
	p.n.FillLink(p.name, 1)
	p.n.run(untilSilent + 2*p.roundTrip)
}

// die disconnects the peer, and runs the node until it considers the peer dead.
func (p *peer) die() {
	p.disconnect()
	p.n.run(untilDead + 2*p.roundTrip)
}

// congest leaves so many packets to the peer unacknowledged. Its heartbeats keep it live, but it counts
// as silent for a moment before each.
func (p *peer) congest(packets int) {
	p.withholdsAcks = true
	p.n.FillLink(p.name, packets)
	p.n.flush()
}

// congestWithBulk withholds the acknowledgements of as many bulk items as the link may have in flight.
func (p *peer) congestWithBulk() {
	p.withholdsAcks = true
	p.n.FillLinkWithBulk(p.name)
	p.n.flush()
}

// drain acknowledges all packets.
func (p *peer) drain() {
	p.withholdsAcks = false
	p.announce()
}
