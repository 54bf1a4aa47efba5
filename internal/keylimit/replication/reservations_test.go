package replication_test

import (
	"testing"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// reserving returns a part that charges a cost, and reserves a margin under a ticket with the given tag.
func (k key) reserving(tag uint32, cost, margin int64) wire.Part {
	p := k.part(cost)
	p.Reservation = count.Reservation{Ticket: count.Ticket{Tag: 2 * tag, Generation: 1}, Margin: margin}
	return p
}

func TestAMarginIsWithheldUntilItIsLoweredEndedOrExpired(t *testing.T) {
	n, k := lone(t, hourly(100))
	free := func() int64 { return n.submit(command(wire.Check, k.part(1))).Parts[0].Remaining }
	call := k.reserving(1, 10, 60)
	got := n.submit(command(wire.Take, call)).Parts[0]
	equal(t, "the ticket", got.Ticket, call.Reservation.Ticket)
	equal(t, "remaining", got.Remaining, 30)
	equal(t, "a look shows only what is spent", n.submit(command(wire.Check, k.part(0))).Parts[0].Remaining, 90)
	equal(t, "a call whose margin does not fit", n.submit(command(wire.Take, k.reserving(2, 10, 21))).Parts[0].Cause, wire.Held)
	equal(t, "remaining for a job, which outlasts the margins", n.submit(command(wire.Take, k.part(10))).Parts[0].Remaining, 80)

	outdated := call
	call.Reservation.Ticket.Generation, call.Reservation.Margin = 2, 20
	equal(t, "the update", n.submit(command(wire.Book, call)).OK, true)
	n.submit(command(wire.Book, outdated))
	equal(t, "free after updates in the wrong order", free(), 60)
	equal(t, "an update of which a part has no reservation", n.submit(command(wire.Book, k.part(1), call)).OK, false)

	n.submit(command(wire.Take, k.reserving(3, 0, 5)))
	call.Reservation.Ticket.Generation, call.Reservation.Ended = 3, true
	n.submit(command(wire.Book, call))
	equal(t, "free after the end", free(), 75)
	n.run(count.ReservationTTL)
	equal(t, "free after the other has expired", free(), 80)
}

func TestACallPassesWithoutATicketIfItsMarginCannotBeRecorded(t *testing.T) {
	n, k := lone(t, hourly(100))
	n.request(k, 60)
	n.setTableSize(1)
	got := n.submit(command(wire.Take, k.reserving(1, 1, 5)))
	equal(t, "passes", got.OK, true)
	equal(t, "ticket", got.Parts[0].Ticket, count.Ticket{})
	equal(t, "an update", n.submit(command(wire.Book, k.reserving(1, 1, 5))).OK, false)
}

func TestAReservationRecallsTheTokensThatItsMarginNeeds(t *testing.T) {
	n, b, _, k, _ := lent(t, hourly)
	equal(t, "one that fits", n.submit(command(wire.Take, k.reserving(1, 100, 300))).OK, true)
	n.submit(command(wire.Take, k.reserving(2, 50, 51)))
	one[wire.Recall](b)
}

func TestAReservationIsUpdatedOnlyAfterTheOwnerHasTheCostSoFar(t *testing.T) {
	type scenario struct {
		rule            count.Rule
		reserves, waits bool
	}
	each(t, map[string]scenario{
		"a reservation":  {hourly(100), true, true},
		"a strict count": {strict(hourly(100)), true, false},
		"no reservation": {hourly(100), false, false},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", "c", s.rule)
		part := k.part(1)
		if s.reserves {
			part = k.reserving(1, 1, 5)
		}
		n.correct(k, 1, ownersTag)
		n.submit(command(wire.Book, part))
		one[wire.Command](b)
		n.correct(k, 2, ownersTag)
		n.submit(command(wire.Book, part))
		equal(t, "waits", !has[wire.Command](b), s.waits)
		b.respond(grant(0, 50))
		equal(t, "the receiver must execute it", one[wire.Command](b).Forwarded, false)
	})
}

func TestAFullTableEvictsTheHoldsOfAKeyOnlyIfItHasUsedLittle(t *testing.T) {
	for cost, evicted := range map[int64]int64{1: 2, 9: 0} {
		n, k := lone(t, hourly(10))
		n.submit(command(wire.Take, k.hold(cost)))
		n.setTableSize(2)
		for i := range uint64(20) {
			n.request(k.beside(1+i, k.Rule), 9)
		}
		equal(t, "shards of the key that were evicted", n.Stats().Evicted, evicted)
	}
}
