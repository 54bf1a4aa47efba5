package enforce

// RefusedTenant is a tenant that this node has refused, in a class that limits each tenant and is
// not fair.
type RefusedTenant struct {
	Name            string // its [TenantLabel]
	Refusals, Units int64
	Rate            float64 // recent units per second
}

// MostRefused returns, unordered, up to 256 tenants with the most recently refused units. The
// counts of an evicted tenant restart from 0. counted is false for a fair class, which has
// [Fair.Collect], and for a class without tenants.
func (l *Limiter) MostRefused(now int64, class int) (list []RefusedTenant, counted bool) {
	all, counted := l.admitter.Tenants(class).MostRefused(now)
	for _, x := range all {
		list = append(list, RefusedTenant(x))
	}
	return list, counted
}
