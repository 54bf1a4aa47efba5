package enforce

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Some gateways only check the limit before the work, and report the cost afterwards in a separate
// call, possibly to another node. No ticket links the two calls, so the cost cannot be treated as
// an adjustment.

// Each newly reported cost has the weight 1/completedCostGain in its class's moving average of
// costs.
const completedCostGain = 8

// ChargeCompleted charges work that is already done, even if that overdraws the buckets. The work
// counts as admitted. In shadow mode, a limit that would refuse is not charged further, because
// nothing else would bound its debt.
func ChargeCompleted(now int64, ts []Ticket, shadow bool) {
	for i := range ts {
		t := &ts[i]
		if shadow || t.Limiter.shadow {
			check := Ticket{Limiter: t.Limiter, Request: t.Request}
			check.Request.Cost = 1
			check.Check(now, nil)
			if check.why != cause.None {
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

// CountCheck is called after DecideAll for a ticket that only checks the limit before the work, and
// whose actual cost would be passed to ChargeCompleted later. If the ticket was refused, no cost
// will be reported, so CountCheck counts the class's average reported cost as demand.
func (t *Ticket) CountCheck(now int64) {
	if t.why == cause.None || t.why == cause.Sibling || !t.valid() {
		return
	}
	again := t.mark.Repeat()
	t.refreshTenant(again)
	if t.Peek {
		t.count(now, t.Request.Cost*bucket.Unit, ownWait)
	}
	more := t.Limiter.completedCost[t.Request.Class].Load() - t.Request.Cost
	if more > 0 && t.tenant.CountMoreRefused(t.why, more, again) {
		t.stripe.CountRefused(t.Limiter.buckets, more, again)
	}
}

// Debt returns the units by which a class is overdrawn. It is 0 until ChargeCompleted has been used
// on the budget.
func (l *Limiter) Debt(now int64, class int) int64 {
	if !l.hasCompletedCosts.Load() || !l.Has(class) {
		return 0
	}
	return max(0, -l.buckets.At(now).Tokens(class)/bucket.Unit)
}
