package limitapi

import (
	"cmp"
	"context"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// limit serves /v1/limit.
func (q *request) limit(ctx context.Context) (p *problem) {
	wait := q.maxWait()
	spends, noWait := false, false
	for i := range q.calls {
		c := &q.calls[i]
		noWait = noWait || c.given&fieldWait != 0 && c.wait == 0
		q.ttl = max(q.ttl, c.ttl)
		spends = spends || c.cost > 0
	}
	q.ttl = cmp.Or(q.ttl, keylimit.DefaultHoldTTL)
	switch {
	case !spends:
		p = q.look(ctx)
	case wait > 0:
		p = q.admitOrWait(ctx, wait)
	case noWait:
		p = q.admit(ctx, keycheck.Attempt{Kind: keycheck.Final, Alone: true})
	default:
		p = q.admit(ctx, keycheck.Attempt{})
	}
	if p == nil {
		q.respond()
	}
	return p
}

// maxWait returns the longest wait that a call of the request asks for.
func (q *request) maxWait() (wait time.Duration) {
	for i := range q.calls {
		wait = max(wait, q.calls[i].wait)
	}
	return wait
}

// look reads the counts. It counts as neither an admission nor a refusal.
func (q *request) look(ctx context.Context) *problem {
	if p := q.resolve(); p != nil {
		return p
	}
	if q.check != nil && !q.limits.Inspect(ctx, q.check.Charges()) {
		return unavailable(keylimit.ErrUnreachable.Error())
	}
	q.limitSums(1)
	q.biller.Check(&q.bill)
	return nil
}

// admit charges all calls or none, and sets the request's outcome. The keys go first, so that a
// refused key creates no demand on a budget.
func (q *request) admit(ctx context.Context, attempt keycheck.Attempt) *problem {
	if p := q.resolve(); p != nil {
		return p
	}
	if attempt.Kind == keycheck.First && !q.deps.Queue.Empty() && q.deps.Queue.Ahead(q.queueEntry().LaneKey) {
		attempt.Kind = keycheck.Probe
	}
	q.bill.SetAttempt(attempt)
	if attempt.WillRetry() {
		q.bill.QueuesFor(ctx, q.deps.Queue, q.maxWait())
	}
	if c := q.check; c != nil {
		c.HoldFor = q.ttl
		c.HoldEstimates = true
		c.Remote = true
	}
	q.outcome, q.keyRefused = refused, !q.check.Pay(ctx, attempt)
	switch {
	case q.keyRefused:
		q.budgetsRefuseLonger = q.biller.RefusesLonger(&q.bill, nil, charging.Choice{}, new(q.check.Outcome().Result()))
	case attempt.Kind == keycheck.Probe:
		q.biller.Check(&q.bill)
	default:
		paid, p := q.pay(ctx, attempt.Kind == keycheck.Only)
		if paid && q.limitSums(0) {
			q.outcome = allowed
		}
		q.check.Finish(paid)
		return p
	}
	return nil
}

// limitSums applies the limit of a call with count_refused, whose charges the counter always
// accepts. It marks those as refused that have no space for more units, and reports whether all
// have.
func (q *request) limitSums(more int64) (within bool) {
	if !q.calls[0].CountsRefused {
		return true
	}
	charges, within := q.check.ChargesOf(0), true
	for i := range charges {
		if c := &charges[i]; c.OK && c.Total()+more > c.Rule.Limit {
			c.OK = false
			c.Cause = wire.Spent
			c.Retry = c.Reset
			within = false
		}
	}
	return within
}
