package usage

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"
)

// Counts pass from a giver to a taker in five letters, any of which may be lost, late or
// repeated:
//
//	offer   who takes counts of this month?
//	ready   I do; here is a ticket
//	counts  with the ticket, repeated until they are answered
//	taken   or "refused", which is final too
//	done    forget the ticket
//
// Counts are never in two places. They leave the giver's store before they
// are sent, they go to one ticket only, and a ticket is good once and at one process. Only
// after a refusal may they go elsewhere. A taker that wants to stop first waits for its
// tickets, so a giver is left without an answer only by a crash or a partition. It then knows
// which node may have the counts.
//
// Times are nanoseconds of a monotonic clock.

const (
	retryInterval = int64(100 * time.Millisecond)
	// A giver looks for a taker for searchTimeout. For the first skipLeavingFor it passes over those
	// that are leaving too, which would have to pass the counts on.
	searchTimeout   = int64(time.Second)
	skipLeavingFor  = int64(300 * time.Millisecond)
	responseTimeout = int64(5 * time.Second)
	// A taker that stops waits for a ticket until its giver has been silent for drainTimeout.
	drainTimeout  = int64(2 * time.Second)
	ticketTTL     = int64(time.Minute)
	ticketsMax    = 4096
	initialOffers = 3 // peers that are asked at first; their number doubles with each repeat
)

type messageKind string

const (
	offer   messageKind = "offer"
	ready   messageKind = "ready"
	counts  messageKind = "counts"
	taken   messageKind = "taken"
	refused messageKind = "refused"
	done    messageKind = "done"
)

// Message is one message of a handover. Unknown kinds and fields are ignored.
type Message struct {
	Kind    messageKind `json:"kind"`
	ID      uint64      `json:"id"` // of the handover
	Ticket  uint64      `json:"ticket,omitempty"`
	Month   string      `json:"month,omitempty"`   // of an offer
	ToDisk  bool        `json:"to_disk,omitempty"` // of an offer: only a taker with a disk will do
	Leaving bool        `json:"leaving,omitempty"` // of a ready
	Counts  *packed     `json:"counts,omitempty"`
	// Parts, in a ready and with the counts, says that the sender's release also counts in parts (older.go).
	Parts bool `json:"parts,omitempty"`
}

// ReadMessage decodes a letter.
func ReadMessage(data []byte) (l Message, err error) {
	if err = json.Unmarshal(data, &l); err == nil && l.Kind == counts && l.Counts == nil {
		err = errors.New("the counts are missing")
	}
	return l, err
}

// ForSender reports whether the letter is an answer of a taker.
func (l Message) ForSender() bool { return l.Kind == ready || l.Kind == taken || l.Kind == refused }

// Send passes a letter to a peer, or loses it.
type Send func(to string, message []byte)

// Outcome is how a handover ended.
type Outcome uint8

// The outcomes. After Refused, the counts are the caller's again.
const (
	InProgress Outcome = iota
	NoReceiver         // nothing was detached
	Taken
	Refused
	TimedOut // the taker has the counts or nobody has
)

// Offer describes a handover.
type Offer struct {
	ID     uint64 // random
	Month  string
	ToDisk bool
	Peers  []string       // in the order in which they are asked
	Detach func() *Totals // called once there is a taker
}

// Sender hands over the counts of one month. It is not safe for concurrent use.
type Sender struct {
	Outcome     Outcome
	Receiver    string  // once one is chosen
	Totals      *Totals // likewise
	PeerIsOlder bool    // the taker's release has no parts

	offer       Offer
	send        Send
	began, next int64
	offered     int // the first peers of the offer
	ticket      uint64
	payload     []byte // with the counts
}

// NewSender returns a giver whose first Step sends the offer.
func NewSender(now int64, o Offer, send Send) *Sender {
	return &Sender{offer: o, send: send, began: now, next: now}
}

// Step repeats what is unanswered, and gives up when the time is over.
func (g *Sender) Step(now int64) {
	if g.Outcome != InProgress || now < g.next {
		return
	}
	g.next = now + retryInterval
	switch {
	case g.Totals == nil && (len(g.offer.Peers) == 0 || now-g.began > searchTimeout):
		g.end(NoReceiver)
	case g.Totals == nil:
		g.offered = min(max(2*g.offered, initialOffers), len(g.offer.Peers))
		for _, peer := range g.offer.Peers[:g.offered] {
			g.send(peer, mustMarshal(Message{Kind: offer, ID: g.offer.ID, Month: g.offer.Month, ToDisk: g.offer.ToDisk}))
		}
	case now-g.began > responseTimeout+g.transit():
		g.end(TimedOut)
	default:
		g.next += min(g.transit(), drainTimeout/2)
		g.send(g.Receiver, g.payload)
	}
}

// transit is the time that the counts may need at 4 MB/s.
func (g *Sender) transit() int64 { return int64(len(g.payload)) * 250 }

// Handle takes an answer.
func (g *Sender) Handle(now int64, from string, l Message) {
	if g.Outcome != InProgress || l.ID != g.offer.ID {
		return
	}
	if g.Totals == nil {
		if l.Kind == ready && (!l.Leaving || now-g.began >= skipLeavingFor) {
			g.Receiver, g.ticket, g.Totals, g.PeerIsOlder = from, l.Ticket, g.offer.Detach(), !l.Parts
			p := g.Totals.pack()
			g.payload, g.began, g.next = mustMarshal(Message{Kind: counts, ID: l.ID, Ticket: l.Ticket, Counts: &p, Parts: true}), now, now
			g.Step(now)
		}
		return
	}
	switch mine := from == g.Receiver && l.Ticket == g.ticket; {
	case mine && l.Kind == taken:
		g.end(Taken)
	case mine && l.Kind == refused:
		g.end(Refused)
	}
}

func (g *Sender) end(o Outcome) {
	g.Outcome = o
	for _, peer := range g.offer.Peers[:g.offered] {
		g.send(peer, mustMarshal(Message{Kind: done, ID: g.offer.ID}))
	}
}

// Sink is the node for which a taker acts.
type Sink interface {
	// Accepts reports whether the node would keep what is offered, and whether it is leaving.
	Accepts(offer Message) (yes, leaving bool)
	// Save returns when the counts are as safe as the node's own. l is the letter that has brought them.
	Save(from string, l Message, b *Totals)
}

// Receiver answers givers. Its memory ends a minute after a handover, so it does not grow with
// the nodes that have left. It is not safe for concurrent use.
type Receiver struct {
	sink            Sink
	send            Send
	last            uint64 // ticket
	tickets         map[uint64]*ticket
	closing, closed bool
}

type ticket struct {
	number   uint64
	lastSeen int64
	response messageKind // once the counts have come
}

// NewReceiver returns a taker. random must differ between processes.
func NewReceiver(random uint64, k Sink, send Send) *Receiver {
	return &Receiver{sink: k, send: send, last: random, tickets: map[uint64]*ticket{}}
}

// Handle takes a letter of a giver.
func (t *Receiver) Handle(now int64, from string, l Message) {
	maps.DeleteFunc(t.tickets, func(_ uint64, x *ticket) bool { return now-x.lastSeen > ticketTTL })
	x := t.tickets[l.ID]
	switch {
	case l.Kind == done:
		delete(t.tickets, l.ID)
	case l.Kind == offer && !t.closing && len(t.tickets) < ticketsMax:
		yes, leaving := t.sink.Accepts(l)
		if !yes {
			return
		}
		if x == nil {
			t.last++
			x = &ticket{number: t.last}
			t.tickets[l.ID] = x
		}
		x.lastSeen = now
		t.send(from, mustMarshal(Message{Kind: ready, ID: l.ID, Ticket: x.number, Leaving: leaving, Parts: true}))
	case l.Kind == counts && x != nil && x.number == l.Ticket:
		if x.lastSeen = now; x.response == "" {
			x.response = refused
			if b, err := l.Counts.unpack(); err == nil && !t.closed {
				t.sink.Save(from, l, b)
				x.response = taken
			}
		}
		t.send(from, mustMarshal(Message{Kind: x.response, ID: l.ID, Ticket: x.number}))
	}
}

// Close gives out no more tickets, and reports whether no giver is waiting. From then on, or
// once it is forced, nothing more is taken.
func (t *Receiver) Close(now int64, force bool) bool {
	t.closing = true
	t.closed = t.closed || force || !slices.ContainsFunc(slices.Collect(maps.Values(t.tickets)), func(x *ticket) bool { return now-x.lastSeen < drainTimeout })
	return t.closed
}
