package keycheck

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
)

// Outcome reads the verdicts of the latest Pay, for responses and logs.
type Outcome struct{ *ledger }

// Outcome returns the check's outcome, which is valid until Close. That of a nil Check has no results.
func (h *Check) Outcome() Outcome {
	if h == nil {
		return Outcome{}
	}
	return Outcome{&h.ledger}
}

// Result returns the limit to report to the client after Pay: the limit that refused the request,
// or else the limit that the client will reach first. Limits in shadow mode are skipped.
func (o Outcome) Result() keyapi.Result { return o.resultOf(func(it *item) bool { return !it.Shadow }) }

// ResultFor is like Result, but considers only the keys from one call or Envoy descriptor.
func (o Outcome) ResultFor(number int) keyapi.Result {
	return o.resultOf(func(it *item) bool { return !it.Shadow && it.number == number })
}

func (o Outcome) resultOf(counts func(*item) bool) (result keyapi.Result) {
	for i := 0; o.ledger != nil && i < len(o.items); i++ {
		if it := &o.items[i]; counts(it) {
			o.each(it, func(amount keyapi.Result, c *keylimit.Charge) {
				// Free slots are always few, and would hide the quota by which a client paces itself.
				// A call from AddCall gets them only if it has no other result so far.
				isFreeSlot := it.Concurrent != 0 && !amount.Refuses() && c.IsSlot()
				if !isFreeSlot || o.calls > 0 && result.Answers == nil {
					result.Or(amount)
				}
			})
		}
	}
	return result
}

// each visits the amounts of one key.
func (o Outcome) each(it *item, visit func(keyapi.Result, *keylimit.Charge)) {
	if it.refusal != cause.None {
		visit(it.toResult(binding.Limit{Unit: it.unit(), Window: time.Second, Cause: it.refusal}, 1), nil)
	}
	for k := it.chargeSpan.from; k < it.chargeSpan.to; k++ {
		if c := &o.charges[k]; c.Remaining >= 0 {
			visit(it.toResult(it.describe(c), c.Cost), c)
		}
	}
}

func (it *item) toResult(l binding.Limit, cost int64) keyapi.Result {
	return keyapi.Result{Answers: it.responses, Limit: l, Cost: cost, Name: it.Name, Key: it.key.ID, Problem: it.problem, Lasts: !it.readsRule, Personal: it.personal}
}

func (l *limit) unit() string { return cmp.Or(l.Unit, "requests") }

func (l *limit) describe(c *keylimit.Charge) binding.Limit {
	b := binding.Limit{
		Name: string(c.Amount.Calendar), Unit: l.unit(), Quota: c.Amount.Units, Window: l.Length(c.Amount),
		Remaining: c.Remaining, Reset: c.Reset, Cause: causeOf(c),
	}
	if c.IsSlot() {
		b.Name = binding.Concurrent
		b.Unit = binding.ConcurrentUnit
		b.Window = time.Second
	}
	switch {
	case !c.OK:
		b.Remaining, b.Reset = 0, c.Retry
		// Renews means that the day's or month's quota is used up. A side of a partition also
		// refuses requests while quota remains, but with a short retry delay, so exclude that case.
		byCalendarQuota := b.Name != "" && b.Cause == cause.KeyLimit
		retriesBeforeReset := c.Retry <= count.SideRetry && c.Retry < c.Reset
		b.Reduced = c.LacksParts()
		b.Renews = byCalendarQuota && !retriesBeforeReset && !b.Reduced
	case c.Rule.Kind == count.Bucket:
		b = b.With(c.Remaining, c.Reset)
	default: // expiry times are rounded up, so a new one-minute window would otherwise show as 61 s
		b.Reset = min(b.Reset, b.Window)
	}
	return b
}

// Log adds the most restrictive key limit to an access log entry, and reports whether that limit
// refused the request, or would have in shadow mode. An actual refusal takes precedence over one in
// shadow mode.
func (o Outcome) Log(e *accesslog.Entry) (refuses bool) {
	if o.ledger == nil || len(o.items) == 0 {
		return false
	}
	result := o.Result()
	if !result.Refuses() && e.Cause == "" {
		if shadow := o.resultOf(func(it *item) bool { return it.Shadow }); shadow.Refuses() || result.Name == "" {
			result = shadow
		}
	}
	if result.Name != "" {
		e.KeyLimit = result.Name
		e.KeyID = result.Key
		e.KeyRemaining = result.Limit.Remaining
		o.logAmount(e, &result)
		e.KeyClass = o.className(result.Name)
	}
	if result.Refuses() {
		e.Cause, e.Detail = result.Limit.Cause.String(), result.Problem
	}
	return result.Refuses()
}
