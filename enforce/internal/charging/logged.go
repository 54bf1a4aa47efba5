package charging

import (
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// PrimaryForLog is Shown for the access log. Of a request that has passed, it prefers a charge that
// would have refused it without shadow mode. The bill must not be free.
func (bill *Bill) PrimaryForLog() (*Charge, *admit.Ticket) {
	tickets, at := bill.tickets(), bill.primary
	for i := range tickets {
		if tickets[at].Cause() == cause.None && tickets[i].Cause() != cause.None {
			at = i
		}
	}
	return &bill.charges[at], &tickets[at]
}
