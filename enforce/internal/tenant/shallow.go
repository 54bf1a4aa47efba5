package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
)

// A new tenant stands a dozen requests behind the front. A deep bucket has room for fewer, so it
// could empty the bucket and keep it empty until it has caught up. Under a limit per minute
// that takes a minute. So in such a bucket a tenant's last few requests count as well.

// run returns by how many units a tenant was lately served more than all others together.
func (f *Fair) run(a *account) int64 { return max(a.runUntil.Load()-f.front.served.Load(), 0) }

// recordRun records units that a tenant has paid, or got back if they are negative.
func (f *Fair) recordRun(a *account, units int64) {
	if a != nil && f.buckets.Deep() {
		run := min(f.run(a)+units, bucket.DeepRequests*f.largest)
		a.runUntil.Store(f.front.served.Add(units) + run)
	}
}

// runReserve returns the part of mark that a tenant leaves because of its run.
func (f *Fair) runReserve(st *position, mark int64) int64 {
	a := st.account
	if a == nil || !f.buckets.Deep() || f.smallInside(st) {
		return 0
	}
	large := f.largest
	span := (longRun - shortRun) * large
	return scale(mark-mark/runSpareParts, min(max(f.run(a)-shortRun*large, 0), span), span)
}

// advanceIdleFront moves the front on after a round without shortage, by what the class could have
// served. Small tenants that were alone for a while then stand like new ones.
func (f *Fair) advanceIdleFront(began, now int64) {
	v, view := f.front, f.buckets.At(now)
	size := view.Size(f.class)
	if !f.buckets.Deep() || v.refusedAt.Load() == began || view.Tokens(f.class) < size-size/fullParts {
		return
	}
	micro := scale(int64(f.cfg.Capacity), now-began, int64(time.Second))
	v.served.Add(micro / bucket.Unit)
	step := uint64(microStep(micro, UnitWeight))
	v.at.Add(step)
	v.atRound.Add(step)
}
