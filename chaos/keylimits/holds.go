package keylimits

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// holdTTL is the TTL of the campaign's holds.
const holdTTL = 2 * time.Second

// slots is a key with a concurrency limit, and what the checker knows about its holds.
type slots struct {
	part    wire.Part
	tickets map[count.Ticket]bool
	// For each hold, the time until which it is certainly open: its TTL after it was requested, or
	// until its first settlement was sent.
	openUntil []*time.Duration
}

func (w *World) slotPart(limit int64, ttl time.Duration) wire.Part {
	return wire.Part{ID: w.NewID(), Rule: count.Rule{Limit: limit, Period: time.Second}, Concurrent: true, Cost: 1, TTL: ttl}
}

// commandOn returns a command with one part, for a key that can be banned.
func commandOn(op wire.Op, p wire.Part, span time.Duration) wire.Command {
	return wire.Command{Op: op, Key: p.ID ^ 4, Span: span, Parts: []wire.Part{p}}
}

// submit sends a command to a random node, and checks that it gets exactly one response. It calls
// succeeded, unless that is nil, with a result that is OK.
func (r *run) submit(command wire.Command, succeeded func(*wire.Result)) {
	n := r.Nodes[r.Rand.IntN(len(r.Nodes))]
	incarnation := n.Core
	asked := r.Now
	answers := 0
	r.atEnd = append(r.atEnd, func() {
		if wrongResponseCount(n, incarnation, answers) {
			r.Err = cmp.Or(r.Err, fmt.Errorf("a command at %v to %s had %d responses", asked, n.Name, answers))
		}
	})
	n.Submit(command, func(result *wire.Result) {
		answers++
		if result != nil && result.OK && succeeded != nil {
			succeeded(result)
		}
	})
}

// loadSlots requests slots. Each holder may renew its hold, and settles it twice, once or never.
func (r *run) loadSlots() {
	if r.healed {
		return
	}
	r.After(r.upTo(300*time.Millisecond), r.loadSlots)
	p, until := r.slots.part, r.Now+holdTTL
	r.submit(commandOn(wire.Take, p, 0), func(result *wire.Result) {
		p.Ticket = result.Parts[0].Ticket
		r.checkSlot(p.Ticket, &until)
		if r.Rand.IntN(4) == 0 {
			r.After(r.upTo(holdTTL/2), func() { r.submit(commandOn(wire.Renew, p, holdTTL), nil) })
		}
		for range r.Rand.IntN(3) {
			r.After(r.upTo(holdTTL/2), func() {
				until = 0
				r.submit(commandOn(wire.Settle, p, 0), nil)
			})
		}
	})
}

// checkSlot checks a granted slot. Its ticket must be new. Without faults, the open holds must be
// within the limit. With faults, each process that has run may have acted as an owner by itself.
func (r *run) checkSlot(ticket count.Ticket, until *time.Duration) {
	s := &r.slots
	if s.tickets[ticket] {
		r.Err = cmp.Or(r.Err, fmt.Errorf("at %v, the ticket %v was given out again", r.Now, ticket))
	}
	s.tickets[ticket] = true
	s.openUntil = slices.DeleteFunc(append(s.openUntil, until), func(at *time.Duration) bool { return *at <= r.Now })
	owners := 1
	if len(r.Faults) > 0 {
		owners = len(r.Nodes) + r.restarts
	}
	r.Holds++
	if len(s.openUntil) > owners*int(s.part.Rule.Limit) {
		r.Err = cmp.Or(r.Err, fmt.Errorf("at %v, %d holds are open under a limit of %d", r.Now, len(s.openUntil), s.part.Rule.Limit))
	}
}

// refundThroughHold puts a hold on the tokens of a strict limit, and frees it at two nodes at once.
// If both refunded the tokens, checkAdmission would see the limit exceeded.
func (r *run) refundThroughHold(req replication.Request, tag uint32) {
	p := wire.Part{ID: req.ID, Rule: req.Rule, Cost: req.Cost, Tag: tag, TTL: holdTTL}
	r.submit(commandOn(wire.Take, p, 0), func(result *wire.Result) {
		p.Ticket = result.Parts[0].Ticket
		r.After(r.upTo(holdTTL), func() {
			r.submit(commandOn(wire.Settle, p, 0), nil)
			r.submit(commandOn(wire.Settle, p, 0), nil)
		})
	})
}

// checkSlotsReturned checks that the faults have neither leaked slots nor added any.
func (r *run) checkSlotsReturned() {
	var granted int64
	limit := r.slots.part.Rule.Limit
	for range 3 * limit {
		r.submit(commandOn(wire.Take, r.slots.part, 0), func(*wire.Result) { granted++ })
	}
	r.World.Run(6*r.delay + time.Millisecond)
	if granted != limit {
		r.Err = cmp.Or(r.Err, fmt.Errorf("after the faults, %d of %d slots were granted", granted, limit))
	}
	for _, check := range r.atEnd {
		check()
	}
}
