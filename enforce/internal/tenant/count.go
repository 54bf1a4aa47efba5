package tenant

import (
	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/repeat"
)

// CountAdmitted charges an admitted request to the tenant's standing and account. dominant is
// its cost by dominant resource, in micro-units.
func (t *Tenant) CountAdmitted(core int, dominant int64, m repeat.Mark) {
	if t.fair != nil {
		t.served(core, dominant+t.fair.repeatFee(&t.position, m, dominant), m.Repeat())
	}
}

// served is CountAdmitted in a fair class. offered says that the work has counted as demand before.
func (t *Tenant) served(core int, dominant int64, offered bool) {
	f, cost := t.fair, t.cost
	f.serve(&t.position, cost, dominant)
	f.recordRun(t.account, cost)
	f.front.hold.release(t.sender)
	u := f.registry.usageOf(t.account, core)
	u.admit(cost)
	if dominant != cost*bucket.Unit {
		u.surcharge.Add(dominant - cost*bucket.Unit)
	}
	if t.limit != nil {
		t.limit.StripeOf(core, 0).CountAdmitted(cost, false, false)
	}
	if offered {
		u.repeated.Add(cost)
	}
}

// CountRefused records a refusal, and reports whether it is demand of the class. Work beyond a
// tenant's fair part is, because a larger share would serve it. Work beyond its bound or limit is
// not. again says that the request is a repeat.
func (t *Tenant) CountRefused(now int64, why cause.Cause, again bool) (demand bool) {
	if t.fair != nil {
		t.refused(now, why, again)
	}
	if demand = !why.OfTenant(); demand && t.bounded {
		c := t.terms(now, t.cost)
		demand = c.Need <= c.Cap && t.table.bounds.Ask(t.key, c)
	}
	if !demand {
		t.table.excess.Add(t.cost)
	}
	return demand
}

// refused is the part of CountRefused that only a fair class has.
func (t *Tenant) refused(now int64, why cause.Cause, again bool) {
	f, st, cost := t.fair, &t.position, t.cost
	u := f.registry.usageOf(st.account, 0)
	u.refusals.Add(1)
	u.refused.Add(cost)
	if why == cause.Sibling {
		u.blocked.Add(cost)
	}
	if again {
		u.repeated.Add(cost)
	}
	if t.limit != nil && why != cause.Blocked {
		t.limit.Stripe(0).CountRefused(cost, false)
	}
	if st.account != nil {
		st.account.recordRefusal(now, why)
	}
	if !why.Shortage() {
		return
	}
	if f.recordShortage(st, now, cost) && !again {
		f.front.starved.Add(cost)
	}
	if st.account == nil {
		return
	}
	if f.cfg.RetryBudget > 0 && t.named { // anonymous clients behind one address could lock each other out
		f.spendRetryBudget(st, cost)
	}
	if again {
		f.recordRepeat(st)
	}
	// Repeats get a time too: they may be the parallel calls of one client to one URL.
	if !f.front.hold.isOf(st.sender, now) {
		f.scheduleRetry(st, now, now+int64(f.classWait(st, f.buckets.At(now), cost)), cost)
	}
}

// recordShortage handles a refusal for lack of tokens, and reports whether it hit a tenant
// that is far behind.
func (f *Fair) recordShortage(st *position, now, cost int64) (starved bool) {
	if f.front.recordRound(&f.front.refusedAt) {
		f.suspendLending()
	}
	if st.lag < f.farBehindLag(st) {
		return false
	}
	if st.lag >= st.window/deprivedParts {
		f.front.recordRound(&f.front.deprivedAt)
	}
	f.placeHold(st, now, cost)
	return true
}

// Offer counts work that will wait as the tenant's demand, unless its bound or limit refuses it.
func (t *Tenant) Offer(now int64) (counted bool) {
	if t.limit.Blocked() || t.checkBound(now, 0) != cause.None {
		return false
	}
	if t.checkLimit(now) != cause.None {
		t.limit.Stripe(0).CountRefused(t.cost, false) // or this node might never get a share of the limit
		return false
	}
	if t.fair != nil {
		t.fair.registry.usageOf(t.account, 0).repeated.Add(-t.cost)
	}
	return true
}

// AddWaitingDemand adds units to the tenant's demand, and to that on its limit, for work that still waits.
func (t *Tenant) AddWaitingDemand(units int64) {
	if t.fair != nil {
		t.fair.registry.usageOf(t.account, 0).repeated.Add(-units)
	}
	if t.limit != nil {
		t.limit.Stripe(0).CountRefused(units, false)
	}
}

// CountAgain records the outcome of one more try of work that waits.
func (t *Tenant) CountAgain(now int64, core int, why cause.Cause) {
	switch {
	case t.fair == nil:
	case why == cause.None:
		t.served(core, t.cost*bucket.Unit, true)
	case why.Shortage():
		t.fair.recordShortage(&t.position, now, t.cost)
	}
}

// Recount corrects the standing and account of an admitted request by delta units, and its
// dominant cost from was to is.
func (t *Tenant) Recount(delta, was, is int64) {
	if f := t.fair; f != nil {
		f.recharge(&t.position, was, is)
		f.recordRun(t.account, delta)
		u := f.registry.usageOf(t.account, 0)
		u.extra.Add(delta)
		u.surcharge.Add(is - was - delta*bucket.Unit)
	}
}

// Waive takes units off the tenant's own limit and its usage. Its fair share still counts them.
func (t *Tenant) Waive(now, units int64) {
	if t.limit != nil {
		t.limit.Adjust(now, 0, 0, -units)
	}
	if t.fair != nil {
		u := t.fair.registry.usageOf(t.account, 0)
		u.extra.Add(-units)
		u.surcharge.Add(units * bucket.Unit)
	}
}

// Report adds what another data plane decided for a tenant of a fair class to its account.
func (tb *Table) Report(key uint64, use Use) {
	var t Tenant
	if !use.Rest {
		tb.Find(&t, &Request{Tenant: key, Name: use.Name, Cost: 1}, false)
	}
	u := tb.fair.registry.usageOf(t.account, 0)
	u.requests.Add(use.Requests)
	u.extra.Add(use.Used - use.Requests)
	u.refusals.Add(use.Refusals)
	u.refused.Add(use.Refused)
}
