package tenant

import "github.com/subak-io/subak/enforce/internal/bucket"

// sharedReserveParts bounds a reserve to this part of a joint bucket, or to savings.ReserveRequests. The
// bucket stores a whole period, and what one burst has taught the reserve would stay unused for long.
const sharedReserveParts = 16

// Required returns the micro-units that a bucket of some size must contain for a request of a
// fair class to pass.
func (t *Tenant) Required(now, size int64) int64 {
	return t.fair.required(&t.position, now, size, t.cost*bucket.Unit)
}

// FarBehind reports whether the tenant is fair, and has lately had much less than those at the front.
func (t *Tenant) FarBehind() bool { return t.fair != nil && t.lag >= t.fair.farBehindLag(&t.position) }

// Ahead reports whether the tenant is fair, and has had much more than its part.
func (t *Tenant) Ahead() bool { return t.fair != nil && t.lag < -t.fair.farBehindLag(&t.position) }
