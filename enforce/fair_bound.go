package enforce

import "time"

// A tenant may have buckets of its own: that of its TenantConfig, and its TenantRule.Limit.
// Where one of them is the bottleneck, it sorts the tenant's flows as the class's bucket
// sorts tenants. Otherwise the key that asks most often would get every token.

// TenantOf returns the hash of the tenant that a request counts for. That is r.Tenant, unless
// FairConfig.Together merges it with others.
func (l *Limiter) TenantOf(r *Request) uint64 {
	if f := l.Fair(r.Class); f != nil && f.merges(r) {
		return anonymous
	}
	return r.Tenant
}

func (f *Fair) merges(r *Request) bool {
	return f.cfg.Together && (r.Tenant == 0 || lookUp(f.cfg.Weights, r.Name) == 0)
}

// requiredInside returns the micro-units that a bucket of the tenant must contain for a
// request to pass. The busiest flows leave four requests, or half of a small bucket. That falls
// to nothing within half a window, and a lead of as much doubles it.
func (f *Fair) requiredInside(st *standing, size, need int64) int64 {
	if size <= need {
		return need
	}
	mark, half := min((size-need)/2, reserveRequests*max(need, f.owner.shape.largest*unit)), st.window/2
	return need + scale(mark, half-within(st.bonus, half), half)
}

// yieldInside returns how long a request must wait because the tokens in its tenant's buckets
// are kept for the tenant's other flows; 0 if they are not.
func (f *Fair) yieldInside(st *standing, now int64, r *Request) (each, limit time.Duration) {
	if st.nest.depth == 0 {
		return 0, 0
	}
	l, need := f.owner, r.Cost*unit
	if t := l.tenantsOf(r); t != nil {
		s := l.at(now)
		if c, fits := t.terms(s, now, r.Cost); fits {
			c.Need = uint64(f.requiredInside(st, int64(c.Cap), need))
			each = t.timeUntil(s, now, st.key, c)
		}
	}
	if st.limit != nil {
		s := st.limit.at(now)
		if required := f.requiredInside(st, s.size(0), need); required > need {
			limit = st.limit.timeUntil(s, max(now, s.t0), 0, required)
		}
	}
	return each, limit
}

func (f *Fair) yields(st *standing, now int64, r *Request) bool {
	each, limit := f.yieldInside(st, now, r)
	return each > 0 || limit > 0
}
