package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// If one of a tenant's own buckets is the bottleneck, that bucket is divided fairly among the
// tenant's keys and addresses, in the same way as the class's bucket is divided among tenants.
// Otherwise the key that sends most often would get every token.

// requiredInside returns the micro-units that one of the tenant's own buckets must contain for a
// request to pass: the cost plus a reserve for the tenant's other flows (keys and addresses). The
// most-served flows must leave enough for four requests, or half of a small bucket. The reserve
// falls to zero for a flow that lags half a window behind them, and doubles for one that leads by
// half a window.
func (f *Fair) requiredInside(st *position, size, need int64) int64 {
	if size <= need {
		return need
	}
	mark, half := min((size-need)/2, reserveRequests*max(need, f.largest*bucket.Unit)), st.window/2
	return need + scale(mark, half-clampAbs(st.bonus, half), half)
}

// waitInside returns how long a request must wait because the tokens in its tenant's buckets are
// reserved for the tenant's other keys and addresses. bound is the wait for the per-tenant bucket,
// and limit the wait for the limit configured for this tenant's name. Each is 0 if there is no such
// wait.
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

// keptInside returns the cause of refusal if one of the tenant's buckets reserves its tokens for
// the tenant's other flows, or None.
func (t *Tenant) keptInside(now int64) cause.Cause {
	switch bound, limit := t.waitInside(now); {
	case bound > 0:
		return cause.Each
	case limit > 0:
		return cause.TenantLimit
	}
	return cause.None
}
