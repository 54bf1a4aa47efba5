package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
)

// A new tenant starts a dozen requests behind the front. A deep bucket (bucket.DeepRequests) holds
// fewer than that, so the tenant could empty the bucket and keep it empty until it has caught up,
// which takes a minute under a per-minute limit. So in such a bucket, a tenant's run of consecutive
// requests also raises its reserve.

// run returns the units by which a tenant's recent admissions exceed those of all other tenants
// together.
func (f *Fair) run(a *account) int64 { return max(a.runUntil.Load()-f.front.served.Load(), 0) }

// recordRun adds units that a tenant has paid to its run. Negative units are a refund.
func (f *Fair) recordRun(a *account, units int64) {
	if a != nil && f.buckets.Deep() {
		run := min(f.run(a)+units, bucket.DeepRequests*f.largest)
		a.runUntil.Store(f.front.served.Add(units) + run)
	}
}

// runReserve returns the part of the reserve mark that a tenant must leave because of its
// consecutive requests.
func (f *Fair) runReserve(st *position, mark int64) int64 {
	a := st.account
	if a == nil || !f.buckets.Deep() || f.smallInside(st) {
		return 0
	}
	large := f.largest
	span := (longRun - shortRun) * large
	return scale(mark-mark/runSpareParts, min(max(f.run(a)-shortRun*large, 0), span), span)
}

// advanceIdleFront advances the front after a round without shortage, by the service that the class
// could have given. Low-traffic tenants that had no competition for a while then rank like new
// tenants.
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
