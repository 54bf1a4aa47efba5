package enforce

import (
	"math"
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Share returns the total rate enforced at now and puts the class rates in dst.
func (l *Limiter) Share(now int64, dst []allocator.Rate) allocator.Rate {
	s := l.advance(now)
	for k := range min(len(dst), len(s.lines)-1) {
		dst[k] = s.lines[1+k].rate
	}
	return s.lines[0].rate
}

// Quota describes a class's bucket at this node.
type Quota struct {
	Rate   allocator.Rate // the class's rate
	Cap    int64          // whole units the bucket holds at most
	Tokens int64          // whole units it holds now, bounded by the budget's own
	Full   time.Duration  // until the bucket is full again; NoToken when it never is
}

// Quota returns the state of class k's bucket at now; the zero Quota for an
// unknown class.
func (l *Limiter) Quota(now int64, class int) Quota {
	if uint(class) >= uint(l.classes) {
		return Quota{}
	}
	s := l.advance(now)
	dt := max(now-s.t0, 0)
	ln := &s.lines[1+class]
	have := l.tokens(s, 1+class, dt)
	most := int64(ln.cap)
	if s.exact != nil {
		most = int64(s.exact.lines[1+class].cap)
	}
	q := Quota{
		Rate: ln.rate, Cap: most / unit,
		Tokens: l.allowance.bound(now, max(0, min(have, l.tokens(s, 0, dt)))/unit),
		Full:   NoToken,
	}
	if ln.mult > 0 {
		q.Full = time.Duration(timeFor(most-have, ln.mult))
	}
	return q
}

// tokens returns what bucket b holds, in micro-units; negative in debt.
func (l *Limiter) tokens(s *segment, b int, dt int64) int64 {
	ln := &s.lines[b]
	return min(int64(ln.at(dt)-l.cells[b].used.Load()), int64(ln.cap)) + l.inLeases(s, b)
}

// NoToken is the result of RetryAfter when the share is 0 or the cost exceeds the bucket.
// It is finite because shares follow demand within about a second.
const NoToken = 10 * time.Second

// RetryAfter returns how long after now a request of this class and cost could
// pass if nobody else took the tokens: the first instant when class and budget
// both hold enough, by the schedule in force. At most one hour; NoToken when
// there is no such instant.
func (l *Limiter) RetryAfter(now int64, class int, cost int64) time.Duration {
	if uint(class) >= uint(l.classes) || cost < 1 || cost > MaxCost {
		return NoToken
	}
	return max(l.timeUntil(l.advance(now), now, class, cost*unit), min(l.allowance.wait(now, cost), time.Hour))
}

// timeUntil is RetryAfter for a number of micro-units.
func (l *Limiter) timeUntil(s *segment, now int64, class int, micro int64) time.Duration {
	wait, ok := l.wait(s, 1+class, now, micro)
	total, ok2 := l.wait(s, 0, now, micro)
	if !ok || !ok2 {
		return NoToken
	}
	return time.Duration(min(max(wait, total), int64(time.Hour)))
}

// wait returns the nanoseconds until bucket b holds cost micro-units, and false
// when it never will.
func (l *Limiter) wait(s *segment, b int, now, cost int64) (int64, bool) {
	t := max(now, s.t0)
	need := cost - l.tokens(s, b, t-s.t0)
	if need <= 0 {
		return max(t-now, 0), true
	}
	need++ // rounding at a segment's start can lose a fraction of a micro-unit
	for ; s != nil; s = s.next {
		ln := &s.lines[b]
		if uint64(cost) > ln.cap {
			return 0, false
		}
		d := int64(math.MaxInt64)
		if ln.mult > 0 {
			d = timeFor(need, ln.mult)
		}
		if d < s.until-t || s.next == nil && ln.mult > 0 {
			return satAdd(t-now, d), true
		}
		need = max(1, need-int64(ln.pointAt(s.until-t).credit-ln.c0))
		t = s.until
	}
	return 0, false
}

// timeFor returns the nanoseconds that a slope takes for some micro-units,
// rounded up, at most MaxInt64.
func timeFor(micro int64, mult uint64) int64 {
	if micro <= 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(micro), 1<<shift)
	lo, carry := bits.Add64(lo, mult-1, 0)
	hi += carry
	if hi >= mult {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, mult)
	return int64(min(q, math.MaxInt64))
}

func satAdd(a, b int64) int64 {
	if s := a + b; s >= a {
		return s
	}
	return math.MaxInt64
}

// Counts are cumulative figures of one class, in units of cost.
// Offered = Admitted + Refused - Retries - Excess: the demand.
type Counts struct {
	Offered  int64
	Admitted int64
	Refused  int64 // in shadow mode: would have been
	Borrowed int64 // the part of Admitted that another class's tokens paid for
	Retries  int64 // the part of Admitted and Refused that was offered before
	Excess   int64 // the part of Refused that was over a tenant's limit
}

// Counts fills dst, one entry per class. The figures are read one after the
// other, so a decision in flight can be in one and not yet in another; each only
// ever grows.
func (l *Limiter) Counts(dst []Counts) {
	for k := range min(len(dst), l.classes) {
		var adm, ref, admAgain, refAgain, borrowed int64
		for i := k; i < len(l.stripes); i += 1 << l.shift {
			c := &l.stripes[i]
			adm, ref, borrowed = adm+c.admitted.Load(), ref+c.refused.Load(), borrowed+c.borrowed.Load()
			admAgain, refAgain = admAgain+c.again.admitted.Load(), refAgain+c.again.refused.Load()
		}
		excess := l.TenantCounts(k).Refused
		dst[k] = Counts{
			Offered: adm + ref, Admitted: adm + admAgain, Refused: ref + refAgain + excess,
			Borrowed: borrowed, Retries: admAgain + refAgain, Excess: excess,
		}
		l.corrections[k].apply(&dst[k])
	}
}

// Classes returns the number of classes.
func (l *Limiter) Classes() int { return l.classes }

// RetryAfterRequest is RetryAfter that looks at the tenant's bucket as well.
func (l *Limiter) RetryAfterRequest(now int64, r Request) time.Duration {
	wait := l.RetryAfter(now, r.Class, r.Cost)
	if f := l.fairOf(&r); f != nil {
		wait = max(wait, f.retryAfter(now, &r))
	}
	t := l.tenantsOf(&r)
	if t == nil {
		return wait
	}
	s := l.advance(now)
	c, fits := t.terms(s, now, r.Cost)
	if !fits {
		return NoToken
	}
	return max(wait, t.timeUntil(s, now, l.TenantOf(&r), c))
}

// QuotaRequest is Quota as r's tenant sees it: its own bucket, and what the class
// and the budget leave of it.
func (l *Limiter) QuotaRequest(now int64, r Request) Quota {
	q := l.Quota(now, r.Class)
	if f := l.fairOf(&r); f != nil {
		q = f.narrow(q, now, &r)
	}
	t := l.tenantsOf(&r)
	if t == nil {
		return q
	}
	s := l.advance(now)
	c, _ := t.terms(s, now, r.Cost)
	have := t.table.Level(l.TenantOf(&r), c)
	ln := t.at(t.rate(s.lines[1+r.Class].rate), point{})
	q = Quota{Rate: ln.rate, Cap: int64(c.Cap) / unit, Tokens: max(0, min(q.Tokens, have/unit)), Full: NoToken}
	if ln.mult > 0 {
		q.Full = time.Duration(timeFor(int64(c.Cap)-have, ln.mult))
	}
	return q
}

// Burst returns how much time's worth of its rate a bucket can store.
func (l *Limiter) Burst() time.Duration { return l.shape.burst }

// Shadow reports whether the limiter lets everything pass.
func (l *Limiter) Shadow() bool { return l.shadow }
