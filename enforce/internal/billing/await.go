package billing

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/internal/warmup"
)

// AwaitAndPay is Pay at a node that has just started: a request that would be refused first waits
// in the room for its tokens.
func (b *Biller) AwaitAndPay(ctx context.Context, room *warmup.Room, bill *Bill, proxied *http.Request) (m *Measurement, admitted bool) {
	tickets, polls := bill.tickets(), 0
	room.Wait(ctx, func() bool {
		for i := range tickets {
			follow(&tickets[i])
		}
		polls++
		return admit.AwaitAll(b.now(), tickets, polls == 1)
	}, func() { m, admitted = b.Pay(bill, proxied) })
	return m, admitted
}
