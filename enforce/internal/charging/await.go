package charging

import (
	"hash/maphash"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
)

// SetWaits sets whether the request will wait and retry after a refusal. If so, the refusal is not
// counted.
func (bill *Bill) SetWaits(waits bool) {
	bill.setMode(admit.Mode{Waits: waits, Queued: bill.mode.Queued})
}

// SetQueued sets whether the request is first in its queue, and so may take the tokens that others must leave.
func (bill *Bill) SetQueued(queued bool) {
	bill.setMode(admit.Mode{Waits: bill.mode.Waits, Queued: queued})
}

func (bill *Bill) setMode(m admit.Mode) {
	bill.mode = m
	m.Apply(bill.tickets())
}

// NoRepeat disables the detection of early client retries (repeats) for this bill, so that the
// attempts of a queued request are not mistaken for them.
func (bill *Bill) NoRepeat() {
	bill.noRepeat = true
	for i := range bill.tickets() {
		bill.tickets()[i].Request.Client = 0
	}
}

// HoldsPeriod reports whether any budget of the bill has a shared bucket that holds a period. The
// request may then wait for [admit.Outlook].FetchWait, whatever its own setting.
func (bill *Bill) HoldsPeriod() bool {
	for i := range bill.charges {
		if bill.charges[i].To.limiter.HoldsPeriod() {
			return true
		}
	}
	return false
}

// queueSeed is the hash seed for all listeners of a process, because they share one wait queue.
var queueSeed = maphash.MakeSeed() //nolint:gochecknoglobals // never changes

// QueueCall describes the bill to the wait queue. The queue is identified by budget and class
// names, so a waiting request keeps its position when the limiters are replaced.
func (bill *Bill) QueueCall() (c queue.Call) {
	c.Tenant, c.Class, _ = bill.Rank()
	c.PoolIsFair = !bill.Free()
	for i, charge := range bill.charges {
		to := charge.To
		// Exclude the backend's charges, because each attempt may choose another backend.
		if i < len(bill.charges)-bill.backendCharges {
			c.Pool += maphash.Comparable(queueSeed, [2]string{to.Budget, to.Name})
		}
		c.PoolIsFair = c.PoolIsFair && to.limiter.Fair(to.index)
		weight := bill.weight(i)
		c.Cost, c.Large = c.Cost+weight, c.Large || to.limiter.AccumulatesSlowly(to.index, weight)
	}
	return c
}

// weight returns the approximate cost of charge i. It is available before the first admission
// attempt.
func (bill *Bill) weight(i int) int64 {
	charge := bill.charges[i]
	if bill.Model.Request == nil || !charge.byModel() || charge.Variable.terms.Measure == cost.OutputTokens {
		return bill.tickets()[i].Request.Cost
	}
	return min(max(bill.Model.Request.Reserved(bill.Model.Request.Provider, 0), charge.Variable.terms.Cost), charge.Variable.terms.Max)
}

// Check stores in the bill the decision that Pay would make, without taking tokens or updating
// counters.
func (b *Biller) Check(bill *Bill) {
	tickets := bill.tickets()
	bill.Decided = b.now()
	for i := range tickets {
		tickets[i].UseLatest()
		tickets[i].Check(bill.Decided, tickets[:i])
	}
}

// Forecast returns the prospects of a refused bill. Call it after Pay or Check.
func (bill *Bill) Forecast() admit.Outlook { return admit.OutlookOf(bill.Decided, bill.tickets()) }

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
			t.UseLatest()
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
	refused := b.refuseTickets(bill, short)
	if refused {
		bill.count()
	}
	return refused
}

// refuseTickets is RefuseFor without the listener's counters.
func (b *Biller) refuseTickets(bill *Bill, short queue.Shortfall) bool {
	tickets := bill.tickets()
	for by := range tickets {
		if bill.limitID(by) != short.Limit {
			continue
		}
		for i := range tickets {
			tickets[i].UseLatest()
		}
		bill.Decided, bill.queueDelay = b.now(), short.Wait
		admit.RefuseAll(bill.Decided, tickets, by, cause.Cause(short.Cause))
		return true
	}
	return false
}
