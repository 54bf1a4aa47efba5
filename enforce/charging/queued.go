package charging

import (
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/internal/queue"
)

// Refusal describes the latest attempt of a request with this bill. byKey is set if a key limit has refused it,
// and budgetsLonger if the budgets would have refused it for even longer.
func (bill *Bill) Refusal(keys *keycheck.Check, byKey, budgetsLonger bool) waiting.Refusal {
	r := waiting.Refusal{Keys: keys, ByKey: byKey}
	if !byKey || budgetsLonger {
		r.Budgets = bill.Forecast()
	}
	return r
}

// Queued is the bill of a queued request. It implements [waiting.Budgets].
type Queued struct {
	Biller *Biller
	Bill   *Bill
}

// AppendNeeds implements [waiting.Budgets].
func (q Queued) AppendNeeds(to []queue.Need) []queue.Need {
	for i := range q.Bill.charges {
		if id := q.Bill.limitID(i); id != 0 {
			to = append(to, queue.Need{Limit: id, Units: q.Bill.charges[i].Cost})
		}
	}
	return to
}

// AppendSupplies implements [waiting.Budgets].
func (q Queued) AppendSupplies(to []queue.Supply) []queue.Supply {
	for i := range q.Bill.charges {
		if id, from, t := q.Bill.limitID(i), len(to), &q.Bill.tickets()[i]; id != 0 {
			t.UseLatest()
			to = t.AppendSupplies(to, q.Biller.now())
			for k := from; k < len(to); k++ {
				to[k].Limit = id
			}
		}
	}
	return to
}

// Lead implements [waiting.Budgets].
func (q Queued) Lead(w *enforce.Wait, o enforce.Outlook, waited time.Duration) queue.AttemptResult {
	return w.Lead(q.Bill.Decided, q.Bill.tickets(), o, waited)
}

// EndWait implements [waiting.Budgets].
func (q Queued) EndWait() { q.Bill.setMode(enforce.Mode{}) }

// RefuseFor implements [waiting.Budgets].
func (q Queued) RefuseFor(short queue.Shortfall) bool {
	refused := q.refuseTickets(short)
	if refused {
		q.Bill.count()
	}
	return refused
}

// refuseTickets is RefuseFor without the listener's counters.
func (q Queued) refuseTickets(short queue.Shortfall) bool {
	bill, tickets := q.Bill, q.Bill.tickets()
	for by := range tickets {
		if bill.limitID(by) != short.Limit {
			continue
		}
		for i := range tickets {
			tickets[i].UseLatest()
		}
		bill.Decided, bill.queueDelay = q.Biller.now(), short.Wait
		enforce.RefuseAll(bill.Decided, tickets, by, cause.Cause(short.Cause))
		return true
	}
	return false
}
