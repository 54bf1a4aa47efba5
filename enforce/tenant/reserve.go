package tenant

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// This file computes the reserve: the tokens that a request must leave in the class's bucket. A
// tenant that has received more must leave more, so that tenants that have received less still find
// tokens. The package comment defines tag, front, lag, window and round.

// Payer returns the class whose bucket can pay for a request of a fair class and still hold the
// reserve for other tenants: the request's own class, or else a class that may lend to it. It
// returns -1 if there is none.
func (t *Tenant) Payer(v bucket.View) int {
	f, now := t.fair, v.Now()
	if t.lag >= t.window || !f.front.earmark.inForce(now) && f.buckets.NearlyFull(now, f.class, t.cost) {
		return f.class // the tenant needs no reserve, or the buckets are too full for a reserve to matter
	}
	budget := v.Tokens(bucket.Budget)
	return v.Payer(f.class, func(k int, kept int64) bool {
		return min(v.Tokens(k), budget)-kept >= f.required(&t.position, now, v.Size(k)-kept, t.cost*bucket.Unit)
	})
}

// farBehindLag returns how much less service than the most-served tenants a tenant must have
// received to count as far behind.
func (f *Fair) farBehindLag(st *position) int64 {
	return min(farBehindStrides*max(f.front.stride.Load(), st.step), st.window/2)
}

// reserve returns the micro-units that a request must leave for other tenants in a bucket of the
// given size. Cost plus reserve stays below a full bucket, so no token overflows while the request
// is refused.
//
// For a most-served tenant (one at the front), the reserve is slightly more than the other tenants
// have needed in one round. The further a tenant lags behind the front, the smaller its reserve:
// almost zero at farBehindLag, and zero at the maximum lag (the window). A tenant ahead of the
// front has a larger reserve, so that of two such tenants, the one with the smaller lead goes
// first.
func (f *Fair) reserve(st *position, size, need int64) int64 {
	space := size - need
	if space <= 0 || st.lag >= st.window {
		return 0
	}
	large := max(need, f.largest*bucket.Unit)
	usual, minimum := f.baseReserve(size, need)
	mark, farLag := min(max(usual+f.front.trim.Load(), minimum), space-space/headroomParts), f.farBehindLag(st)
	if lead := -st.lag; lead > 0 {
		return mark + scale(min((space-mark)/leadSpareParts*(leadSpareParts-1), leadRequests*large), lead, lead+farLag)
	}
	run := f.runReserve(st, mark)
	mark -= run
	return run + scale(mark-mark/tailParts, max(farLag-st.lag, 0), farLag) + scale(mark/tailParts, st.window-st.lag, st.window)
}

// baseReserve returns the tokens that a most-served tenant must leave for other tenants, before the
// feedback correction (trim). It also returns the minimum that applies after the correction.
func (f *Fair) baseReserve(size, need int64) (usual, minimum int64) {
	space, large := max(size-need, 0), max(need, f.largest*bucket.Unit)
	maximum := max(space/2, min(space-space/headroomParts, space-headroomRequests*need))
	minimum = min(max(space/reserveLeastParts, reserveRequests*large), maximum)
	return min(minimum+f.front.peak.Load()*bucket.Unit, maximum), minimum
}

// required returns the micro-units that a bucket must contain for a request to pass.
func (f *Fair) required(st *position, now, size, need int64) int64 {
	if f.buckets.HoldsPeriod() {
		size = min(size, need+max(size/sharedReserveParts, sharedbucket.ReserveRequests*f.largest*bucket.Unit))
	}
	return need + max(f.reserve(st, size, need), f.front.earmark.keptFrom(st, now))
}

// classWait returns the time until the class's bucket holds the request's cost plus its reserve.
func (f *Fair) classWait(st *position, v bucket.View, cost int64) (wait time.Duration) {
	size, need := v.Size(f.class), cost*bucket.Unit
	if f.buckets.HoldsPeriod() { // enforce.Ticket estimates the wait instead, because a shared bucket also gets tokens from peers
		return 0
	}
	required := f.required(st, v.Now(), size, need)
	if required > size && need <= size { // tokens are earmarked for another sender
		wait, required = time.Duration(f.front.earmark.until.Load()-v.Now()), size
	}
	return max(wait, v.TimeUntil(f.class, required))
}

// spendable returns the units that a tenant could spend now, excluding the reserve that it must
// leave.
func (f *Fair) spendable(st *position, v bucket.View, cost int64) int64 {
	lag := st.lag
	behind := scale(max(lag-f.farBehindLag(st), 0), cost, st.step)
	st.lag = min(lag, -st.step) // compute the reserve as it will be once the tenant has caught up with the most-served tenants
	spare := v.Tokens(f.class) - f.reserve(st, v.Size(f.class), cost*bucket.Unit)
	st.lag = lag
	return max(behind, spare/bucket.Unit)
}

// earmark reserves the next tokens for one sender that was refused although it has received far
// less than its fair share. It is used when the bucket is too small to keep a reserve. Without it,
// the tenant that sends most often would get every token of such a bucket.
type earmark struct {
	key    atomic.Uint64 // of the sender; 0 if there is no earmark
	tenant atomic.Uint64
	until  atomic.Int64
	need   atomic.Int64 // micro-units
	lag    atomic.Int64
	step   atomic.Int64
}

// keptFrom returns the micro-units that a request must leave in the bucket because they are
// earmarked for another sender.
func (c *earmark) keptFrom(st *position, now int64) int64 {
	if key := c.key.Load(); key == 0 || key == st.sender || now >= c.until.Load() || st.lag >= c.lag.Load() {
		return 0
	}
	return c.need.Load()
}

func (c *earmark) inForce(now int64) bool { return c.key.Load() != 0 && now < c.until.Load() }

func (c *earmark) isOf(key uint64, now int64) bool {
	return c.key.Load() == key && now < c.until.Load()
}

// release ends the earmark of a sender that was admitted.
func (c *earmark) release(key uint64) {
	if c.key.Load() == key {
		c.key.CompareAndSwap(key, 0)
	}
}

// placeEarmark reserves the next tokens for a refused request, unless an earmark is in force. One
// that expires unused wastes at most the request's cost, which is then charged to its tenant.
func (f *Fair) placeEarmark(st *position, now, cost int64) {
	c, v := &f.front.earmark, f.buckets.At(now)
	if cost*bucket.Unit <= v.Size(f.class)/earmarkParts {
		return
	}
	old := c.key.Load()
	if old != 0 && now < c.until.Load() {
		return
	}
	wait := v.RetryAfter(f.class, cost)
	if wait >= bucket.NoToken || v.Rate(f.class) == 0 || !c.key.CompareAndSwap(old, st.sender) {
		return
	}
	if tag := f.tags.Find(c.tenant.Swap(st.key)); old != 0 && tag != nil {
		advance(&tag.Value, st.front, st.window, c.step.Load())
	}
	c.need.Store(cost * bucket.Unit)
	c.lag.Store(st.lag)
	c.step.Store(st.step)
	c.until.Store(now + int64(wait) + min(v.TimeToEarn(f.class, cost*bucket.Unit), earmarkGrace))
}
