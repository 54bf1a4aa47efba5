package charging

import (
	"hash/maphash"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/queue"
)

// SetAttempt names the attempt that the next Pay belongs to.
func (bill *Bill) SetAttempt(a keycheck.Attempt) {
	bill.setMode(enforce.Mode{Waits: a.WillRetry(), Queued: a.Kind == keycheck.Queued})
}

// setWaits sets whether a refusal is provisional, and therefore not counted.
func (bill *Bill) setWaits(waits bool) {
	bill.setMode(enforce.Mode{Waits: waits, Queued: bill.mode.Queued})
}

func (bill *Bill) setMode(m enforce.Mode) {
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
// request may then wait for [enforce.Outlook].FetchWait, whatever its own setting.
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
	req := bill.Model.Request
	return min(max(req.Reserved(req.Provider, req.Input(), 0), charge.Variable.terms.Cost), charge.Variable.terms.Max)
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
func (bill *Bill) Forecast() enforce.Outlook { return enforce.OutlookOf(bill.Decided, bill.tickets()) }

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
