package enforce

import "time"

// countRefused records a refusal. Work beyond a tenant's fair part is demand of the class,
// because a larger share would serve it. Work beyond a tenant's limit is not.
func (f *Fair) countRefused(st *standing, now int64, r *Request, v Verdict, m mark, wait time.Duration) {
	l, u := f.owner, f.book.usageOf(st.account, 0)
	u.refusals.Add(1)
	u.refused.Add(r.Cost)
	if v.Reason == Sibling {
		u.blocked.Add(r.Cost)
	}
	if m.repeat() {
		u.repeated.Add(r.Cost)
	}
	if f.noteShortage(st, now, r.Cost, v) && !m.repeat() {
		f.front.starved.Add(r.Cost)
	}
	if st.account != nil && (v.Reason == ClassEmpty || v.Reason == BudgetEmpty) {
		// Anonymous clients behind one address could lock each other out.
		if f.cfg.RetryBudget > 0 && r.Name != "" {
			f.spendRetryBudget(st, r.Cost)
		}
		if m.repeat() {
			f.noteRepeat(st)
		}
		// Repeats get a time too: they may be the parallel calls of one client to one URL.
		if !f.front.claim.isOf(st.sender, now) {
			f.bookRetry(st, now, now+int64(f.classWait(st, now, r.Cost)), r.Cost)
		}
	}
	if st.limit != nil {
		st.limit.stripe(0).refused.Add(r.Cost)
	}
	if f.overLimit(st, now, r, v) {
		f.book.excess.Add(r.Cost)
	} else if l.isDemand(now, r, v) {
		l.countRefused(l.stripe(r.Class), now, r, m, wait)
	}
}

// overLimit reports whether a refusal came from the limit of the tenant's rule.
func (f *Fair) overLimit(st *standing, now int64, r *Request, v Verdict) bool {
	if st.peekLimit(now, r.Cost) == v.Reason {
		return true
	}
	if v.Reason != TenantEmpty {
		return false
	}
	_, limit := f.yieldInside(st, now, r)
	return limit > 0 || f.owner.tenantsOf(r) == nil
}

// noteShortage handles a refusal for lack of tokens, and reports whether it hit a tenant
// that is far behind.
func (f *Fair) noteShortage(st *standing, now, cost int64, v Verdict) (starved bool) {
	if v.Reason != ClassEmpty && v.Reason != BudgetEmpty {
		return false
	}
	f.front.noteRound(&f.front.refusedAt)
	if st.lag < f.grade(st) {
		return false
	}
	if st.lag >= st.window/deprivedParts {
		f.front.noteRound(&f.front.deprivedAt)
	}
	f.stakeClaim(st, now, cost)
	return true
}

// retryAfter returns when the tenant's limit and standing let a request pass, if nobody
// else takes tokens.
func (f *Fair) retryAfter(now int64, r *Request) (wait time.Duration) {
	var st standing
	f.locate(&st, r, false) // by then the request is no repeat
	if st.limit != nil {
		wait = st.limit.RetryAfter(now, 0, r.Cost)
	}
	each, limit := f.yieldInside(&st, now, r)
	return max(wait, each, limit, f.classWait(&st, now, r.Cost))
}

// classWait returns when the class's bucket has what a request needs and must leave.
func (f *Fair) classWait(st *standing, now, cost int64) (wait time.Duration) {
	s, need := f.owner.at(now), cost*unit
	size := s.size(f.class)
	required := f.required(st, now, size, need)
	if required > size && need <= size { // because of a claim
		wait, required = time.Duration(f.front.claim.until.Load()-now), size
	}
	return max(wait, f.owner.timeUntil(s, now, f.class, required))
}

// narrow returns a quota without what the tenant must leave, or its limit's if that is less.
func (f *Fair) narrow(q Quota, now int64, r *Request) Quota {
	st, l := f.standingOf(now, r), f.owner
	s := l.at(now)
	behind := scale(max(st.lag-f.grade(&st), 0), r.Cost, st.step)
	st.lag = min(st.lag, -st.step) // where the tenant will stand once it has caught up
	spare := l.tokens(s, 1+f.class, max(now-s.t0, 0)) - f.reserve(&st, s.size(f.class), r.Cost*unit)
	if q.Tokens = min(q.Tokens, max(behind, spare/unit)); f.yields(&st, now, r) {
		q.Tokens = 0
	}
	if st.limit != nil {
		if own := st.limit.Quota(now, 0); own.Tokens <= q.Tokens {
			return own
		}
	}
	return q
}
