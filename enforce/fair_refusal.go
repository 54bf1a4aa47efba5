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
		// Nobody answers for anonymous requests, so one client could lock all others out.
		if f.cfg.RetryBudget > 0 && r.Name != "" && st.key != anonymous {
			f.spendRetryBudget(st, r.Cost)
		}
		if !m.repeat() && !f.front.claim.isOf(st.key, now) {
			f.bookRetry(st, now, r.Cost)
		}
	}
	if st.limit != nil {
		st.limit.stripe(0).refused.Add(r.Cost)
	}
	if st.peekLimit(now, r.Cost) == v.Reason || v.Reason == TenantEmpty && l.tenantsOf(r) == nil {
		f.book.excess.Add(r.Cost)
	} else if l.isDemand(now, r, v) {
		l.countRefused(l.stripe(r.Class), now, r, m, wait)
	}
}

// noteShortage handles a refusal for lack of tokens, and reports whether it hit a tenant
// that is far behind.
func (f *Fair) noteShortage(st *standing, now, cost int64, v Verdict) (starved bool) {
	if v.Reason != ClassEmpty && v.Reason != BudgetEmpty {
		return false
	}
	if began := f.front.began.Load(); f.front.refusedAt.Load() != began {
		f.front.refusedAt.Store(began)
	}
	if st.lag < f.grade(st) {
		return false
	}
	f.stakeClaim(st, now, cost)
	return true
}

// spendRetryBudget charges a refusal to the retry budget, which fills as the front moves. If
// that is spent, the tenant's tag pays. Its lead is bounded, so a client that stops
// hammering has its part again within a few bursts.
func (f *Fair) spendRetryBudget(st *standing, cost int64) {
	budget, size := &st.account.retries, 4*st.window
	if lagOf(budget.Load(), st.front, size) > 0 {
		advance(budget, st.front, size, scale(st.step, 1e6, f.cfg.RetryBudget))
	} else if st.lag > -st.window {
		advance(&st.tag.Value, st.front+uint64(st.bonus), st.window, st.step)
		f.front.starved.Add(cost) // what the tenant forfeits must be kept for the others
	}
}

// retryHorizon is how far ahead the retries of a tenant are spread, unless four of its
// requests take longer.
const retryHorizon = int64(10 * time.Second)

// retryGap returns the time between two retries of a tenant. They come at 1.5 times its
// part, so that the part is used even if some clients give up.
func (f *Fair) retryGap(st *standing, now, cost int64) int64 {
	rate := int64(f.owner.at(now).lines[0].rate)
	if part := scale(int64(f.Level()), int64(st.weight), int64(UnitWeight)); part > 0 {
		rate = min(rate, max(part, rate/64)) // the level is too low just after a quiet time
	}
	return min(scale(cost*unit, int64(time.Second)*2/3, max(rate, 1)), int64(time.Minute))
}

// bookRetry gives a refused request the tenant's next free time to come back. Beyond the
// horizon it starts again from now.
func (f *Fair) bookRetry(st *standing, now, cost int64) {
	gap, last := f.retryGap(st, now, cost), &st.account.retryAt
	if at := last.Add(gap); at < now || at-now > max(retryHorizon, 4*gap) {
		last.Store(now)
	}
}

// StaggeredRetryAfter is RetryAfterRequest for the client of a request that was just refused.
// In a fair class, the refused requests of a tenant get successive times, so that they do
// not all come back at once.
func (l *Limiter) StaggeredRetryAfter(now int64, r Request) time.Duration {
	wait := l.RetryAfterRequest(now, r)
	if f := l.fairOf(&r); f != nil {
		if st := f.standingOf(now, &r); st.account != nil && !f.front.claim.isOf(st.key, now) {
			return max(wait, time.Duration(st.account.retryAt.Load()-now))
		}
	}
	return wait
}

// retryAfter returns when the tenant's limit and standing let a request pass, if nobody
// else takes tokens.
func (f *Fair) retryAfter(now int64, r *Request) (wait time.Duration) {
	var st standing
	f.locate(&st, r, false) // by then the request is no repeat
	if st.limit != nil {
		wait = st.limit.RetryAfter(now, 0, r.Cost)
	}
	s, need := f.owner.at(now), r.Cost*unit
	size := s.size(f.class)
	required := f.required(&st, now, size, need)
	if required > size && need <= size { // because of a claim
		wait, required = max(wait, time.Duration(f.front.claim.until.Load()-now)), size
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
	q.Tokens = min(q.Tokens, max(behind, spare/unit))
	if st.limit != nil {
		if own := st.limit.Quota(now, 0); own.Tokens <= q.Tokens {
			return own
		}
	}
	return q
}
