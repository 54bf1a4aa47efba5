package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
)

// A new tenant starts with a lag that lets it go first for a dozen requests. A deep bucket
// (bucket.DeepRequests) holds fewer than that, so the tenant could empty the bucket and keep it
// empty until its lag is used up, which takes a minute under a per-minute limit. To prevent this, a
// run of consecutive requests by one tenant also raises the reserve that the tenant must leave in
// such a bucket.

// run returns the units by which a tenant's recent admissions exceed those of all other tenants
// together.
func (f *Fair) run(a *account) int64 { return max(a.runUntil.Load()-f.front.served.Load(), 0) }

// recordRun adds the units that a tenant has paid to its run of consecutive admissions (see run).
// Negative units are a refund.
func (f *Fair) recordRun(a *account, units int64) {
	if a != nil && f.buckets.Deep() {
		run := min(f.run(a)+units, bucket.DeepRequests*f.largest)
		a.runUntil.Store(f.front.served.Add(units) + run)
	}
}

// runReserve returns the tokens that a tenant must leave in the bucket because of its run of
// consecutive requests. The result is a fraction of mark, the reserve of a most-served tenant.
func (f *Fair) runReserve(st *position, mark int64) int64 {
	a := st.account
	if a == nil || !f.buckets.Deep() || f.smallInside(st) {
		return 0
	}
	large := f.largest
	span := (longRun - shortRun) * large
	return scale(mark-mark/runSpareParts, min(max(f.run(a)-shortRun*large, 0), span), span)
}

// advanceIdleFront advances the front (the class's virtual time) after a round without a token
// shortage, by the service that the class could have given in that round. As a result, low-traffic
// tenants that had no competition for a while rank like new tenants.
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
