package usage

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/protocol"
)

// This file implements the handover of usage counts from a node that cannot keep them (the sender)
// to a peer (the receiver). It uses five messages, any of which may be lost, delayed or duplicated:
//
//	offer   sender: which peer accepts counts of this month?
//	ready   receiver: accepts, and issues a single-use ticket number
//	counts  sender: the counts and the ticket, resent until acknowledged
//	taken   receiver: acknowledgment; "refused" is the other final response
//	done    sender: the ticket can be discarded
//
// The counts are never held by two nodes at once. They are removed from the sender's store before
// they are sent, they are sent under only one ticket, and a ticket is valid only once and at one
// process. The sender may offer them elsewhere only after a refusal. A receiver that shuts down
// first waits for its open tickets, so only a crash or a partition leaves a sender without a
// response. Even then, the sender can report which node may have the counts.
//
// Times are in nanoseconds of a monotonic clock.

const (
	retryInterval = int64(100 * time.Millisecond)
	// A sender looks for a receiver for up to searchTimeout. During the first skipLeavingFor it
	// ignores peers that are also leaving, because they would have to hand the counts over again.
	searchTimeout   = int64(time.Second)
	skipLeavingFor  = int64(300 * time.Millisecond)
	responseTimeout = int64(5 * time.Second)
	// A node that shuts down waits for each handover that it has agreed to receive, until that
	// handover's sender has been silent for drainTimeout.
	drainTimeout  = int64(2 * time.Second)
	ticketTTL     = int64(time.Minute)
	ticketsMax    = 4096
	initialOffers = 3 // peers that get the first offer; the number doubles with each retry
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

// Message is a message of the handover protocol. Unknown kinds and fields are ignored.
type Message struct {
	Kind    messageKind `json:"kind"`
	ID      uint64      `json:"id"` // identifies the handover
	Ticket  uint64      `json:"ticket,omitempty"`
	Month   string      `json:"month,omitempty"`   // in an offer
	ToDisk  bool        `json:"to_disk,omitempty"` // in an offer: the receiver must have persistent storage
	Leaving bool        `json:"leaving,omitempty"` // in a ready message: the receiver is shutting down too
	Counts  *packed     `json:"counts,omitempty"`
	// Parts is [protocol.ReplicatesUsage] in ready and counts messages. It is never read.
	Parts bool `json:"parts,omitempty"`
}

// ReadMessage decodes a handover message.
func ReadMessage(data []byte) (l Message, err error) {
	if err = json.Unmarshal(data, &l); err == nil && l.Kind == counts && l.Counts == nil {
		err = errors.New("the counts are missing")
	}
	return l, err
}

// ForSender reports whether the message is a response from a receiver.
func (l Message) ForSender() bool { return l.Kind == ready || l.Kind == taken || l.Kind == refused }

// Send sends a message to a peer. Delivery is not guaranteed.
type Send func(to string, message []byte)

// Outcome is how a handover ended.
type Outcome uint8

// The outcomes of a handover. After Refused, the caller owns the counts again.
const (
	InProgress Outcome = iota
	NoReceiver         // no peer accepted the offer, so the counts are still in the store
	Taken
	Refused
	TimedOut // no response: either the receiver has the counts, or they are lost
)

// Offer describes a handover.
type Offer struct {
	ID     uint64 // random
	Month  string
	ToDisk bool
	Peers  []string       // in the order in which they get the offer
	Detach func() *Totals // removes the counts from the store; called once a receiver is chosen
}

// Sender hands the counts of one month over to a peer. It is not safe for concurrent use.
type Sender struct {
	Outcome  Outcome
	Receiver string  // set once a receiver is chosen
	Totals   *Totals // the detached counts; set once a receiver is chosen

	offer       Offer
	send        Send
	began, next int64
	offered     int // how many of offer.Peers have been sent the offer
	ticket      uint64
	payload     []byte // the encoded counts message
}

// NewSender returns a sender. Its first Step sends the offer.
func NewSender(now int64, o Offer, send Send) *Sender {
	return &Sender{offer: o, send: send, began: now, next: now}
}

// Step resends unacknowledged messages, and ends the handover if it has timed out.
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

// transit returns the time needed to transfer the counts at 4 MB/s.
func (g *Sender) transit() int64 { return int64(len(g.payload)) * 250 }

// Handle processes a response from a receiver.
func (g *Sender) Handle(now int64, from string, l Message) {
	if g.Outcome != InProgress || l.ID != g.offer.ID {
		return
	}
	if g.Totals == nil {
		if l.Kind == ready && (!l.Leaving || now-g.began >= skipLeavingFor) {
			g.Receiver = from
			g.ticket = l.Ticket
			g.Totals = g.offer.Detach()
			p := g.Totals.pack()
			g.payload = mustMarshal(Message{Kind: counts, ID: l.ID, Ticket: l.Ticket, Counts: &p, Parts: protocol.ReplicatesUsage})
			g.began = now
			g.next = now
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

// Sink is the node's storage, to which a [Receiver] delivers counts.
type Sink interface {
	// Accepts reports whether the node can store the offered counts, and whether the node is
	// leaving the cluster.
	Accepts(offer Message) (yes, leaving bool)
	// Save returns once the counts are as durable as the node's own. l is the message that carried
	// them.
	Save(from string, l Message, b *Totals)
}

// Receiver accepts handovers from senders. It discards the state of a handover after a minute, so
// its memory does not grow with the number of departed nodes. It is not safe for concurrent use.
type Receiver struct {
	sink            Sink
	send            Send
	last            uint64 // the last ticket number issued
	tickets         map[uint64]*ticket
	closing, closed bool
}

type ticket struct {
	number   uint64
	lastSeen int64
	response messageKind // taken or refused; set once the counts have arrived
}

// NewReceiver returns a receiver. random seeds the ticket numbers, and must differ between
// processes.
func NewReceiver(random uint64, k Sink, send Send) *Receiver {
	return &Receiver{sink: k, send: send, last: random, tickets: map[uint64]*ticket{}}
}

// Handle processes a message from a sender.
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
		t.send(from, mustMarshal(Message{Kind: ready, ID: l.ID, Ticket: x.number, Leaving: leaving, Parts: protocol.ReplicatesUsage}))
	case l.Kind == counts && x != nil && x.number == l.Ticket:
		x.lastSeen = now
		if x.response == "" {
			x.response = refused
			if b, err := l.Counts.unpack(); err == nil && !t.closed {
				t.sink.Save(from, l, b)
				x.response = taken
			}
		}
		t.send(from, mustMarshal(Message{Kind: x.response, ID: l.ID, Ticket: x.number}))
	}
}

// Close stops accepting new handovers, and reports whether the receiver is closed. It becomes
// closed once no accepted handover is still in progress, or immediately if force is set. A closed
// receiver refuses all counts. Call Close repeatedly until it returns true.
func (t *Receiver) Close(now int64, force bool) bool {
	t.closing = true
	t.closed = t.closed || force || !slices.ContainsFunc(slices.Collect(maps.Values(t.tickets)), func(x *ticket) bool { return now-x.lastSeen < drainTimeout })
	return t.closed
}
