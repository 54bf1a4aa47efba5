package enforce

// RefusedTenant describes a tenant whose requests this node has refused. It is used for classes
// that have a per-tenant limit but no fair sharing.
type RefusedTenant struct {
	Name            string // its [TenantLabel]
	Refusals, Units int64
	Rate            float64 // recent units per second
}

// MostRefused returns, in no order, up to 256 tenants that recently had the largest numbers of
// units refused. The counts of an evicted tenant restart from 0. counted is false for a class
// without tenants, and for a fair class, whose refusals [Fair.Collect] reports.
func (l *Limiter) MostRefused(now int64, class int) (list []RefusedTenant, counted bool) {
	all, counted := l.admitter.Tenants(class).MostRefused(now)
	for _, x := range all {
		list = append(list, RefusedTenant(x))
	}
	return list, counted
}
