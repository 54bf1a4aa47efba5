package charging

import (
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
)

// ReportTo tells a tab the charges of a bill that is not paid yet.
func (bill *Bill) ReportTo(hold *keycheck.Tab) {
	for i := range bill.charges {
		c := &bill.charges[i]
		hold.Charged(keycheck.Cost{Budget: c.To.Budget, Units: c.Cost, Varies: c.Variable != nil})
	}
}

// KeyTenant returns where the tenant of the first charge is found. The bill must not be free.
func (bill *Bill) KeyTenant() keycheck.Tenant {
	return keycheck.Tenant{Header: bill.charges[0].Tenant.Header, Name: bill.tickets()[0].Request.Name}
}

// RefusesLonger reports whether a bill would be refused for longer than a key limit has refused its request.
// The bill then has that outcome, but nothing is taken or counted. among.Order are the backends that
// the request may go to, if those have budgets: all of them must refuse, and the soonest is kept.
func (b *Biller) RefusesLonger(bill *Bill, f *match.Request, among Choice, key *keyapi.Told) bool {
	if among.Charges == nil {
		return b.refusesLonger(bill, key)
	}
	var refused []Bill
	for _, backend := range among.Order {
		if b.SetBackend(bill, f, among.Charges[backend]); !b.refusesLonger(bill, key) {
			return false
		}
		refused = append(refused, *bill)
	}
	*bill = refused[soonest(refused)]
	return true
}

func (b *Biller) refusesLonger(bill *Bill, key *keyapi.Told) (longer bool) {
	tickets := bill.tickets()
	for i := range tickets {
		t := &tickets[i]
		if useLatestLimiter(t); i == 0 {
			bill.Decided = b.now()
		}
		if t.Probe(bill.Decided, tickets[:i]); !t.OK() {
			limit := t.Binding(bill.Decided)
			longer = longer || key.OutlastedBy(&limit)
		}
	}
	return longer
}

// AttachKeys makes the keys of a tab pay what the measurement's charges do: the estimates now, and the
// true costs at the end. The till then gets the tokens.
func (m *Measurement) AttachKeys(hold *keycheck.Tab, costMeter *CostMeter) {
	if m == nil {
		return
	}
	if m.costMeter = costMeter; !hold.Empty() {
		m.hold = hold
		eachBudget(m.charges, func(i int) int64 { return m.tickets[i].Request.Cost }, hold.Estimate)
	}
}

// eachBudget visits the budget of each charge that varies, with all that the charges pay to it.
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
