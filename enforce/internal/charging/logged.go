package charging

import (
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// PrimaryForLog is like Primary, for the access log. For an admitted request, it prefers a charge
// that passed only because of shadow mode. The bill must have a charge.
func (bill *Bill) PrimaryForLog() (*Charge, *admit.Ticket) {
	tickets, at := bill.tickets(), bill.primary
	for i := range tickets {
		if tickets[at].Cause() == cause.None && tickets[i].Cause() != cause.None {
			at = i
		}
	}
	return &bill.charges[at], &tickets[at]
}
