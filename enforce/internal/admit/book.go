package admit

import (
	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Some gateways only check before the work, and tell its cost in a call of its own, perhaps to
// another node. No ticket links the two, so the cost cannot be an adjustment.

// completedCostGain is the part by which one cost moves the usual cost of its class.
const completedCostGain = 8

// ChargeCompleted charges work that is done, whatever the buckets hold: what they lack becomes a debt.
// It counts as admitted. In shadow mode a debt takes no more, or nothing would bound it.
func ChargeCompleted(now int64, ts []Ticket, shadow bool) {
	for i := range ts {
		t := &ts[i]
		if shadow || t.Limiter.shadow {
			check := Ticket{Limiter: t.Limiter, Request: t.Request}
			check.Request.Cost = 1
			if check.Check(now, nil); check.why != cause.None {
				continue
			}
		}
		if t.resolve(now) {
			t.chargeCompleted(now, dominant(ts, nil, i))
		}
	}
}

func (t *Ticket) chargeCompleted(now, dominant int64) {
	l, r := t.Limiter, &t.Request
	v := l.buckets.At(now)
	from := v.Payer(r.Class, func(k int, kept int64) bool { return v.Has(k, bucket.Unit+kept) })
	if from < 0 {
		from = r.Class
	}
	l.buckets.Adjust(now, r.Class, from, r.Cost)
	t.tenant.ChargeCompleted(now, int(t.core), dominant)
	usual := &l.completedCost[r.Class]
	if was := usual.Load(); was > 0 {
		usual.Store(was + (r.Cost-was)/completedCostGain) // a lost update does no harm
	} else {
		usual.Store(r.Cost)
	}
	l.hasCompletedCosts.Store(true)
}

// CountCheck follows DecideAll for a ticket whose true cost would have been booked. If it was
// refused, the work that it stood for is demand, at the usual cost of its class.
func (t *Ticket) CountCheck(now int64) {
	if t.why == cause.None || t.why == cause.Sibling || !t.valid() {
		return
	}
	again := t.mark.Repeat()
	if t.refreshTenant(again); t.Peek {
		t.count(now, t.Request.Cost*bucket.Unit, ownWait)
	}
	more := t.Limiter.completedCost[t.Request.Class].Load() - t.Request.Cost
	if more > 0 && t.tenant.CountMoreRefused(t.why, more, again) {
		t.stripe.CountRefused(more, again)
	}
}

// Debt returns the units that a class owes, in a budget that has booked costs.
func (l *Limiter) Debt(now int64, class int) int64 {
	if !l.hasCompletedCosts.Load() || !l.Has(class) {
		return 0
	}
	return max(0, -l.buckets.At(now).Tokens(class)/bucket.Unit)
}
