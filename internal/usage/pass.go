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
	repeatEvery = int64(100 * time.Millisecond)
	// A giver looks for a taker for searchFor. For the first choosyFor it passes over those
	// that are leaving too, which would have to pass the counts on.
	searchFor = int64(time.Second)
	choosyFor = int64(300 * time.Millisecond)
	answerFor = int64(5 * time.Second)
	// A taker that stops waits for a ticket until its giver has been silent for awaitFor.
	awaitFor    = int64(2 * time.Second)
	ticketFor   = int64(time.Minute)
	ticketsMax  = 4096
	offersFirst = 3 // peers that are asked at first; their number doubles with each repeat
)

type letterKind string

const (
	offer   letterKind = "offer"
	ready   letterKind = "ready"
	counts  letterKind = "counts"
	taken   letterKind = "taken"
	refused letterKind = "refused"
	done    letterKind = "done"
)

// Letter is one message of a handover. Unknown kinds and fields are ignored.
type Letter struct {
	Kind    letterKind `json:"kind"`
	ID      uint64     `json:"id"` // of the handover
	Ticket  uint64     `json:"ticket,omitempty"`
	Month   string     `json:"month,omitempty"`   // of an offer
	ToDisk  bool       `json:"to_disk,omitempty"` // of an offer: only a taker with a disk will do
	Leaving bool       `json:"leaving,omitempty"` // of a ready
	Counts  *packed    `json:"counts,omitempty"`
	// Parts, in a ready and with the counts, says that the sender's release also counts in parts (older.go).
	Parts bool `json:"parts,omitempty"`
}

// ReadLetter decodes a letter.
func ReadLetter(data []byte) (l Letter, err error) {
	if err = json.Unmarshal(data, &l); err == nil && l.Kind == counts && l.Counts == nil {
		err = errors.New("the counts are missing")
	}
	return l, err
}

// ForGiver reports whether the letter is an answer of a taker.
func (l Letter) ForGiver() bool { return l.Kind == ready || l.Kind == taken || l.Kind == refused }

// Send passes a letter to a peer, or loses it.
type Send func(to string, letter []byte)

// Outcome is how a handover ended.
type Outcome uint8

// The outcomes. After Refused, the counts are the caller's again.
const (
	UnderWay Outcome = iota
	NoTaker          // nothing was detached
	Taken
	Refused
	Unanswered // the taker has the counts or nobody has
)

// Offer describes a handover.
type Offer struct {
	ID     uint64 // random
	Month  string
	ToDisk bool
	Peers  []string     // in the order in which they are asked
	Detach func() *Book // called once there is a taker
}

// Giver hands over the counts of one month. It is not safe for concurrent use.
type Giver struct {
	Outcome Outcome
	Taker   string // once one is chosen
	Book    *Book  // likewise
	Older   bool   // the taker's release has no parts

	offer       Offer
	send        Send
	began, next int64
	asked       int // the first peers of the offer
	ticket      uint64
	letter      []byte // with the counts
}

// NewGiver returns a giver whose first Step sends the offer.
func NewGiver(now int64, o Offer, send Send) *Giver {
	return &Giver{offer: o, send: send, began: now, next: now}
}

// Step repeats what is unanswered, and gives up when the time is over.
func (g *Giver) Step(now int64) {
	if g.Outcome != UnderWay || now < g.next {
		return
	}
	g.next = now + repeatEvery
	switch {
	case g.Book == nil && (len(g.offer.Peers) == 0 || now-g.began > searchFor):
		g.end(NoTaker)
	case g.Book == nil:
		g.asked = min(max(2*g.asked, offersFirst), len(g.offer.Peers))
		for _, peer := range g.offer.Peers[:g.asked] {
			g.send(peer, mustMarshal(Letter{Kind: offer, ID: g.offer.ID, Month: g.offer.Month, ToDisk: g.offer.ToDisk}))
		}
	case now-g.began > answerFor+g.transit():
		g.end(Unanswered)
	default:
		g.next += min(g.transit(), awaitFor/2)
		g.send(g.Taker, g.letter)
	}
}

// transit is the time that the counts may need at 4 MB/s.
func (g *Giver) transit() int64 { return int64(len(g.letter)) * 250 }

// Hear takes an answer.
func (g *Giver) Hear(now int64, from string, l Letter) {
	if g.Outcome != UnderWay || l.ID != g.offer.ID {
		return
	}
	if g.Book == nil {
		if l.Kind == ready && (!l.Leaving || now-g.began >= choosyFor) {
			g.Taker, g.ticket, g.Book, g.Older = from, l.Ticket, g.offer.Detach(), !l.Parts
			p := g.Book.pack()
			g.letter, g.began, g.next = mustMarshal(Letter{Kind: counts, ID: l.ID, Ticket: l.Ticket, Counts: &p, Parts: true}), now, now
			g.Step(now)
		}
		return
	}
	switch mine := from == g.Taker && l.Ticket == g.ticket; {
	case mine && l.Kind == taken:
		g.end(Taken)
	case mine && l.Kind == refused:
		g.end(Refused)
	}
}

func (g *Giver) end(o Outcome) {
	g.Outcome = o
	for _, peer := range g.offer.Peers[:g.asked] {
		g.send(peer, mustMarshal(Letter{Kind: done, ID: g.offer.ID}))
	}
}

// Keeper is the node for which a taker acts.
type Keeper interface {
	// Wants reports whether the node would keep what is offered, and whether it is leaving.
	Wants(offer Letter) (yes, leaving bool)
	// Keep returns when the counts are as safe as the node's own. l is the letter that has brought them.
	Keep(from string, l Letter, b *Book)
}

// Taker answers givers. Its memory ends a minute after a handover, so it does not grow with
// the nodes that have left. It is not safe for concurrent use.
type Taker struct {
	keeper          Keeper
	send            Send
	last            uint64 // ticket
	tickets         map[uint64]*ticket
	closing, closed bool
}

type ticket struct {
	number  uint64
	heardAt int64
	answer  letterKind // once the counts have come
}

// NewTaker returns a taker. random must differ between processes.
func NewTaker(random uint64, k Keeper, send Send) *Taker {
	return &Taker{keeper: k, send: send, last: random, tickets: map[uint64]*ticket{}}
}

// Hear takes a letter of a giver.
func (t *Taker) Hear(now int64, from string, l Letter) {
	maps.DeleteFunc(t.tickets, func(_ uint64, x *ticket) bool { return now-x.heardAt > ticketFor })
	x := t.tickets[l.ID]
	switch {
	case l.Kind == done:
		delete(t.tickets, l.ID)
	case l.Kind == offer && !t.closing && len(t.tickets) < ticketsMax:
		yes, leaving := t.keeper.Wants(l)
		if !yes {
			return
		}
		if x == nil {
			t.last++
			x = &ticket{number: t.last}
			t.tickets[l.ID] = x
		}
		x.heardAt = now
		t.send(from, mustMarshal(Letter{Kind: ready, ID: l.ID, Ticket: x.number, Leaving: leaving, Parts: true}))
	case l.Kind == counts && x != nil && x.number == l.Ticket:
		if x.heardAt = now; x.answer == "" {
			x.answer = refused
			if b, err := l.Counts.unpack(); err == nil && !t.closed {
				t.keeper.Keep(from, l, b)
				x.answer = taken
			}
		}
		t.send(from, mustMarshal(Letter{Kind: x.answer, ID: l.ID, Ticket: x.number}))
	}
}

// Close gives out no more tickets, and reports whether no giver is waiting. From then on, or
// once it is forced, nothing more is taken.
func (t *Taker) Close(now int64, force bool) bool {
	t.closing = true
	t.closed = t.closed || force || !slices.ContainsFunc(slices.Collect(maps.Values(t.tickets)), func(x *ticket) bool { return now-x.heardAt < awaitFor })
	return t.closed
}
