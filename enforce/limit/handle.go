package limit

import "github.com/subak-io/subak/enforce"

// handle is implemented by Class and Tenant.
type handle interface {
	// at returns the current limiter, and the request without its cost.
	at() (*target, enforce.Request)
	readClock() int64
}

// ticketOf prepares ticket for an admission decision on work of cost n, and returns the handle's
// current limiter and class.
func ticketOf(ticket *enforce.Ticket, t handle, n int64) *target {
	b, r := t.at()
	r.Cost = n
	ticket.Limiter, ticket.Request = b.limiter, r
	return b
}

// decide decides on new work, and decides again if the limiter was replaced in the meantime.
func decide(ticket *enforce.Ticket, t handle, n int64) (b *target, now int64) {
	for {
		b, now = ticketOf(ticket, t, n), t.readClock()
		if ok := ticket.Decide(now); ok {
			return b, now
		}
		if again, _ := t.at(); again == b {
			return b, now
		}
	}
}

// offer counts new work as demand without deciding on it.
func offer(t handle, n int64) {
	var ticket enforce.Ticket
	ticketOf(&ticket, t, n)
	ticket.Offer(t.readClock())
}
