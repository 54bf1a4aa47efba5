package tenant

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/internal/base/wide"
)

// Tags wrap around at 2^64 and are compared by signed difference.
const (
	unitStep = 1 << 16 // by which one unit of cost moves the tag of a tenant of weight 1
	stepMax  = 1 << 52 // of one request
	leadMax  = 1 << 56 // a tag further ahead than this has fallen behind by a wraparound
	scaleMax = 1 << 60
)

// scale returns a*b/c, at most scaleMax. a and b must not be negative, and c is positive.
func scale(a, b, c int64) int64 { return wide.MulDiv(a, b, c, scaleMax) }

// stepOf returns by how much a cost moves the tag of a tenant.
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

// front is the virtual time of a fair class, with the figures that scale its rules. A round
// lasts one burst, and the first request after it updates the figures. The fields are not
// updated together; each is an estimate that is useful by itself.
type front struct {
	at       atomic.Uint64 // the tag of the tenants that were served most
	atRound  atomic.Uint64 // the same when the round began
	began    atomic.Int64  // when that was
	speed    atomic.Int64  // how far the front moved in a recent round
	stride   atomic.Int64  // the largest recent step of a tenant at the front
	perUnit  atomic.Int64  // the step of one unit for the tenant that moved the front last
	rounds   atomic.Uint32
	peak     atomic.Int64 // units that all tenants but one at the front need in a round
	trim     atomic.Int64 // micro-units by which the reserve is corrected
	admitted atomic.Int64 // the class's units when the round began
	tokens   atomic.Int64 // the micro-units in its bucket then

	_          [64]byte
	starved    atomic.Int64 // units refused in this round to tenants far behind the front
	refusedAt  atomic.Int64 // when the round of the last refusal began
	deprivedAt atomic.Int64 // the same for a tenant so far behind that it is losing its part
	served     atomic.Int64 // units, as the clock of Fair.run
	inside     atomic.Int64 // units admitted in this round to small flows of tenants at the front
	hold       hold

	contending   atomic.Int64 // the weight of the tenants refused in this round
	waitingUntil atomic.Int64 // a round; see waiting
}

func newFront(now int64) *front {
	v := &front{}
	v.began.Store(now)
	v.refusedAt.Store(now - scaleMax)
	v.deprivedAt.Store(now - scaleMax)
	v.perUnit.Store(unitStep)
	return v
}

// window returns how far a tag may fall behind: a round's progress, so that a tenant can
// send its part in batches, and a dozen requests, so that random arrivals lose nothing.
// large is the step of a large request of the tenant.
func (v *front) window(at uint64, large int64) int64 {
	speed := min(max(v.speed.Load(), int64(at-v.atRound.Load())), leadMax)
	return speed + speed/windowMarginParts + windowStrides*max(v.stride.Load(), large) + windowRequests*large
}

// push moves the front towards a tenant that was admitted although it was lead ahead. A
// lead from debts or penalties is closed gradually, or a single spare token would cancel it.
func (v *front) push(at uint64, lead, step, cost int64) {
	if step > v.stride.Load() {
		v.stride.Store(step)
	}
	if per := max(step/cost, 1); per != v.perUnit.Load() {
		v.perUnit.Store(per)
	}
	v.at.CompareAndSwap(at, at+uint64(min(lead, pushStrides*v.stride.Load())))
}

// shrink drops the figures that a tenant has inflated with a weight that it no longer has.
// Otherwise the others would keep a lag of many requests for each one of its own.
func (v *front) shrink(was, is int64) {
	v.stride.Store(scale(v.stride.Load(), was, is))
	v.speed.Store(scale(v.speed.Load(), was, is))
	v.atRound.Store(v.at.Load())
}

// recordRound stores when the round began. Only the first call of a round writes, and says so.
func (v *front) recordRound(in *atomic.Int64) (first bool) {
	began := v.began.Load()
	return in.Load() != began && in.Swap(began) != began
}

// advanceRound ends the round if it is over.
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

// decay returns x without n of its parts.
func decay(x, n, parts int64) int64 { return scale(x, max(parts-n, 0), parts) }

// suspendLending stops a class that is refusing from lending: what is in its bucket is kept for its
// small tenants.
func (f *Fair) suspendLending() {
	f.buckets.SuspendLending(f.class, f.front.refusedAt.Load()+lendPauseRounds*int64(f.cfg.Burst))
}
