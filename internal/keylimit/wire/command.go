package wire

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Op is the operation of a Command.
type Op uint8

// The operations.
const (
	Take   Op = iota // charge all parts or none; ban a spent key for Span, unless that is 0
	Check            // like Take, but charge nothing
	Settle           // close each part's hold, and replace its Cost by Actual
	Renew            // keep each part's hold open for Span
	Reset            // end the ban and delete the counts; then count each Cost in a window of length Span, unless that is 0
	Refund           // subtract each part's Cost, once for each Receipt
	Block            // ban the key for Span
	Book             // update each part's Reservation, of which Cost is in the count
	ops
)

// MaxParts is the maximum number of parts of a command: eight amounts and a concurrency limit. Such
// a command still fits in a packet.
const MaxParts = 9

// Command asks a key's owner to apply one operation atomically to several counts of the key.
type Command struct {
	Number uint64 // echoed in the result
	Op     Op
	Key    uint64 // the ID under which the key's ban is stored; all parts are in its slot
	Span   time.Duration
	// Receipt names a Refund or a Settle, so that a repetition has no effect. A Settle keeps its receipt
	// for Span, or briefly if that is 0. A Take with any Receipt sets each count to its Cost, so that it
	// too can be repeated.
	Receipt   uint64
	Forwarded bool // the receiver must execute the command, even if it is not the owner
	Parts     []Part
}

// NoBan returns the Key of a command that involves no ban. id is one of its counts.
func NoBan(id uint64) uint64 { return table.First(table.SlotOf(id)) | 1 }

// Part is the share of a command that concerns one count.
type Part struct {
	ID   uint64
	Rule count.Rule
	// Concurrent is set if Rule.Limit bounds the number of open holds, and nothing else is counted.
	Concurrent   bool
	Cost, Actual int64
	TTL          time.Duration // if positive, Take opens a hold that lasts this long
	Tag          uint32        // the shard in which Cost was counted
	Ticket       count.Ticket  // without a ticket, Settle corrects the cost unconditionally
	// Reservation is opened by Take, if its margin fits as well as Cost. It is sent with a command,
	// but is no part of a hold's ID.
	Reservation count.Reservation
}

// Reserves reports whether the part has a reservation.
func (p *Part) Reserves() bool { return p.Reservation.Ticket.Generation != 0 }

// Code reads or writes the item. Reading overwrites the memory of Parts.
func (m *Command) Code(c *Coder) {
	c.word(&m.Number)
	choice(c, &m.Op, ops)
	c.id(&m.Key)
	c.span(&m.Span)
	c.word(&m.Receipt)
	c.flag(&m.Forwarded)
	for i := range reusedList(c, &m.Parts, MaxParts) {
		m.Parts[i].codeInCommand(c)
		if table.SlotOf(m.Parts[i].ID) != table.SlotOf(m.Key) {
			c.fail()
		}
	}
}

// codeInCommand omits the fields that a part with a reservation does not use, so that the largest
// command fits in a packet.
func (p *Part) codeInCommand(c *Coder) {
	r := &p.Reservation
	reserves := *r != count.Reservation{}
	c.flag(&reserves)
	if !reserves {
		p.Code(c)
		return
	}
	p.codeCount(c)
	c.amount(&p.Cost)
	c.ticket(&r.Ticket)
	c.amount(&r.Margin)
	c.flag(&r.Ended)
}

func (p *Part) codeCount(c *Coder) {
	c.id(&p.ID)
	if p.ID%2 == 0 {
		c.fail()
	}
	c.rule(&p.Rule)
}

// Code reads or writes a part without a reservation.
func (p *Part) Code(c *Coder) {
	p.codeCount(c)
	c.flag(&p.Concurrent)
	c.amount(&p.Cost)
	c.amount(&p.Actual)
	c.span(&p.TTL)
	c.tag(&p.Tag)
	c.ticket(&p.Ticket)
}

// Result is the response to a Command.
type Result struct {
	Number uint64
	// OK means for Take and Check that all parts fit, for Settle and Renew that all holds were open,
	// and otherwise that the table had space.
	OK    bool
	Parts []PartResult // empty for Settle, Renew and Book
}

// PartResult is the state of one count after a command.
type PartResult struct {
	OK           bool
	Cause        Cause
	Tag          uint32
	Ticket       count.Ticket
	Remaining    int64
	Reset, Retry time.Duration
}

// Code reads or writes the item. Reading overwrites the memory of Parts.
func (r *Result) Code(c *Coder) {
	c.word(&r.Number)
	c.flag(&r.OK)
	for i := range reusedList(c, &r.Parts, MaxParts) {
		p := &r.Parts[i]
		c.flag(&p.OK)
		choice(c, &p.Cause, causes)
		c.tag(&p.Tag)
		c.ticket(&p.Ticket)
		c.amount(&p.Remaining)
		c.span(&p.Reset)
		c.span(&p.Retry)
	}
}

func (c *Coder) ticket(t *count.Ticket) {
	c.tag(&t.Tag)
	c.tag(&t.Generation)
	if t.Generation > count.MaxGeneration {
		c.fail()
	}
}

// List reads or writes the length of a list, and returns it. When reading, it allocates the list.
// The caller then codes each element.
func List[T any](c *Coder, list *[]T, limit int64) int {
	if !c.writes {
		*list = nil
	}
	return reusedList(c, list, limit)
}

// reusedList is List, but reads into the list's memory if that is large enough.
func reusedList[T any](c *Coder, list *[]T, limit int64) int {
	n := int64(len(*list))
	c.bounded(&n, limit)
	switch {
	case c.writes:
	case *list == nil || int64(cap(*list)) < n:
		*list = make([]T, n)
	default:
		*list = (*list)[:n]
		clear(*list)
	}
	return int(min(n, limit))
}
