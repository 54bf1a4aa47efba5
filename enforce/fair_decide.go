package enforce

import "time"

// Decide is [Limiter.DecideRequest] without a copy of the request.
func (f *Fair) Decide(now int64, r *Request) Verdict {
	if r.Class == f.class && f.quick(now, r) {
		return Verdict{true, Admitted, int8(r.Class)}
	}
	if f.owner.fairOf(r) != f {
		return f.owner.DecideRequest(now, *r)
	}
	return f.decide(now, r)
}

// decide is Decide for a valid request of the class.
func (f *Fair) decide(now int64, r *Request) Verdict {
	core := procPin()
	procUnpin()
	l := f.owner
	own := l.stripeOf(core, r.Class)
	f.keepTime(now)
	m := l.markOf(now, r)
	var st standing
	f.locate(&st, r, m.repeat())
	v := f.take(&st, own, now, r)
	if v.Reason != Admitted {
		f.countRefused(&st, now, r, v, m, -1)
		return v
	}
	f.countAdmitted(&st, core, r.Cost, r.Cost*unit+f.repeatFee(&st, m, r.Cost*unit), m.repeat())
	own.countAdmitted(now, r, v, m)
	return v
}

// standingOf is the start of decide, for callers that judge and count in separate steps.
func (f *Fair) standingOf(now int64, r *Request) (st standing) {
	f.keepTime(now)
	f.locate(&st, r, f.owner.markOf(now, r).repeat())
	return st
}

// take charges the tenant's limits, the class and the budget, or none. It moves no tag and
// counts nothing.
func (f *Fair) take(st *standing, own *stripe, now int64, r *Request) Verdict {
	l := f.owner
	if l.tenants == nil && st.limit == nil {
		return f.takeClass(st, own, now, r.Cost)
	}
	if f.yields(st, now, r) {
		return l.refuse(TenantEmpty)
	}
	if why := l.takeTenant(now, *r); why != Admitted {
		return l.refuse(why)
	}
	if st.limit != nil {
		if why := st.limit.judge(now, 0, r.Cost).Reason; why != Admitted {
			l.untakeTenant(*r)
			return l.refuse(limitReason(why))
		}
	}
	v := f.takeClass(st, own, now, r.Cost)
	if v.Reason != Admitted {
		l.untakeTenant(*r)
		st.refundLimit(r.Cost)
	}
	return v
}

func (st *standing) refundLimit(cost int64) {
	if st.limit != nil {
		st.limit.Refund(Verdict{OK: true}, cost)
	}
}

func (f *Fair) takeClass(st *standing, own *stripe, now, cost int64) Verdict {
	l, need := f.owner, cost*unit
	s := l.at(now)
	dt := max(now-s.t0, 0)
	if st.lag >= st.window || f.plenty(s, dt, uint64(need)) {
		return l.judgeOn(own, now, f.class, cost)
	}
	switch from := f.payer(st, s, now, need); {
	case from == f.class:
		return l.judgeOn(own, now, f.class, cost)
	case from >= 0 && l.borrow(s, dt, from, uint64(need)):
		return Verdict{true, Admitted, int8(from)}
	case l.recall(now, s, 1<<f.class): // leases make the bucket smaller
		return f.takeClass(st, own, now, cost)
	}
	return l.refuse(why(&s.lines[1+f.class], uint64(need), ClassEmpty))
}

// peek returns why the tenant's limit or its standing refuses a request, or Admitted.
func (f *Fair) peek(s *segment, now int64, r *Request) Reason {
	st := f.standingOf(now, r)
	if f.yields(&st, now, r) {
		return TenantEmpty
	}
	if why := st.peekLimit(now, r.Cost); why != Admitted {
		return why
	}
	if st.lag < st.window && f.payer(&st, s, now, r.Cost*unit) < 0 {
		return why(&s.lines[1+f.class], uint64(r.Cost*unit), ClassEmpty)
	}
	return Admitted
}

func (st *standing) peekLimit(now, cost int64) Reason {
	if st.limit == nil {
		return Admitted
	}
	return limitReason(st.limit.Peek(now, Request{Cost: cost}).Reason)
}

// limitReason turns the reason of a tenant's limit into that of the request.
func limitReason(why Reason) Reason {
	if why == ClassEmpty || why == BudgetEmpty || why == NoShare {
		return TenantEmpty
	}
	return why
}

// count is [Limiter.count] for a fair class.
func (f *Fair) count(now int64, r *Request, v Verdict, dominant int64, wait time.Duration) {
	st, m := f.standingOf(now, r), f.owner.markOf(now, r)
	if v.Reason != Admitted {
		f.countRefused(&st, now, r, v, m, wait)
		return
	}
	f.countAdmitted(&st, 0, r.Cost, dominant+f.repeatFee(&st, m, dominant), m.repeat())
	f.owner.stripe(r.Class).countAdmitted(now, r, v, m)
}

// countAdmitted charges the tenant's tags and account. offered says that the work has
// counted as demand before.
func (f *Fair) countAdmitted(st *standing, core int, cost, dominant int64, offered bool) {
	f.serve(st, cost, dominant)
	f.noteRun(st.account, cost)
	f.front.claim.release(st.sender)
	u := f.book.usageOf(st.account, core)
	u.admit(cost)
	if dominant != cost*unit {
		u.surcharge.Add(dominant - cost*unit)
	}
	if st.limit != nil {
		st.limit.stripeOf(core, 0).admitted.Add(cost)
	}
	if offered {
		u.repeated.Add(cost)
	}
}

// offer is the tenant's part of [Limiter.Offer].
func (f *Fair) offer(now int64, r *Request) bool {
	st := f.standingOf(now, r)
	if st.peekLimit(now, r.Cost) != Admitted {
		st.limit.stripe(0).refused.Add(r.Cost) // or this node might never get a share of the limit
		return false
	}
	f.book.usageOf(st.account, 0).repeated.Add(-r.Cost)
	return true
}

// again is the decision of [Limiter.Again].
func (f *Fair) again(now int64, r *Request) Verdict {
	st := f.standingOf(now, r)
	v := f.take(&st, f.owner.stripe(r.Class), now, r)
	if v.Reason == Admitted {
		f.countAdmitted(&st, 0, r.Cost, r.Cost*unit, true)
	} else {
		f.noteShortage(&st, now, r.Cost, v)
	}
	return v
}

// dominant returns the cost of charges[i] by dominant resource, in micro-units: the largest
// part of any fair budget that the call takes from the same tenant, as a part of this one.
// costs, if not nil, replaces the costs of the requests.
func dominant(charges []Charge, costs []int64, i int) int64 {
	costOf := func(j int) int64 {
		if costs != nil {
			return boundCost(costs[j]) * unit
		}
		return boundCost(charges[j].Request.Cost) * unit
	}
	own, most := &charges[i], costOf(i)
	for j := range charges {
		c := &charges[j]
		if c.Limiter == own.Limiter || c.Peek || c.Limiter.shadow || c.Request.Tenant != own.Request.Tenant {
			continue
		}
		if capacity := c.capacity(); capacity > 0 {
			most = max(most, scale(costOf(j), own.capacity(), capacity))
		}
	}
	return most
}

// capacity returns FairConfig.Capacity of a charge's class, or 0 if that is not fair.
func (c *Charge) capacity() int64 {
	switch f := c.Limiter.Fair(c.Request.Class); {
	case f == nil:
		return 0
	case f.cfg.Capacity > 0:
		return int64(f.cfg.Capacity)
	}
	return int64(c.Limiter.seg.Load().lines[1+c.Request.Class].rate)
}
