package charging

import (
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/dryrun"
)

// Explain lists the charges of an unpaid bill for the request f.
func (bill *Bill) Explain(f *match.Request) (all []dryrun.Charge) {
	tickets := bill.tickets()
	for i, c := range bill.charges {
		charge := dryrun.Charge{Budget: c.To.Budget, Class: c.To.Name, Backend: i >= len(bill.charges)-bill.backendCharges}
		if c.Variable == nil {
			charge.Cost = c.Cost
		}
		if _, named := c.Tenant.NameIn(f); named || tickets[i].Request.Name != "" {
			charge.Tenant = new(tickets[i].Request.Name)
		}
		all = append(all, charge)
		if c.Egress != nil {
			all = append(all, dryrun.Charge{Budget: c.Egress.Budget, Class: c.Egress.Name, Egress: true})
		}
	}
	return all
}
