package cost

import "github.com/subak-io/subak/enforce"

// Bill is all charges of one request. They are corrected together, because a tenant's
// dominant resource depends on all of them. A Bill and its meters are not safe for
// concurrent use.
type Bill struct {
	Charges []enforce.Charge
	// Tariffs has an entry for each charge. nil means that the charge's cost stands.
	Tariffs []*Tariff

	// Admit sets these, by charge. There are meters only for an admitted request's tariffs.
	Verdicts []enforce.Verdict
	Meters   []*Meter

	paid []int64
}

// Admit charges all estimates, or nothing. bodyBytes is negative if the size is unknown.
func (b *Bill) Admit(now, bodyBytes int64) bool {
	n := len(b.Charges)
	b.Verdicts, b.Meters, b.paid = make([]enforce.Verdict, n), make([]*Meter, n), make([]int64, n)
	for i, t := range b.Tariffs {
		r := &b.Charges[i].Request
		if b.paid[i] = r.Cost; t != nil {
			b.paid[i], r.Cost = t.Estimate(r.Tenant, bodyBytes)
		}
	}
	if !enforce.DecideAll(now, b.Charges, b.Verdicts) {
		return false
	}
	for i, t := range b.Tariffs {
		if t != nil {
			c := &b.Charges[i]
			b.Meters[i] = t.Start(now, b.paid[i], Payer{c.Request.Tenant, c.Limiter.Shadow(), func(now, cost int64) {
				b.paid[i] = cost
				enforce.AdjustAll(now, b.Charges, b.Verdicts, b.paid)
			}})
		}
	}
	return true
}
