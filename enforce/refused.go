package enforce

// RefusedTenant is a tenant that this node has refused, in a class that bounds tenants and is not fair.
type RefusedTenant struct {
	Name            string // its [TenantLabel]
	Refusals, Units int64
	Rate            float64 // recent units per second
}

// MostRefused returns up to 256 tenants that were refused most lately, in no order. A tenant that
// was displaced counts from 0 again. counted is false for a fair class, which has [Fair.Collect],
// and for one without tenants.
func (l *Limiter) MostRefused(now int64, class int) (list []RefusedTenant, counted bool) {
	all, counted := l.admitter.Tenants(class).MostRefused(now)
	for _, x := range all {
		list = append(list, RefusedTenant(x))
	}
	return list, counted
}
