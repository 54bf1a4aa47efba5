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
//
// The buckets must contain an estimate only up to Rule.Cost. The rest becomes a debt, so
// that no request is too large for a node's share.
func (b *Bill) Admit(now, bodyBytes int64) bool {
	n := len(b.Charges)
	b.Verdicts, b.Meters, b.paid = make([]enforce.Verdict, n), make([]*Meter, n), make([]int64, n)
	for i, t := range b.Tariffs {
		r := &b.Charges[i].Request
		if b.paid[i] = r.Cost; t != nil {
			b.paid[i] = t.estimate(r.Tenant, bodyBytes)
			r.Cost = min(b.paid[i], t.rule.Cost)
		}
	}
	if !enforce.DecideAll(now, b.Charges, b.Verdicts) {
		return false
	}
	for i, t := range b.Tariffs {
		if t != nil {
			m := &Meter{tariff: t, bill: b, index: i, start: now, estimate: b.paid[i]}
			m.report.init(&t.rule)
			m.body = &m.report.scan
			m.pay(now, m.estimate)
			b.Meters[i] = m
		}
	}
	return true
}
