package tenant

import "github.com/subak-io/subak/enforce/bucket"

// sharedReserveParts caps the fairness reserve in a shared bucket at 1/sharedReserveParts of the
// bucket's size, or at sharedbucket.ReserveRequests requests if that is more. A shared bucket
// stores the tokens of an entire limit period. Without the cap, one burst could inflate the reserve
// and leave many tokens unused for a long time.
const sharedReserveParts = 16

// Required returns the micro-units that a bucket of some size must contain for a request of a
// fair class to pass.
func (t *Tenant) Required(now, size int64) int64 {
	return t.fair.required(&t.position, now, size, t.cost*bucket.Unit)
}

// FarBehind reports whether the tenant is in a fair class and has recently received much less than
// the most-served tenants.
func (t *Tenant) FarBehind() bool { return t.fair != nil && t.lag >= t.fair.farBehindLag(&t.position) }

// Ahead reports whether the tenant is in a fair class and has received much more than its fair
// share.
func (t *Tenant) Ahead() bool { return t.fair != nil && t.lag < -t.fair.farBehindLag(&t.position) }

// Lags reports whether the tenant is in a fair class, and some other tenant has received more at this
// node.
func (t *Tenant) Lags() bool { return t.fair != nil && t.lag > 0 }
