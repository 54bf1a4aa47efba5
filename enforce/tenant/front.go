package tenant

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/wide"
)

// A tag is a tenant's total admitted cost divided by its weight. Tags wrap around at 2^64 and are
// compared by signed difference.
const (
	unitStep = 1 << 16 // the amount by which one unit of cost advances the tag of a tenant of weight 1
	stepMax  = 1 << 52 // the maximum tag advance for one request
	leadMax  = 1 << 56 // a tag that appears further ahead than this is really behind, after a wraparound
	scaleMax = 1 << 60
)

// scale returns a*b/c, at most scaleMax. a and b must not be negative, and c is positive.
func scale(a, b, c int64) int64 { return wide.MulDiv(a, b, c, scaleMax) }

// stepOf returns the amount by which a cost advances the tag (the counter of received service) of a
// tenant with weight w.
func stepOf(cost int64, w Weight) int64 {
	if w == UnitWeight {
		return min(cost*unitStep, stepMax)
	}
	return microStep(cost*bucket.Unit, w)
}

// microStep is stepOf for a cost in micro-units.
func microStep(micro int64, w Weight) int64 {
	return min(scale(micro, unitStep*int64(UnitWeight), int64(w)*bucket.Unit), stepMax)
}

// front is the virtual time of a fair class, together with the estimates that scale the fairness
// rules. The estimates are updated once per round, by the first request after the round's end; a
// round lasts FairConfig.Burst. The fields are not updated together as one atomic operation, which
// is safe because each is an independent estimate.
type front struct {
	at       atomic.Uint64 // the tag of the tenants that were served most
	atRound  atomic.Uint64 // the value of at when the round began
	began    atomic.Int64  // the time at which the round began
	speed    atomic.Int64  // how far virtual time advanced in a recent round
	stride   atomic.Int64  // the largest recent advance by one request of a most-served tenant
	perUnit  atomic.Int64  // the tag advance per unit of cost for the tenant that last moved the front
	batch    atomic.Int64  // the minimum window, in large requests; see SetBatch
	rounds   atomic.Uint32
	peak     atomic.Int64 // the recent peak of the units per round needed by all tenants other than the most-served one
	trim     atomic.Int64 // feedback correction to the reserve, in micro-units; see trim.go
	admitted atomic.Int64 // the class's admitted count when the round began
	tokens   atomic.Int64 // the micro-units in the class's bucket when the round began

	busyFrom  atomic.Uint64 // the value of at when the current busy period began; see busy.go
	busyUntil atomic.Int64  // the time at which that period ends, unless more requests are admitted

	_          [64]byte
	starved    atomic.Int64 // units refused in this round to tenants far below their fair share
	refusedAt  atomic.Int64 // start time of the last round with a refusal
	deprivedAt atomic.Int64 // like refusedAt, for a tenant so far behind that it is losing its fair share
	served     atomic.Int64 // total units served to all tenants; Fair.run compares a tenant's admissions with it
	inside     atomic.Int64 // units admitted in this round to low-traffic flows of the most-served tenants
	earmark    earmark

	contending   atomic.Int64 // the total weight of the tenants refused in this round
	waitingUntil atomic.Int64 // the round until which some client counts as obeying Retry-After; see waiting
}

func newFront(now int64) *front {
	v := &front{}
	v.began.Store(now)
	v.busyFrom.Store(v.at.Load() - unknownLag)
	v.busyUntil.Store(now)
	v.refusedAt.Store(now - scaleMax)
	v.deprivedAt.Store(now - scaleMax)
	v.perUnit.Store(unitStep)
	return v
}

// window returns the maximum distance by which a tenant's tag may lag behind the front (the class's
// virtual time). The window includes the front's progress in one round, so that a tenant can send
// its fair share in batches. It includes a dozen more requests, so that a tenant with random
// arrivals loses nothing. large is the tag advance of a maximum-cost request of the tenant.
func (v *front) window(at uint64, large int64) int64 {
	speed := min(max(v.speed.Load(), int64(at-v.atRound.Load())), leadMax)
	return max(speed+speed/windowMarginParts+windowStrides*max(v.stride.Load(), large)+windowRequests*large, v.batch.Load()*large)
}

// SetBatch lets a tenant that was idle during a long busy period go first with at least that many units. A
// tenant's share of the entire cluster may arrive at one node at once, as a web page does, while the
// front advances only by this node's part of that share. f may be nil.
func (f *Fair) SetBatch(units int64) {
	if f == nil {
		return
	}
	if requests := min(units/f.largest, scaleMax/stepMax); f.front.batch.Load() != requests {
		f.front.batch.Store(requests)
	}
}

// push advances the front (the class's virtual time) after the admission of a tenant whose tag was
// ahead of the front by lead. A large lead, from debts or penalties, is closed only gradually.
// Otherwise one admission from a spare token would cancel the entire debt or penalty.
func (v *front) push(at uint64, lead, step, cost int64) {
	if step > v.stride.Load() {
		v.stride.Store(step)
	}
	if per := max(step/cost, 1); per != v.perUnit.Load() {
		v.perUnit.Store(per)
	}
	v.at.CompareAndSwap(at, at+uint64(min(lead, pushStrides*v.stride.Load())))
}

// shrink rescales the estimates of how fast virtual time advances (stride and speed) after a
// tenant's weight rose. The arguments are the old and the new weight. Under the old, low weight,
// the tenant's requests advanced its tag in large steps, which inflated both estimates. Other
// tenants could then go first with many requests for each request of that tenant.
func (v *front) shrink(was, is int64) {
	v.stride.Store(scale(v.stride.Load(), was, is))
	v.speed.Store(scale(v.speed.Load(), was, is))
	v.atRound.Store(v.at.Load())
}

// recordRound notes that an event occurred in the current measurement round, by storing the round's
// start time in *in. Only the first call in a round writes the field and returns true.
func (v *front) recordRound(in *atomic.Int64) (first bool) {
	began := v.began.Load()
	return in.Load() != began && in.Swap(began) != began
}

// advanceRound starts a new measurement round if the current one is over.
func (f *Fair) advanceRound(now int64) {
	if now-f.front.began.Load() >= int64(f.cfg.Burst) {
		f.endRound(now)
	}
}

func (f *Fair) endRound(now int64) {
	v := f.front
	began := v.began.Load()
	rounds := (now - began) / int64(f.cfg.Burst)
	if rounds < 1 || !v.began.CompareAndSwap(began, now) {
		return
	}
	at := v.at.Load()
	moved := min(max(int64(at-v.atRound.Swap(at)), 0), leadMax)
	f.measureOthers(began, now, rounds, moved)
	f.advanceIdleFront(began, now)
	v.contending.Store(0)
	v.rounds.Add(1)
	v.speed.Store(max(moved/rounds, decay(v.speed.Load(), rounds, speedDecayParts)))
	v.stride.Store(decay(v.stride.Load(), 1, strideDecayParts))
}

// decay returns x reduced by n/parts of its value, and at least 0.
func decay(x, n, parts int64) int64 { return scale(x, max(parts-n, 0), parts) }

// suspendLending stops a class that is refusing requests from lending tokens to other classes,
// because the tokens in its bucket are reserved for its low-traffic tenants.
func (f *Fair) suspendLending() { f.buckets.SuspendLending(f.class, f.contendedUntil()) }

// contendedUntil returns the time until which the class counts as refusing requests.
func (f *Fair) contendedUntil() int64 {
	return f.front.refusedAt.Load() + contendedRounds*int64(f.cfg.Burst)
}
