package charging

import "github.com/subak-io/subak/enforce"

// A request that no backend has received is in no allowance and in no tenant's usage. It stays charged
// to all rates, which therefore still limit a flood at a dead backend.

// Unbill is called for a paid request that no backend has received. m, which may be nil, does the
// same for its own tickets when it ends.
func (b *Biller) Unbill(bill *Bill, m *Measurement) {
	tickets := bill.tickets()
	if m != nil { // one that began at a failover lacks the common tickets
		tickets = tickets[m.common : len(tickets)-bill.backendCharges]
	}
	m.unbillFixed(b.now(), tickets)
}

// unbillFixed unbills each ticket that has no meter. m may be nil.
func (m *Measurement) unbillFixed(now int64, tickets []enforce.Ticket) {
	for i := range tickets {
		if t := &tickets[i]; !m.measures(t) {
			t.Unbill(now, t.Request.Cost)
		}
	}
}
