package charging

import (
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
)

// ReportTo adds the charges of an unpaid bill to keys, the check of the request's per-key
// limits.
func (bill *Bill) ReportTo(keys *keycheck.Check) {
	for i := range bill.charges {
		c := &bill.charges[i]
		keys.AddCost(keycheck.Cost{Budget: c.To.Budget, Units: c.Cost, Varies: c.Variable != nil})
	}
}

// KeyTenant returns the tenant of the first charge, and the header that it comes from. The bill
// must have a charge.
func (bill *Bill) KeyTenant() keycheck.Tenant {
	return keycheck.Tenant{Header: bill.charges[0].Tenant.Header, Name: bill.tickets()[0].Request.Name}
}

// RefusesLonger is called after a per-key limit has refused a request, and reports whether the
// budgets would require an even longer wait. If so, the budgets' refusal is stored in the bill. No
// tokens are taken and no counters are updated.
//
// If backends have budgets, among.Order lists the eligible backends. The result is true only if all
// of them require a longer wait, and the bill then describes the backend with the shortest wait.
func (b *Biller) RefusesLonger(bill *Bill, f *match.Request, among Choice, key *keyapi.Result) bool {
	if among.Charges == nil {
		return b.refusesLonger(bill, key)
	}
	var refused []Bill
	for _, backend := range among.Order {
		b.SetBackend(bill, f, among.Charges[backend])
		if !b.refusesLonger(bill, key) {
			return false
		}
		refused = append(refused, *bill)
	}
	*bill = refused[soonest(refused)]
	return true
}

func (b *Biller) refusesLonger(bill *Bill, key *keyapi.Result) (longer bool) {
	tickets := bill.tickets()
	for i := range tickets {
		t := &tickets[i]
		t.UseLatest()
		if i == 0 {
			bill.Decided = b.now()
		}
		t.Probe(bill.Decided, tickets[:i])
		if !t.OK() {
			limit := t.Binding(bill.Decided)
			longer = longer || key.OutlastedBy(&limit)
		}
	}
	return longer
}

// AttachKeys makes the key limits in keys pay the same costs as the measured charges: the estimates
// now, and the true costs at the end. Call it before Begin.
func (m *Measurement) AttachKeys(keys *keycheck.Check) {
	if m != nil && !keys.Empty() {
		m.keys = keys
		eachBudget(m.charges, func(i int) int64 { return m.tickets[i].Request.Cost }, keys.Meter().Estimate)
	}
}

// eachBudget calls visit for the budget of each variable charge, with the sum of all charges to
// that budget.
func eachBudget(charges []Charge, paid func(charge int) int64, visit func(budget string, units int64)) {
	for _, c := range charges {
		if c.Variable == nil {
			continue
		}
		var units int64
		for i := range charges {
			if charges[i].To.Budget == c.To.Budget {
				units += paid(i)
			}
		}
		visit(c.To.Budget, units)
	}
}
