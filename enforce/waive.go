package enforce

// Waive credits units that a ticket has paid back to the allowances, to the tenant's own limit and
// to the tenant's reported usage. The token buckets and the tenant's position in the fair order
// stay charged, because the capacity was consumed.
func (t *Ticket) Waive(now, units int64) {
	if units, hasTenant := t.creditAllowances(now, units); hasTenant {
		t.tenant.Waive(now, units)
	}
}

// Unbill is Waive, except that the tenant's own limit stays charged too. Every rate thus still limits
// a flood of such requests.
func (t *Ticket) Unbill(now, units int64) {
	if units, hasTenant := t.creditAllowances(now, units); hasTenant {
		t.tenant.Unbill(units)
	}
}

// creditAllowances credits at most what the ticket has paid. If hasTenant is set, it has refreshed the
// tenant, which needs the same credit.
func (t *Ticket) creditAllowances(now, units int64) (credited int64, hasTenant bool) {
	if units = min(units, t.Request.Cost); units <= 0 || !t.paid() {
		return 0, false
	}
	t.Limiter.buckets.Waive(now, units)
	l, r := t.Limiter, t.Request
	if l, r.Class = l.Latest(r.Class); l.Tenants(r.Class) == nil {
		return units, false
	}
	l.tenants[r.Class].Refresh(&t.tenant, &r, false)
	return units, true
}
