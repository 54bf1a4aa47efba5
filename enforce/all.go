package enforce

import (
	"math"
	"time"
)

// Charge is one part of an all-or-nothing call over several classes, budgets or tenants.
type Charge struct {
	Limiter *Limiter
	Request Request
	// Peek only checks whether the request would pass. It takes and counts nothing, but its
	// refusal still fails the call.
	Peek bool
}

// DecideAll makes all charges or none, and reports whether the call is admitted. It fills
// verdicts, which must be as long as charges. A charge that fails only because of another
// gets the reason Sibling. Each charge counts as demand once, whatever the outcome.
//
// Charges of one tenant to fair classes of several budgets count by dominant resource.
//
// A refusal in shadow mode takes no tokens and does not fail the call.
//
// All charges are checked before any is taken, so a flood of refused calls cannot take
// tokens from other requests. If another goroutine wins the tokens in between, the charges
// made so far are refunded exactly.
func DecideAll(now int64, charges []Charge, verdicts []Verdict) bool {
	if len(charges) == 1 && !charges[0].Peek {
		verdicts[0] = charges[0].Limiter.DecideRequest(now, charges[0].Request)
		return verdicts[0].OK
	}
	ok := true
	for i := range charges {
		verdicts[i] = preview(now, charges[:i+1], verdicts[:i])
		ok = ok && verdicts[i].OK
	}
	ok = ok && takeAll(now, charges, verdicts)
	if !ok {
		refuseAll(now, charges, verdicts)
		return false
	}
	for i := range charges {
		if c := &charges[i]; !c.Peek {
			countCharge(now, charges, i, verdicts[i], -1)
		}
	}
	return true
}

func countCharge(now int64, charges []Charge, i int, v Verdict, wait time.Duration) {
	c := &charges[i]
	if f := c.Limiter.fairOf(&c.Request); f != nil {
		f.count(now, &c.Request, v, dominant(charges, nil, i), wait)
	} else {
		c.Limiter.count(now, c.Request, v, wait)
	}
}

// RefundAll returns the tokens of an admitted call. Call it at most once. Counts do not
// change.
func RefundAll(charges []Charge, verdicts []Verdict) {
	untakeAll(charges, verdicts)
	for i := range charges {
		c := &charges[i]
		if f := c.Limiter.fairOf(&c.Request); f != nil && !c.Peek && verdicts[i].Reason == Admitted {
			f.correct(&c.Request, -c.Request.Cost, dominant(charges, nil, i), 0)
		}
	}
}

// untakeAll undoes takeAll.
func untakeAll(charges []Charge, verdicts []Verdict) {
	for i := range charges {
		l, r := charges[i].Limiter, &charges[i].Request
		if charges[i].Peek || verdicts[i].Reason != Admitted {
			continue
		}
		l.Refund(verdicts[i], r.Cost)
		l.untakeTenant(*r)
		if f := l.fairOf(r); f != nil {
			var st standing
			f.locate(&st, r, false)
			st.refundLimit(r.Cost)
		}
	}
}

// Peek judges a request as DecideRequest would. It takes nothing and counts
// nothing.
func (l *Limiter) Peek(now int64, r Request) Verdict {
	return preview(now, []Charge{{Limiter: l, Request: r}}, nil)
}

// takeAll makes all charges that passed the preview, or none.
func takeAll(now int64, charges []Charge, verdicts []Verdict) bool {
	for i := range charges {
		c := &charges[i]
		if c.Peek || verdicts[i].Reason != Admitted {
			continue // the second is a limiter in shadow mode
		}
		v := c.Limiter.take(now, c.Request)
		if !v.OK {
			untakeAll(charges[:i], verdicts[:i])
		}
		verdicts[i] = v
		if !v.OK {
			return false
		}
	}
	return true
}

// refuseAll sets and counts the verdicts of a refused call. Its charges count as repeats
// until the slowest of them could pass.
func refuseAll(now int64, charges []Charge, verdicts []Verdict) {
	var wait time.Duration
	for i := range charges {
		if c := &charges[i]; !verdicts[i].OK {
			wait = max(wait, c.Limiter.RetryAfterRequest(now, c.Request))
		}
	}
	for i := range charges {
		c := &charges[i]
		if c.Peek {
			continue
		}
		if verdicts[i].OK {
			verdicts[i] = Verdict{Reason: Sibling, From: -1}
		}
		countCharge(now, charges, i, verdicts[i], wait)
	}
}

// take charges the tenant, the class (or a lender) and the budget, or says why
// not. It counts nothing.
func (l *Limiter) take(now int64, r Request) Verdict {
	if f := l.fairOf(&r); f != nil {
		st := f.standingOf(now, &r)
		return f.take(&st, l.stripe(r.Class), now, &r)
	}
	if why := l.takeTenant(now, r); why != Admitted {
		return l.refuse(why)
	}
	v := l.judgeMarked(l.stripe(r.Class), now, &r, l.markOf(now, &r))
	if v.Reason != Admitted {
		l.untakeTenant(r)
	}
	return v
}

// preview judges the last of charges as if the earlier ones had been made. It takes
// nothing.
func preview(now int64, charges []Charge, before []Verdict) Verdict {
	c := &charges[len(charges)-1]
	l, r := c.Limiter, c.Request
	switch {
	case uint(r.Class) >= uint(l.Classes()):
		return l.refuse(UnknownClass)
	case r.Cost < 1:
		return l.refuse(BadCost)
	case r.Cost > MaxCost:
		return l.refuse(CostOverBurst)
	case l.overAllowance(now, r.Cost):
		return l.refuse(BudgetEmpty)
	}
	s := l.advance(now)
	t := taken{l, charges, before, s, max(now-s.t0, 0)}
	if l.tenants != nil {
		if why := l.peekTenantAfter(now, r, t.byTenant(&r)); why != Admitted {
			return l.refuse(why)
		}
	}
	need := r.Cost * unit
	if f := l.fairOf(&r); f != nil {
		if why := f.peek(s, now, &r); why != Admitted {
			return l.refuse(why)
		}
	} else if m := l.markOf(now, &r); m.repeat() && l.surplus(s, t.dt, r.Class, uint64(need), m) < 0 {
		return l.refuse(why(&s.lines[1+r.Class], uint64(need), ClassEmpty))
	}
	from, keep := r.Class, uint64(0)
	if !t.has(1+r.Class, need, 0) {
		if from = t.lender(r.Class, need); from < 0 {
			return l.refuse(why(&s.lines[1+r.Class], uint64(need), ClassEmpty))
		}
		keep = s.half(from)
	}
	if !t.has(0, need, keep) {
		return l.refuse(why(&s.lines[0], uint64(need), BudgetEmpty))
	}
	return Verdict{true, Admitted, int8(from)}
}

// taken is what the earlier charges of a call take from one limiter.
type taken struct {
	l       *Limiter
	charges []Charge // up to and including the one being previewed
	before  []Verdict
	s       *segment
	dt      int64
}

// of returns the micro-units that are taken from bucket b.
func (t *taken) of(b int) int64 {
	sum := int64(0)
	for i, v := range t.before {
		c := &t.charges[i]
		if c.Limiter == t.l && !c.Peek && v.Reason == Admitted && (b == 0 || b == 1+int(v.From)) {
			sum = satAdd(sum, c.Request.Cost*unit)
		}
	}
	return sum
}

// byTenant returns the units that the tenant of r is charged in its class; at
// most MaxCost, which is more than any bucket holds.
func (t *taken) byTenant(r *Request) int64 {
	sum := int64(0)
	for i, v := range t.before {
		c := &t.charges[i]
		if c.Limiter == t.l && !c.Peek && v.Reason == Admitted && c.Request.Class == r.Class && t.l.TenantOf(&c.Request) == t.l.TenantOf(r) {
			sum = min(sum+c.Request.Cost, MaxCost)
		}
	}
	return sum
}

// has reports whether bucket b has need micro-units above reserve.
func (t *taken) has(b int, need int64, reserve uint64) bool {
	want := satAdd(t.of(b), need)
	return want < math.MaxInt64 && t.l.tokens(t.s, b, t.dt)-int64(reserve) >= want
}

// lender returns the class that Limiter.lender would choose, or -1.
func (t *taken) lender(class int, need int64) int {
	l := t.l
	if l.borrows == nil || !l.borrows[class] {
		return -1
	}
	for k := len(l.lends) - 1; k >= 0; k-- {
		if k != class && l.lendsNow(k, t.s.t0+t.dt) && t.has(1+k, need, t.s.half(k)) {
			return k
		}
	}
	return -1
}
