package charging

import (
	"hash/maphash"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/gateway/queue"
)

// SetWaits says whether the request will try again, so that a refusal does not count.
func (bill *Bill) SetWaits(waits bool) {
	bill.waits = waits
	for i := range bill.tickets() {
		bill.tickets()[i].Waits = waits
	}
}

// NoRepeat keeps a request that waits from being taken for a client that comes back too early.
func (bill *Bill) NoRepeat() {
	bill.noRepeat = true
	for i := range bill.tickets() {
		bill.tickets()[i].Request.Client = 0
	}
}

// HasSharedBucket reports whether some budget of the bill can get tokens from a peer.
func (bill *Bill) HasSharedBucket() bool {
	for i := range bill.charges {
		if bill.charges[i].To.limiter.HasSharedBucket() {
			return true
		}
	}
	return false
}

// queueSeed is the same for all listeners of a process, because they share a queue.
var queueSeed = maphash.MakeSeed() //nolint:gochecknoglobals // never changes

// QueueCall describes the bill to the queue. Its line goes by names, and so outlasts the limiters.
func (bill *Bill) QueueCall() (c queue.Call) {
	c.Tenant, c.Class, _ = bill.Rank()
	c.Apart = !bill.Free()
	for i, charge := range bill.charges {
		to := charge.To
		if i < len(bill.charges)-bill.backendCharges { // its backend may change with each look
			c.Pool += maphash.Comparable(queueSeed, [2]string{to.Budget, to.Name})
		}
		c.Apart = c.Apart && to.limiter.Fair(to.index)
		weight := bill.weight(i)
		c.Cost, c.Large = c.Cost+weight, c.Large || to.limiter.AccumulatesSlowly(to.index, weight)
	}
	return c
}

// weight returns about what a charge will take. It is known before the first try.
func (bill *Bill) weight(i int) int64 {
	charge := bill.charges[i]
	if bill.llmRequest == nil || !charge.byModel() || charge.Variable.terms.Measure == cost.OutputTokens {
		return bill.tickets()[i].Request.Cost
	}
	return min(max(bill.llmRequest.Reserved(bill.llmRequest.Provider, 0), charge.Variable.terms.Cost), charge.Variable.terms.Max)
}

// Check gives the bill the outcome that Pay would. It takes and counts nothing.
func (b *Biller) Check(bill *Bill) {
	tickets := bill.tickets()
	bill.Decided = b.now()
	for i := range tickets {
		useLatestLimiter(&tickets[i])
		tickets[i].Check(bill.Decided, tickets[:i])
	}
}

// Forecast is what waiting can do for a refused request.
type Forecast struct {
	// Never says that it can do nothing. Otherwise the request cannot pass before Sure, and is
	// expected to after Due.
	Never              bool
	Earliest, Expected time.Duration
	// OwnLimit says that its tenant's or its key's limit is in the way, and not one that it shares.
	OwnLimit bool
	// Fair says that only fair classes are in the way.
	Fair bool
	// FetchWait is how long it may wait for tokens from a peer, counted from its arrival.
	FetchWait time.Duration
}

func refuses(t *admit.Ticket) bool { return !t.OK() && t.Cause() != cause.Sibling }

// Forecast follows a Pay that has refused, or a Check.
func (bill *Bill) Forecast() (o Forecast) {
	now, tickets, fetched := bill.Decided, bill.tickets(), true
	o.Fair = true
	for i := range tickets {
		t := &tickets[i]
		if !refuses(t) {
			continue
		}
		latest, class := t.Limiter.Latest(t.Request.Class)
		coming := t.FetchWait(now)
		o.Never = o.Never || class < 0 || t.Cause().Final() && coming == 0
		o.Fair = o.Fair && latest.Fair(class)
		o.OwnLimit = o.OwnLimit || t.Cause().OfTenant()
		o.Expected, o.FetchWait, fetched = max(o.Expected, t.RetryAfter(now)), max(o.FetchWait, coming), fetched && coming > 0
		if limit := t.Binding(now); limit.Renews {
			o.Earliest = max(o.Earliest, limit.Reset)
		}
	}
	if !fetched {
		o.FetchWait = 0
	}
	return o
}

// ReportWaiting makes those who wait with a refused bill demand until its next look. What their own limit
// holds up is no demand on the others.
func (bill *Bill) ReportWaiting(o Forecast, rest time.Duration, crowd queue.Crowd, cold bool) {
	tickets := bill.tickets()
	for i := range tickets {
		if t := &tickets[i]; refuses(t) && t.Cause().OfTenant() == o.OwnLimit {
			if t.ReportWaiting(bill.Decided, rest, crowd.InLine, crowd.InPool); cold {
				t.ReportWaitingCold(bill.Decided)
			}
		}
	}
}
