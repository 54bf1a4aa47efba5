package charging

import (
	"hash/maphash"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
)

// limitID returns an ID for the token buckets that charge i is certain to pay. It returns 0 for a
// variable cost, which may turn out to be zero, and for a backend's charge, because the request may
// go to another backend.
func (bill *Bill) limitID(i int) uint64 {
	c := &bill.charges[i]
	if c.Variable != nil || i >= len(bill.charges)-bill.backendCharges {
		return 0
	}
	return maphash.Comparable(queueSeed, [2]string{c.To.Budget, c.To.Name}) + bill.tickets()[i].Request.Tenant<<1 | 1
}

// AppendNeeds appends the costs that the bill is certain to pay, for the wait queue's estimate of
// waiting time.
func (bill *Bill) AppendNeeds(to []queue.Need) []queue.Need {
	for i := range bill.charges {
		if id := bill.limitID(i); id != 0 {
			to = append(to, queue.Need{Limit: id, Units: bill.charges[i].Cost})
		}
	}
	return to
}

// AppendSupplies appends, for each limit that AppendNeeds names, an upper bound on the units that
// the limit can admit from now on.
func (b *Biller) AppendSupplies(to []queue.Supply, bill *Bill) []queue.Supply {
	for i := range bill.charges {
		if id, from, t := bill.limitID(i), len(to), &bill.tickets()[i]; id != 0 {
			useLatestLimiter(t)
			to = t.AppendSupplies(to, b.now())
			for k := from; k < len(to); k++ {
				to[k].Limit = id
			}
		}
	}
	return to
}

// RefuseFor refuses a bill that the wait queue predicts cannot be paid in time, and counts the
// refusal. It does nothing and returns false if the shortfall concerns none of the bill's limits.
func (b *Biller) RefuseFor(bill *Bill, short queue.Shortfall) bool {
	tickets := bill.tickets()
	for by := range tickets {
		if bill.limitID(by) != short.Limit {
			continue
		}
		for i := range tickets {
			useLatestLimiter(&tickets[i])
		}
		bill.Decided, bill.queueDelay = b.now(), short.Wait
		admit.RefuseAll(bill.Decided, tickets, by, cause.Cause(short.Cause))
		bill.count()
		return true
	}
	return false
}
