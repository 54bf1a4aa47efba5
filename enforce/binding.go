package enforce

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Binding is the most restrictive limit that applies to one request, as it was configured, with the
// client's remaining quota and retry time. Its fields are Name, Unit, Quota, Window, Remaining,
// Reset, Renews and Cause. Package answer renders it.
type Binding = binding.Limit

// Binding returns the limit to report to the client of a decided ticket: the limit that refused the
// request, or else the limit that the client will reach first. A new kind of limit must be added to
// both refusing and tightest.
func (t *Ticket) Binding(now int64) binding.Limit {
	switch {
	case t.OK() || t.why == cause.Sibling:
		return t.Left(now)
	case !t.Limiter.Has(t.Request.Class):
		return binding.Limit{Window: time.Second, Cause: cause.UnknownClass}
	}
	return t.refusing(t.Limiter.buckets.At(now))
}

// Left returns the limit that the client will reach first, with its remaining quota. Unlike
// Binding, it ignores whether the ticket was refused.
func (t *Ticket) Left(now int64) binding.Limit {
	l, r := t.Limiter, &t.Request
	if !l.Has(r.Class) {
		return binding.Limit{Window: time.Second}
	}
	if table := l.tenants[r.Class]; table != nil && t.valid() {
		table.AdvanceRound(now)
		t.refreshTenant(l.markOf(now, r).Repeat())
	} else {
		t.tenant.Reset()
	}
	return t.tightest(l.buckets.At(now))
}

// tightest chooses the limit with the fewest units remaining, with one exception. If the class's
// bucket refills faster than the tenant's and is still half full, the tenant's own limit is chosen,
// because the tenant will reach that limit first.
func (t *Ticket) tightest(v bucket.View) binding.Limit {
	q := t.tenant.Spendable(v, v.Bucket(t.Request.Class))
	l, rate := t.tenant.Tightest(v)
	if !l.Exists() || classIsTighter(q, l.Remaining, rate) {
		l = v.Limit(t.Request.Class, q)
	}
	l.Tighten(v.Allowance(0))
	return l
}

// classIsTighter reports whether a tenant will exhaust its class's bucket q before its own limit,
// which has the given remaining units and rate.
func classIsTighter(q bucket.Quota, remaining int64, rate allocator.Rate) bool {
	return q.Tokens < remaining && (q.Rate < rate || 2*q.Tokens < q.Cap)
}

// refusing describes the limit that the ticket's cause names.
func (t *Ticket) refusing(v bucket.View) (l binding.Limit) {
	wait := t.StaggeredRetryAfter(v.Now()) // also refreshes the tenant state
	why := t.why
	switch {
	case why == cause.Allowance:
		l = v.Allowance(t.Request.Cost)
	case t.why.OfTenant():
		l = t.tenant.Refusing(v, t.why)
	}
	if !l.Exists() {
		l = v.Limit(t.Request.Class, v.Bucket(t.Request.Class))
		l.Reset = 0
	}
	if l.Renews && l.Remaining >= t.Request.Cost { // the node's allowance balance was refilled after the refusal
		l.Reset, l.Renews = 0, false
	}
	l.Cause = why
	if !why.Final() {
		t.preferExhausted(&l, v.Allowance(t.Request.Cost), cause.Allowance)
		t.preferExhausted(&l, t.tenant.Refusing(v, cause.TenantAllowance), cause.TenantAllowance)
	}
	l.Remaining, l.Reset = 0, max(l.Reset, wait)
	return l
}

// preferExhausted replaces l by an exhausted allowance if that allowance requires a longer wait.
func (t *Ticket) preferExhausted(l *binding.Limit, allowance binding.Limit, why cause.Cause) {
	if allowance.Renews && allowance.Remaining < t.Request.Cost && allowance.Reset > l.Reset {
		*l = allowance
		l.Cause = why
	}
}

// Binds reports whether limit a rather than b should be reported to the client, where both belong
// to charges of one request. A limit that refused wins over one that admitted. Of two refusals, a
// permanent one wins, or else the longer wait. Of two admissions, the limit with fewer remaining
// requests wins.
func Binds(a *binding.Limit, costA int64, b *binding.Limit, costB int64) bool {
	switch {
	case (a.Cause == cause.None) != (b.Cause == cause.None):
		return b.Cause == cause.None
	case a.Cause == cause.None:
		return a.Remaining/max(costA, 1) < b.Remaining/max(costB, 1)
	case a.Cause.Final() || b.Cause.Final():
		return !b.Cause.Final()
	}
	return a.Reset > b.Reset
}

// lastRefusals holds the time of a class's last refusal for each cause, or 0. An entry is written
// at most once per lastRefusalStep, so that a flood of refusals causes almost no contended writes.
type lastRefusals [cause.Count]atomic.Int64

const lastRefusalStep = int64(time.Second)

func (l *Limiter) recordRefusal(now int64, class int, why cause.Cause) {
	if last := &l.lastRefusals[class][why]; last.Load() == 0 || now-last.Load() > lastRefusalStep {
		last.Store(now | 1)
	}
}

// RefusedSince returns the causes for which a class has refused requests since the given time, or
// would have in shadow mode. It is accurate to one second.
func (l *Limiter) RefusedSince(since int64, class int) (causes []cause.Cause) {
	if !l.Has(class) {
		return nil
	}
	for why := range cause.Cause(cause.Count) {
		if last := l.lastRefusals[class][why].Load(); last != 0 && last >= since {
			causes = append(causes, why)
		}
	}
	return causes
}
