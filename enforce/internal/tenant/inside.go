package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Where a tenant's bound or limit is the bottleneck, that bucket sorts the tenant's flows as the
// class's bucket sorts tenants. Otherwise the key that asks most often would get every token.

// requiredInside returns the micro-units that a bucket of the tenant must contain for a
// request to pass. The busiest flows leave four requests, or half of a small bucket. That falls
// to nothing within half a window, and a lead of as much doubles it.
func (f *Fair) requiredInside(st *position, size, need int64) int64 {
	if size <= need {
		return need
	}
	mark, half := min((size-need)/2, reserveRequests*max(need, f.largest*bucket.Unit)), st.window/2
	return need + scale(mark, half-clampAbs(st.bonus, half), half)
}

// waitInside returns how long a request must wait because the tokens of its tenant's bound and
// limit are kept for the tenant's other flows; 0 if they are not.
func (t *Tenant) waitInside(now int64) (bound, limit time.Duration) {
	if t.fair == nil || t.nest.depth == 0 {
		return 0, 0
	}
	need := t.cost * bucket.Unit
	if t.bounded {
		v := t.table.buckets.At(now)
		if c := t.table.tenantRate.Terms(v, t.cost); c.Need <= c.Cap {
			c.Need = uint64(t.fair.requiredInside(&t.position, int64(c.Cap), need))
			bound = t.boundWait(v, c)
		}
	}
	if t.limit != nil {
		v := t.limit.At(now).Fresh()
		if required := t.fair.requiredInside(&t.position, v.Size(0), need); required > need {
			limit = v.TimeUntil(0, required)
		}
	}
	return bound, limit
}

// keptInside names the bucket that keeps its tokens for the tenant's other flows, or None.
func (t *Tenant) keptInside(now int64) cause.Cause {
	switch bound, limit := t.waitInside(now); {
	case bound > 0:
		return cause.Each
	case limit > 0:
		return cause.TenantLimit
	}
	return cause.None
}
