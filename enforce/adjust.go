package enforce

import (
	"math"
	"slices"
	"sync/atomic"
)

// Adjust corrects the cost of a request that was admitted with v. A positive delta is taken
// from tenant, class and budget even if they lack the tokens; they then admit nothing until
// the debt is paid. A negative delta is a refund, and the caller must not refund more than
// it was charged. If the limiter has been succeeded, its successor is corrected.
func (l *Limiter) Adjust(now int64, r Request, v Verdict, delta int64) {
	delta = min(max(delta, -MaxCost), MaxCost)
	l.adjust(now, r, v, delta, max(-delta, 0)*unit, max(delta, 0)*unit)
}

// AdjustAll is Adjust for a call that [DecideAll] admitted, and keeps its tenant charged by
// dominant resource. costs[i] is the true cost of charges[i] so far, 0..MaxCost. It becomes
// that charge's cost, so a stream can call AdjustAll as it goes.
func AdjustAll(now int64, charges []Charge, verdicts []Verdict, costs []int64) {
	for i := range charges {
		if c := &charges[i]; !c.Peek {
			c.Limiter.adjust(now, c.Request, verdicts[i], boundCost(costs[i])-c.Request.Cost, dominant(charges, nil, i), dominant(charges, costs, i))
		}
	}
	for i := range charges {
		charges[i].Request.Cost = boundCost(costs[i])
	}
}

func boundCost(cost int64) int64 { return min(max(cost, 0), MaxCost) }

// succession is what [Limiter.Succeed] leaves for requests that are still under way.
type succession struct {
	next *Limiter
	from []int
}

// adjust corrects a charge by delta units, and its dominant cost from was to is.
func (l *Limiter) adjust(now int64, r Request, v Verdict, delta, was, is int64) {
	from := int(v.From)
	if v.Reason != Admitted || uint(from) >= uint(l.classes) || uint(r.Class) >= uint(l.classes) || delta == 0 && was == is {
		return
	}
	for s := l.successor.Load(); s != nil; s = l.successor.Load() {
		l, from, r.Class = s.next, s.follow(from), s.follow(r.Class)
	}
	l.adjustBuckets(now, from, delta)
	l.allowance.add(now, -delta)
	if r.Class < 0 {
		return
	}
	l.corrections[r.Class].sum.Add(delta)
	r.Cost = max(r.Cost, 1)
	if t := l.tenantsOf(&r); t != nil && delta > 0 {
		terms, _ := t.terms(l.at(now), now, delta)
		t.table.Owe(l.TenantOf(&r), terms)
	} else if t != nil {
		t.table.Return(l.TenantOf(&r), uint64(-delta*unit))
	}
	if f := l.fairOf(&r); f != nil {
		if limit := f.correct(&r, delta, was, is); limit != nil {
			limit.Adjust(now, Request{}, Verdict{OK: true}, delta)
		}
	}
}

// follow returns a class's index in the successor, or -1 if it is gone.
func (s *succession) follow(class int) int {
	if class < 0 {
		return -1
	}
	return slices.Index(s.from, class)
}

// correct changes the tags and the account of an admitted request, and returns the limit of
// its tenant.
func (f *Fair) correct(r *Request, delta, was, is int64) *Limiter {
	var st standing
	f.locate(&st, r, false)
	f.recharge(&st, was, is)
	f.noteRun(st.account, delta)
	u := f.book.usageOf(st.account, 0)
	u.extra.Add(delta)
	u.surcharge.Add(is - was - delta*unit)
	return st.limit
}

// adjustBuckets takes delta units from the budget, and from a class unless that is -1.
func (l *Limiter) adjustBuckets(now int64, class int, delta int64) {
	s := l.at(now)
	dt := max(now-s.t0, 0)
	left := s.lines[0].force(&l.cells[0], dt, delta*unit)
	if class >= 0 {
		left = min(left, s.lines[1+class].force(&l.cells[1+class], dt, delta*unit))
	}
	if delta < 0 {
		l.changes.Add(1)
	} else if left < 0 {
		l.recall(now, s, math.MaxUint64) // or the cores would go on admitting from their leases
	}
}

// force takes micro-units from a bucket whatever it contains, and returns what is left.
func (ln *line) force(c *cell, dt, micro int64) int64 {
	credit := ln.at(dt)
	for {
		u := c.used.Load()
		left := max(min(int64(credit-u), int64(ln.cap))-micro, -gainMax)
		if c.used.CompareAndSwap(u, credit-uint64(left)) {
			return left
		}
	}
}

// correction is the sum of a class's adjustments. Counts include it but must never fall, so
// after a refund they stay at their highest until later work has made up for it.
type correction struct {
	sum               atomic.Int64
	offered, admitted atomic.Int64 // the highest that were reported
}

func (c *correction) apply(n *Counts) {
	sum := c.sum.Load()
	n.Offered, n.Admitted = raise(&c.offered, n.Offered+sum), raise(&c.admitted, n.Admitted+sum)
}

func (c *correction) inherit(old *correction) {
	c.sum.Store(old.sum.Load())
	c.offered.Store(old.offered.Load())
	c.admitted.Store(old.admitted.Load())
}

// raise makes highest at least n, allowing for wraparound, and returns it.
func raise(highest *atomic.Int64, n int64) int64 {
	for {
		was := highest.Load()
		if n-was <= 0 {
			return was
		}
		if highest.CompareAndSwap(was, n) {
			return n
		}
	}
}

// admittedOf returns the units that a class has admitted, with all corrections.
func (l *Limiter) admittedOf(class int) int64 {
	sum := l.corrections[class].sum.Load()
	for i := class; i < len(l.stripes); i += 1 << l.shift {
		sum += l.stripes[i].admitted.Load() + l.stripes[i].again.admitted.Load()
	}
	return sum
}
