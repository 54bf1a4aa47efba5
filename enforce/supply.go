package enforce

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
)

// AppendSupplies appends an upper bound on the future admissions of each of the ticket's limits.
func (t *Ticket) AppendSupplies(to []queue.Supply, now int64) []queue.Supply {
	l, class := t.Limiter, t.Request.Class
	if !t.valid() || t.shadow() {
		return to
	}
	v := l.buckets.At(now)
	switch advice := l.deficits[class].advice.Load(); {
	case !l.HoldsPeriod():
		to = v.AppendRateSupply(to, class, l.buckets.Waiters(class).Fetchable(), cause.Class)
	case advice == nil:
	case advice.Dry: // the peers had no tokens within the last second
		to = v.AppendRateSupply(to, class, advice.All, cause.Class)
	default:
		to = v.AppendRateSupply(to, class, advice.Whole, cause.Class)
	}
	t.refreshTenant(false)
	return t.tenant.AppendSupplies(v.AppendAllowanceSupplies(to, cause.Allowance), v)
}

// Needs returns the costs of a request for the queue's forecast, if all requests of its lane have
// the same classes in the same order.
func Needs(ts []Ticket) []queue.Need {
	needs := make([]queue.Need, len(ts))
	for i := range ts {
		needs[i] = queue.Need{Limit: uint64(i), Units: ts[i].Request.Cost}
	}
	return needs
}

// supplies returns the supplies for the limits that [Needs] names.
func supplies(now int64, ts []Ticket) (all []queue.Supply) {
	for i := range ts {
		from := len(all)
		all = ts[i].AppendSupplies(all, now)
		for k := from; k < len(all); k++ {
			all[k].Limit = uint64(i)
		}
	}
	return all
}

// RefuseAll counts a call as refused by ticket ts[by], regardless of the tokens in the buckets,
// because those tokens are needed by requests ahead of it in the queue.
func RefuseAll(now int64, ts []Ticket, by int, why cause.Cause) {
	for i := range ts {
		t := &ts[i]
		t.resolve(now)
		t.why = cause.Sibling
		if i == by {
			t.why = why
		}
		t.count(now, t.Request.Cost*bucket.Unit, ownWait)
	}
}
