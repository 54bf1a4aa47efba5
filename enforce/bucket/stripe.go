package bucket

import (
	"runtime"
	"sync/atomic"
)

// This file has the fast path. To avoid contention between CPU cores, each core has its own
// counters, called a stripe. For a busy class with a large bucket, each core also gets a lease: a
// batch of tokens charged to class and budget in advance. A decision is then one compare-and-swap
// on the core's own cache line, which both takes the tokens and counts them as admitted.
//
// Invariants:
//
//   - A lease is valid from the time it was charged to the end of its segment (an interval of
//     constant rates), and only while that segment is in force. Every change of share replaces the
//     segment, so a lower share applies at once. prepaid.go has the one exception.
//   - In a segment with leases, the bucket sizes are reduced by the maximum size of the leases, so
//     leases do not increase the burst. There is one small error: if a timestamp goes back to
//     before the start of a lease, tokens can shift in time by that difference.
//   - Leases are recalled before anything is refused, so no request fails while another core's
//     stripe has a token.
//   - Each lease has a new generation number in Stripe.lease. If a goroutine reads Stripe.lease,
//     then from, span and seg, and then swaps Stripe.lease successfully, all four values belonged
//     to one lease.
//   - The goroutine that swaps a lease's remaining units for zero is the only owner of those
//     tokens.

// Stripe holds one core's counters and token lease for one class. It fills two cache lines, because
// the prefetcher loads lines in pairs.
type Stripe struct {
	lease     atomic.Uint64           // from the high bits down: generation, units admitted by Pay, units left
	from      atomic.Int64            // the time at which the lease was charged
	span      atomic.Uint64           // nanoseconds from the time in the field from to the end of the lease's segment
	seg       atomic.Pointer[segment] // the segment under which the lease was charged
	clockless atomic.Uint32           // clocklessMax if the lease may pay without reading the clock (prepaid.go), else 0
	filling   atomic.Bool             // try-lock of refill and refuseEmpty
	tally
	emptyPeriod

	earlier  atomic.Uint64 // units admitted by Pay under earlier leases << 1 | lowest bit of the current generation
	mark     atomic.Int64  // the admitted count at the last check by leaseIfBusy
	markedAt atomic.Int64  // the time of the last check by leaseIfBusy
}

// tally holds one CPU core's counters of decided units. It is on the same cache line as the core's
// token lease, so counting causes no extra cache miss.
type tally struct {
	admitted atomic.Int64 // admitted on the first attempt, other than by Pay; see firstAttempts
	refused  atomic.Int64 // refused on the first attempt
	borrowed atomic.Int64
	again    struct{ admitted, refused atomic.Int64 } // retries
}

const (
	leftBits        = 20 // the width of each of the two unit counts in Stripe.lease
	generationShift = 2 * leftBits
	leftMask        = 1<<leftBits - 1

	// StripesMax is the maximum number of per-core sets of counters (stripes) in a class. On a
	// machine with more cores, several cores share a stripe.
	StripesMax = 64
)

// coresFor returns the number of stripes that a class has, a power of two.
func coresFor(cores int) int {
	if cores == 0 {
		cores = runtime.GOMAXPROCS(0)
	}
	n := 1
	for n < min(cores, StripesMax) {
		n *= 2
	}
	return n
}

// Stripe returns this core's stripe of a class.
func (g *Group) Stripe(class int) *Stripe {
	core := ProcPin()
	ProcUnpin()
	return g.StripeOf(core, class)
}

// StripeOf returns the given core's stripe of a class. The fast paths call it directly, because the
// compiler cannot inline [Group.Stripe].
func (g *Group) StripeOf(core, class int) *Stripe {
	return &g.stripes[(core&g.mask)<<(g.shift&63)+class]
}

// CanPay reports whether the stripe's leased tokens are valid and cover cost, in units. It also
// returns the value of c.lease, to be passed to Pay.
func (c *Stripe) CanPay(g *Group, now, cost int64) (w uint64, ok bool) {
	w = c.lease.Load()
	return w, uint64(cost-1) < w&leftMask && // enough left, and cost is positive
		uint64(now-c.from.Load()) < c.span.Load() &&
		c.seg.Load() == g.seg.Load()
}

// Pay takes cost from the stripe's leased tokens, and counts it as admitted. It fails if c.lease no
// longer has the value w that CanPay returned.
func (c *Stripe) Pay(w uint64, cost int64) bool {
	// Adding cost x (2^leftBits - 1) moves cost from the units left to the units admitted.
	return c.lease.CompareAndSwap(w, w+uint64(cost)*leftMask)
}

// Admit combines CanPay and Pay. It repeats their code because that compiles to fewer instructions.
func (c *Stripe) Admit(g *Group, now, cost int64) bool {
	w := c.lease.Load()
	return uint64(cost-1) < w&leftMask && uint64(now-c.from.Load()) < c.span.Load() &&
		c.seg.Load() == g.seg.Load() && c.lease.CompareAndSwap(w, w+uint64(cost)*leftMask)
}

// Spend is like Admit, but counts nothing. It is for requests that another limit may still refuse.
func (c *Stripe) Spend(g *Group, now, cost int64) bool {
	w, ok := c.CanPay(g, now, cost)
	return ok && c.lease.CompareAndSwap(w, w-uint64(cost))
}

// TryTake is a fast path of Take, for a class that has no per-core token leases, no allowance and
// no need to borrow. It makes one attempt. False is not a refusal: the caller must then use the
// slow path.
func (g *Group) TryTake(c *Stripe, now int64, class int, cost int64) bool {
	s := g.at(now)
	v, ln := View{g, s, now}, &s.lines[1+class]
	if ln.lease > 0 || g.allowance != nil || !s.lines[0].has(&g.spent[0], v.dt(), uint64(cost*Unit)) || !v.pay(class, cost, 0) {
		return false
	}
	if ln.possibleLease > 0 {
		c.leaseIfBusy(g, s, now, class, cost)
	}
	return true
}

// end ends the stripe's lease. It returns the remaining units, and the segment under which they
// were charged.
func (c *Stripe) end() (left int64, s *segment) {
	for {
		w := c.lease.Load()
		s = c.seg.Load()
		if c.lease.CompareAndSwap(w, w&^leftMask) {
			return int64(w & leftMask), s
		}
	}
}

// begin gives this CPU core a lease of units tokens, which were taken from the buckets at now,
// under segment s. The previous lease must have ended, and c.filling must be held.
func (c *Stripe) begin(s *segment, now, units int64) {
	c.from.Store(now)
	c.span.Store(uint64(s.until - now))
	c.seg.Store(s)
	ended := c.lease.Load()
	generation := ended>>generationShift + 1
	c.earlier.Store((c.earlier.Load()>>1+ended>>leftBits&leftMask)<<1 | generation&1)
	c.lease.Store(generation<<generationShift | uint64(units))
}

// firstAttempts returns all units that this core has admitted on their first attempt.
//
// begin moves the admitted units of an ended lease to c.earlier in two stores. Between them, both
// fields contain those units, and the generations in the two fields differ.
func (c *Stripe) firstAttempts() int64 {
	for {
		earlier, w := c.earlier.Load(), c.lease.Load()
		if c.earlier.Load() != earlier {
			continue
		}
		paid := earlier >> 1
		if earlier&1 == w>>generationShift&1 {
			paid += w >> leftBits & leftMask
		}
		return c.admitted.Load() + int64(paid)
	}
}
