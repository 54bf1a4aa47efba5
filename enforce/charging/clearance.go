package charging

import (
	"slices"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// This file compares the bill of an uncleared request with the charges that the request would have
// with a clearance. A clearance never avoids the budgets of a backend.

// Overloaded reports whether the class of some charge is overloaded in the cluster.
func (bill *Bill) Overloaded(now func() int64) bool {
	return !bill.Free() && bill.AvoidableOverload(now(), nil) >= 0
}

// AvoidableOverload returns the index of a charge whose class is overloaded and is not among cleared,
// or -1.
func (bill *Bill) AvoidableOverload(now int64, cleared []Charge) int {
	for i := range len(bill.charges) - bill.backendCharges {
		if to := bill.charges[i].To; to.limiter.Overloaded(now, to.index) && chargeTo(cleared, to) == nil {
			return i
		}
	}
	return -1
}

func chargeTo(charges []Charge, to *Class) *Charge {
	for i := range charges {
		if charges[i].To == to {
			return &charges[i]
		}
	}
	return nil
}

// RefuseOverloaded counts a request as refused by the class of the given charge. The request must
// count as demand. Otherwise a flood of navigations would end the overload, and pass in bursts.
func (b *Biller) RefuseOverloaded(bill *Bill, by int) {
	tickets := bill.tickets()
	for i := range tickets {
		tickets[i].UseLatest()
	}
	bill.Decided = b.now()
	enforce.RefuseAll(bill.Decided, tickets, by, cause.Class)
	bill.count()
}

// RefusalAvoidable reports whether the bill was refused only by limits that do not apply to cleared.
func (bill *Bill) RefusalAvoidable(cleared []Charge) (avoidable bool) {
	tickets := bill.tickets()
	for i := range tickets {
		if !tickets[i].Refuses() {
			continue
		}
		if avoidable = i < len(tickets)-bill.backendCharges && avoids(cleared, bill.charges[i].To, tickets[i].Cause()); !avoidable {
			break
		}
	}
	return avoidable
}

func avoids(cleared []Charge, to *Class, why cause.Cause) bool {
	switch same := chargeTo(cleared, to); {
	case why.Final():
		return false
	case why == cause.Allowance || why == cause.Paused: // these apply to all classes
		return !slices.ContainsFunc(cleared, func(c Charge) bool { return c.To.Budget == to.Budget })
	case same != nil:
		return same.Tenant.Clearance && (why == cause.Each || why == cause.FairShare)
	}
	return true
}
