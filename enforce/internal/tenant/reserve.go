package tenant

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/internal/gateway/sharedbucket"
)

// A fair class has no queue. Instead, a tenant that has had more must leave more tokens in the
// bucket, so those that have had less still find some.
//
// A tenant's tag rises by a step for each admitted request: its cost divided by the tenant's
// weight. The front is the tag of those that were served most. A tenant's lag is how far it is
// behind the front, at most a window; a negative lag is a lead. A round lasts one burst.

// Payer returns the class whose bucket can pay for a request of a fair class and keep its
// reserve: its own, else a lender. It returns -1 if there is none.
func (t *Tenant) Payer(v bucket.View) int {
	f, now := t.fair, v.Now()
	if t.lag >= t.window || !f.front.hold.inForce(now) && f.buckets.NearlyFull(now, f.class, t.cost) {
		return f.class // it need leave nothing, or the buckets are too full for a reserve to matter
	}
	budget := v.Tokens(bucket.Budget)
	return v.Payer(f.class, func(k int, kept int64) bool {
		return min(v.Tokens(k), budget)-kept >= f.required(&t.position, now, v.Size(k)-kept, t.cost*bucket.Unit)
	})
}

// farBehindLag returns the lag from which a tenant counts as far behind.
func (f *Fair) farBehindLag(st *position) int64 {
	return min(farBehindStrides*max(f.front.stride.Load(), st.step), st.window/2)
}

// reserve returns the micro-units that a request must leave in a bucket of some size. It is
// below the full mark, so no token overflows while the request is refused.
//
// At the front, it is what the other tenants have needed in a round, and a little more. It
// falls to nearly nothing within the grade, and to nothing at the end of the window. A lead
// raises it, so that of two tenants beyond the front the nearer one goes first.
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

// baseReserve returns the reserve at the front before it is trimmed, and its minimum.
func (f *Fair) baseReserve(size, need int64) (usual, minimum int64) {
	space, large := max(size-need, 0), max(need, f.largest*bucket.Unit)
	maximum := max(space/2, min(space-space/headroomParts, space-headroomRequests*need))
	minimum = min(max(space/reserveLeastParts, reserveRequests*large), maximum)
	return min(minimum+f.front.peak.Load()*bucket.Unit, maximum), minimum
}

// required returns the micro-units that a bucket must contain for a request to pass.
func (f *Fair) required(st *position, now, size, need int64) int64 {
	if f.buckets.Shared() {
		size = min(size, need+max(size/sharedReserveParts, sharedbucket.ReserveRequests*f.largest*bucket.Unit))
	}
	return need + max(f.reserve(st, size, need), f.front.hold.heldFrom(st, now))
}

// classWait returns when the class's bucket has what a request needs and must leave.
func (f *Fair) classWait(st *position, v bucket.View, cost int64) (wait time.Duration) {
	size, need := v.Size(f.class), cost*bucket.Unit
	if f.buckets.Shared() { // the ticket knows better than the present rate
		return 0
	}
	required := f.required(st, v.Now(), size, need)
	if required > size && need <= size { // because of a hold
		wait, required = time.Duration(f.front.hold.until.Load()-v.Now()), size
	}
	return max(wait, v.TimeUntil(f.class, required))
}

// spendable returns the units that a tenant could have now, without what it must leave.
func (f *Fair) spendable(st *position, v bucket.View, cost int64) int64 {
	lag := st.lag
	behind := scale(max(lag-f.farBehindLag(st), 0), cost, st.step)
	st.lag = min(lag, -st.step) // where the tenant will stand once it has caught up
	spare := v.Tokens(f.class) - f.reserve(st, v.Size(f.class), cost*bucket.Unit)
	st.lag = lag
	return max(behind, spare/bucket.Unit)
}

// hold keeps the next tokens for one sender that was refused although it is far behind. It
// serves where a bucket is too small for a reserve: there, the tenant that asks most often
// would get every token.
type hold struct {
	key    atomic.Uint64 // of the sender; 0 if there is no hold
	tenant atomic.Uint64
	until  atomic.Int64
	need   atomic.Int64 // micro-units
	lag    atomic.Int64
	step   atomic.Int64
}

// heldFrom returns the micro-units that the hold keeps from a request.
func (c *hold) heldFrom(st *position, now int64) int64 {
	if key := c.key.Load(); key == 0 || key == st.sender || now >= c.until.Load() || st.lag >= c.lag.Load() {
		return 0
	}
	return c.need.Load()
}

func (c *hold) inForce(now int64) bool { return c.key.Load() != 0 && now < c.until.Load() }

func (c *hold) isOf(key uint64, now int64) bool { return c.key.Load() == key && now < c.until.Load() }

// release ends the hold of a sender that was admitted.
func (c *hold) release(key uint64) {
	if c.key.Load() == key {
		c.key.CompareAndSwap(key, 0)
	}
}

// placeHold places a hold for a refused request, if there is none. A hold that is never
// used wastes at most the request's cost, which its tenant is then charged.
func (f *Fair) placeHold(st *position, now, cost int64) {
	c, v := &f.front.hold, f.buckets.At(now)
	if cost*bucket.Unit <= v.Size(f.class)/holdParts {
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
	c.until.Store(now + int64(wait) + min(v.TimeToEarn(f.class, cost*bucket.Unit), holdGrace))
}
