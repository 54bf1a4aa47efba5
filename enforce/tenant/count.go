package tenant

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/repeat"
)

// CountAdmitted charges an admitted request to the tenant's position in the fair order and to its
// account. dominant is the request's cost under dominant resource fairness, in micro-units.
func (t *Tenant) CountAdmitted(now int64, core int, dominant int64, m repeat.Mark) {
	if t.fair != nil {
		t.served(now, core, dominant+t.fair.repeatFee(&t.position, m, dominant), m.Repeat())
	}
}

// served implements CountAdmitted for a fair class. offered means that the work has already counted
// as demand.
func (t *Tenant) served(now int64, core int, dominant int64, offered bool) {
	f, cost := t.fair, t.cost
	f.extendBusyPeriod(&t.position, now, cost)
	f.serve(&t.position, cost, dominant)
	f.recordRun(t.account, cost)
	f.front.earmark.release(t.sender)
	u := f.registry.usageOf(t.account, core)
	u.admit(cost)
	if dominant != cost*bucket.Unit {
		u.surcharge.Add(dominant - cost*bucket.Unit)
	}
	if t.limit != nil {
		t.limit.StripeOf(core, 0).CountAdmitted(t.limit, cost, false, false)
	}
	if offered {
		u.repeated.Add(cost)
	}
}

// CountRefused records a refusal, and reports whether the refused work counts as demand of the
// class. Work beyond a tenant's fair share counts, because a larger node share would admit it. Work
// beyond the tenant's own limits does not count. again means that the request is an early retry.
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
		t.table.buckets.Notify()
	}
	return demand
}

// refused is the part of CountRefused that applies only to a fair class.
func (t *Tenant) refused(now int64, why cause.Cause, again bool) {
	f := t.fair
	st := &t.position
	cost := t.cost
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
		t.limit.Stripe(0).CountRefused(t.limit, cost, false)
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
	// Only named tenants have a retry budget. Anonymous clients behind one address would have to
	// share one, and could lock each other out.
	if f.cfg.RetryBudget > 0 && t.named {
		f.spendRetryBudget(st, cost)
	}
	if again {
		f.recordRepeat(st)
	}
	// Assign a retry time to early retries too. They may really be parallel calls from one client
	// to one URL, each of which obeys Retry-After.
	if !f.front.earmark.isOf(st.sender, now) {
		f.scheduleRetry(st, now, now+int64(f.classWait(st, f.buckets.At(now), cost)), cost)
	}
}

// recordShortage handles a refusal for lack of tokens, and reports whether the refused tenant has
// received far less service than the most-served tenants.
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
	f.placeEarmark(st, now, cost)
	return true
}

// Offer counts work that will be queued as demand of the tenant. It returns false instead if one of
// the tenant's own limits refuses the work.
func (t *Tenant) Offer(now int64) (counted bool) {
	if t.limit.Blocked() || t.checkBound(now, 0) != cause.None {
		return false
	}
	if t.checkLimit(now) != cause.None {
		t.limit.Stripe(0).CountRefused(t.limit, t.cost, false) // count the demand, or this node might never get a share of the tenant's limit
		return false
	}
	if t.fair != nil {
		t.fair.registry.usageOf(t.account, 0).repeated.Add(-t.cost)
	}
	return true
}

// AddWaitingDemand adds units of work that is still queued to the tenant's demand, and to the
// demand on the tenant's limit.
func (t *Tenant) AddWaitingDemand(units int64) {
	if t.fair != nil {
		t.fair.registry.usageOf(t.account, 0).repeated.Add(-units)
	}
	if t.limit != nil {
		t.limit.Stripe(0).CountRefused(t.limit, units, false)
	}
}

// CountAgain records the outcome of another admission attempt for queued work.
func (t *Tenant) CountAgain(now int64, core int, why cause.Cause) {
	switch {
	case t.fair == nil:
	case why == cause.None:
		t.served(now, core, t.cost*bucket.Unit, true)
	case why.Shortage():
		t.fair.recordShortage(&t.position, now, t.cost)
	}
}

// Recount corrects the tenant's position in the fair order and its account, after an admitted
// request's cost changed by delta units. The last two arguments are the old and the new cost under
// dominant resource fairness.
func (t *Tenant) Recount(delta, was, is int64) {
	if f := t.fair; f != nil {
		f.recharge(&t.position, was, is)
		f.recordRun(t.account, delta)
		u := f.registry.usageOf(t.account, 0)
		u.extra.Add(delta)
		u.surcharge.Add(is - was - delta*bucket.Unit)
	}
}

// Waive refunds units to the tenant's own limit and removes them from its usage. They still count
// against its fair share.
func (t *Tenant) Waive(now, units int64) {
	if t.limit != nil {
		t.limit.Adjust(now, 0, 0, -units)
	}
	t.Unbill(units)
}

// Unbill removes units from the tenant's usage only.
func (t *Tenant) Unbill(units int64) {
	if t.fair != nil {
		u := t.fair.registry.usageOf(t.account, 0)
		u.extra.Add(-units)
		u.surcharge.Add(units * bucket.Unit)
	}
}

// Report adds a tenant's usage at an external proxy, which made the decisions itself, to the next
// [Fair.Collect]. key is the hash of the tenant's name, as in Request.Tenant. Report changes
// neither the tenant's position in the fair order nor the counts of the class; use.Demand is
// ignored.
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
