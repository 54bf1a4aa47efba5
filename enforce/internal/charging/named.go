package charging

import "github.com/subak-io/subak/enforce/internal/admit"

// AddNamed adds a charge for a program that names the class and the tenant itself. The bill must
// have only such charges. A cost of 0 checks whether one unit is available, and takes nothing.
func (b *Biller) AddNamed(bill *Bill, to *Class, tenant string, cost int64) {
	t := admit.Ticket{Limiter: to.limiter, Peek: cost == 0, Request: admit.Request{Class: to.index, Cost: max(cost, 1)}}
	if tenant != "" || to.limiter.Fair(to.index) {
		t.Request.Name, t.Request.Tenant = tenant, b.hash(tenant)
	}
	bill.charges, bill.several = append(bill.charges, Charge{To: to, Cost: cost}), append(bill.several, t)
}
