package bucket

import (
	"math"
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
)

// Budget stands for the budget's own bucket where a method takes a class k.
const Budget = -1

// NoToken is the retry delay when the node's share is 0 or the cost exceeds the bucket's size. The
// delay is finite because the share adapts to demand within about a second.
const NoToken = 10 * time.Second

// waitMax caps every wait that is reported to a client.
const waitMax = time.Hour

// View is a budget's token buckets at one point in time, under the rates then in force. Its amounts
// are micro-units.
type View struct {
	g   *Group
	s   *segment
	now int64
}

// At returns the view at now.
func (g *Group) At(now int64) View { return View{g, g.at(now), now} }

// Now returns the view's timestamp.
func (v View) Now() int64 { return v.now }

// Fresh returns the view with its timestamp raised to the start of the current rates (segment), if
// it is older. Otherwise a wait could be reported for tokens that are already available.
func (v View) Fresh() View { return View{v.g, v.s, max(v.now, v.s.t0)} }

// dt returns the nanoseconds since the segment's start, or 0 for a stale timestamp.
func (v View) dt() int64 { return max(v.now-v.s.t0, 0) }

// Rate returns the rate of class k.
func (v View) Rate(k int) allocator.Rate { return v.s.lines[1+k].rate }

// Rate returns the rate of a class as of the last decision, for callers without a timestamp.
func (g *Group) Rate(class int) allocator.Rate { return g.seg.Load().lines[1+class].rate }

// Size returns the maximum that class k can spend at once: the smaller of its own and the budget's
// bucket size.
func (v View) Size(k int) int64 { return int64(min(v.s.lines[1+k].cap, v.s.lines[0].cap)) }

// Tokens returns the tokens of class k, including those leased to cores; negative if overdrawn.
func (v View) Tokens(k int) int64 { return v.g.tokens(v.s, 1+k, v.dt()) }

// Has reports whether class k holds amount, not counting tokens leased to cores.
func (v View) Has(k int, amount int64) bool {
	return v.s.lines[1+k].has(&v.g.spent[1+k], v.dt(), uint64(amount))
}

// NearFullParts defines when a bucket is nearly full.
// The top 1/NearFullParts of a bucket is never reserved for other tenants of a fair class. A
// request that can be paid from that part therefore needs no fairness check.
const NearFullParts = 32

// NearlyFull reports whether a class and the budget can both pay cost from the top 1/NearFullParts
// of the class's bucket size.
func (g *Group) NearlyFull(now int64, class int, cost int64) bool {
	s := g.at(now)
	ln, dt := &s.lines[1+class], max(now-s.t0, 0)
	need := uint64(cost*Unit) + ln.cap - ln.cap/NearFullParts
	return ln.has(&g.spent[1+class], dt, need) && s.lines[0].has(&g.spent[0], dt, need)
}

// Recall ends the per-core token leases of a class, which restores the full size of its bucket. It
// reports whether the caller should retry its decision.
func (v View) Recall(class int) bool { return v.g.recall(v.now, v.s, 1<<class) }

// Quota describes a class's bucket at this node.
type Quota struct {
	Rate   allocator.Rate // the class's rate
	Cap    int64          // capacity of the bucket, in units
	Tokens int64          // units available now, limited by the budget's bucket
	Full   time.Duration  // time until the bucket is full; NoToken if it never will be
}

// Bucket returns the state of a class's bucket.
func (v View) Bucket(class int) Quota {
	ln := &v.s.lines[1+class]
	if v.s.exact != nil {
		ln = &v.s.exact.lines[1+class]
	}
	q := ln.quota(v.Tokens(class), v.Tokens(Budget)/Unit)
	q.Full = v.g.capWait(q.Full)
	return q
}

// Quota is like Bucket, but reports zero tokens while the allowance is exhausted.
func (v View) Quota(class int) Quota {
	q := v.Bucket(class)
	if !v.g.Open(v.now) {
		q.Tokens = 0
	}
	return q
}

// quota describes a bucket whose content is have, in micro-units. The reported tokens are capped at
// maximum, in units.
func (ln *line) quota(have, maximum int64) Quota {
	q := Quota{Rate: ln.rate, Cap: int64(ln.cap) / Unit, Tokens: max(0, min(have/Unit, maximum)), Full: NoToken}
	if ln.mult > 0 {
		q.Full = time.Duration(timeFor(int64(ln.cap)-have, ln.mult))
	}
	return q
}

// tokens returns the micro-units in bucket b; negative if overdrawn.
func (g *Group) tokens(s *segment, b int, dt int64) int64 {
	ln := &s.lines[b]
	return min(int64(ln.at(dt)-g.spent[b].used.Load()), int64(ln.cap)) + g.inLeases(s, b)
}

// RetryAfter returns the time until Take could succeed for a valid cost if no other request took
// the tokens.
func (v View) RetryAfter(class int, cost int64) time.Duration {
	if v.Size(class) > 0 && cost*Unit > v.Size(class) && cost*Unit <= v.g.largestBucket(class) {
		// The request needs a larger part of the budget than the node has, so its own rate says nothing.
		return max(time.Duration(wide.MulDiv(cost*Unit, int64(time.Second), int64(v.g.written.Load().Limit), int64(waitMax))), v.AllowanceWait(cost))
	}
	return max(v.TimeUntil(class, max(cost*Unit, v.owed(class, cost))), v.AllowanceWait(cost))
}

// AllowanceWait returns the time until the allowance could cover cost.
func (v View) AllowanceWait(cost int64) time.Duration {
	return min(v.g.allowance.wait(v.now, cost), waitMax)
}

// TimeUntil returns when both a class and the budget hold an amount, or NoToken.
func (v View) TimeUntil(class int, amount int64) time.Duration {
	wait, ok := v.g.wait(v.s, 1+class, v.now, amount)
	total, ok2 := v.g.wait(v.s, 0, v.now, amount)
	if !ok || !ok2 {
		return NoToken
	}
	return min(v.g.capWait(time.Duration(max(wait, total))), waitMax)
}

// capWait caps a wait computed from the current rate at enforce.Leeway.Wait, which is set when the
// node expects its rate to rise.
func (g *Group) capWait(wait time.Duration) time.Duration {
	if expected := time.Duration(g.maxWait.Load()); expected > 0 {
		return min(wait, expected)
	}
	return wait
}

// TimeToEarn returns the nanoseconds in which class k, which must have a rate, earns an amount.
func (v View) TimeToEarn(k int, amount int64) int64 { return timeFor(amount, v.s.lines[1+k].mult) }

// wait returns the nanoseconds until bucket b holds cost micro-units, and false
// when it never will.
func (g *Group) wait(s *segment, b int, now, cost int64) (int64, bool) {
	t := max(now, s.t0)
	need := cost - g.tokens(s, b, t-s.t0)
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

// timeFor returns the nanoseconds in which a bucket with the fixed-point refill rate mult earns
// micro micro-units, rounded up, at most MaxInt64.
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
