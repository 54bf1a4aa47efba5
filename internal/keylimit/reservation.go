package keylimit

import (
	"math/rand/v2"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// reservation is the hold on a charge whose Cost is an estimate; see count/reservations.go. Decide
// opens it, Book renews it, and Correct or Refund ends it. Only its first booking is part of a
// command. Later ones are ordinary corrections, which are retried until some owner has them.
//
// It is guarded by the counter's lock once it is open.
type reservation struct {
	wanted bool
	booked int64        // the units that are in the count
	ticket count.Ticket // zero unless the reservation is open
}

// Reserve makes Decide count only the spent part of the charge's cost, and hold the rest. A strict
// limit counts all of it, because no majority records holds.
func (ch *Charge) Reserve(spent int64) {
	if ch.direct == nil {
		ch.direct = &directState{}
	}
	ch.direct.reservation = reservation{wanted: true, booked: max(spent, 1)}
}

// RespectReservations makes Decide refuse the charge unless it fits beside the margins of the key's
// reservations, which only the owner knows. A strict limit has no margins.
func (ch *Charge) RespectReservations() {
	if ch.direct == nil && !ch.Rule.Strict {
		ch.direct = &directState{}
	}
}

func (ch *Charge) wantsReservation() bool { return ch.direct != nil && ch.direct.reservation.wanted }

// Reserved reports whether the charge has an open reservation. Its Cost may then be set to a new
// estimate, which the next call of Book applies.
func (ch *Charge) Reserved() bool { return ch.direct != nil && ch.direct.reservation.ticket.Tag != 0 }

// Book sets the cost so far of a reserved charge, and renews the hold on the rest of its estimate.
// Call it every [RenewInterval]. It does not wait, and leaves the exported fields unchanged.
func (c *Counter) Book(ch *Charge, spent int64) {
	if !ch.Reserved() {
		return
	}
	current := *ch
	current.advanceCalendar()
	if ch.Rule.Strict {
		spent = max(spent, ch.Cost)
	}
	c.mu.Lock()
	defer c.unlock()
	c.bookLocked(&current, spent)
	c.sendReservationLocked(&current, wire.Book, false)
}

func (c *Counter) bookLocked(ch *Charge, spent int64) {
	r := &ch.direct.reservation
	c.addLocked(ch, spent-r.booked)
	r.booked = spent
}

// sendReservationLocked ignores a failure: the next update repairs it, or the reservation expires.
func (c *Counter) sendReservationLocked(ch *Charge, op wire.Op, ended bool) {
	ch.direct.reservation.ticket.Generation++
	p := ch.part()
	p.Reservation.Ended = ended
	c.core.Submit(c.nowLocked(), &replication.Call{
		Command: wire.Command{Op: op, Key: wire.NoBan(ch.ID), Parts: []wire.Part{p}}, Done: func(*wire.Result) {},
	})
}

func (c *Counter) endReservationLocked(ch *Charge) {
	c.sendReservationLocked(ch, wire.Book, true)
	c.tickets.release(&ch.direct.reservation)
}

// prepareReservations gives the charges their tickets. A strict reservation is sent ahead of its
// vote, so that the owner knows it by the time that its units make another request fail.
func (c *Counter) prepareReservations(charges []Charge) {
	for i := range charges {
		if ch := &charges[i]; ch.wantsReservation() {
			c.mu.Lock()
			r := &ch.direct.reservation
			r.ticket, r.booked = c.tickets.next(), min(r.booked, ch.Cost)
			if ch.Rule.Strict {
				r.booked = ch.Cost
				c.sendReservationLocked(ch, wire.Take, false)
			}
			c.unlock()
		}
	}
}

// dropUnpaidReservations ends the reservations of the strict charges, or of the others, that were not
// paid.
func (c *Counter) dropUnpaidReservations(charges []Charge, strict bool) {
	for i := range charges {
		if ch := &charges[i]; ch.Reserved() && !ch.paid && ch.Rule.Strict == strict {
			c.mu.Lock()
			if strict {
				c.endReservationLocked(ch)
			} else {
				c.tickets.release(&ch.direct.reservation)
			}
			c.unlock()
		}
	}
}

// chargeUnrecorded charges the whole estimate for each reservation that the owner admitted but had
// no space for.
func (c *Counter) chargeUnrecorded(m *command) {
	for i, ch := range m.charges {
		if m.Op == wire.Take && ch.Reserved() && ch.paid && m.result.Parts[i].Ticket.Tag == 0 {
			c.mu.Lock()
			c.bookLocked(ch, ch.Cost)
			c.tickets.release(&ch.direct.reservation)
			c.unlock()
		}
	}
}

// ticketPool has the tickets of ended reservations. Reusing them makes the number of a key's records
// follow the calls in flight, and not the request rate.
type ticketPool struct {
	free        []count.Ticket
	tag, stride uint32 // see newTag
}

func (p *ticketPool) next() (t count.Ticket) {
	if n := len(p.free); n > 0 {
		t = p.free[n-1]
		p.free = p.free[:n-1]
	}
	if t.Tag == 0 || t.Generation > count.MaxGeneration/2 { // the other half lasts for months of renewals
		t = count.Ticket{Tag: p.newTag()}
	}
	t.Generation++
	return t
}

// newTag returns an even tag above 0. Two calls with the same tag would share one hold, and random tags collide
// among a few thousand calls. A stride of twice an odd number visits every even tag before it repeats one.
func (p *ticketPool) newTag() uint32 {
	if p.stride == 0 {
		p.tag, p.stride = rand.Uint32()&^1, rand.Uint32()<<2|2
	}
	p.tag += p.stride
	if p.tag == 0 {
		p.tag += p.stride
	}
	return p.tag
}

func (p *ticketPool) release(r *reservation) {
	p.free = append(p.free, r.ticket)
	r.ticket = count.Ticket{}
}
