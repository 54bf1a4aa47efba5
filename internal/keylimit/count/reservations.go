package count

import "time"

// A reservation is the hold of a call whose cost grows while it runs. It has two parts. The booked
// part is in the count, and has an ordinary hold's record. The margin is the rest of the estimate.
// It is only in a second record, so it vanishes when that expires: nobody has to refund it, and it
// never reaches a disk.
//
// The node that serves the call chooses the ticket, and raises its generation with every update. An
// update can therefore be repeated or reordered, and restores a reservation that an owner has lost.
// An owner never reuses these records, since they are not Writable.

// ReservationTTL is how long a reservation lasts after an update.
const ReservationTTL = 10 * time.Second

// Reservation is one version of a reservation. The zero value stands for none.
type Reservation struct {
	Ticket Ticket
	Margin int64
	Ended  bool
}

// marginsOf returns the ID, in the same slot, whose holds are the margins of a count.
func marginsOf(id uint64) uint64 { return id ^ 4 }

// Margins returns the sum of the margins that are reserved on a count.
func (c *Counts) Margins(now int64, id uint64) int64 { return c.Held(now, marginsOf(id)).Amount }

// Reserve records a reservation, unless the table has a later version. It reports false if the table
// is full.
func (c *Counts) Reserve(now int64, id uint64, r Reservation, booked, level int64) bool {
	version := int64(r.Ticket.Generation) << generationShift
	if r.Ended {
		version, level = version|closedBit, 0
	}
	write := func(id uint64, amount int64) bool {
		return c.writeRecord(now, Copy{ID: recordsOf(id), Tag: r.Ticket.Tag, Used: version | packAmount(amount), TTL: ReservationTTL, Level: level}) != nil
	}
	return write(id, booked) && write(marginsOf(id), r.Margin)
}
