package admit

// Waive credits units that a ticket has paid back to the allowances, to the tenant's own limit and
// to the tenant's reported usage. The token buckets and the tenant's position in the fair order
// stay charged, because the capacity was consumed.
func (t *Ticket) Waive(now, units int64) {
	if units = min(units, t.Request.Cost); units <= 0 || !t.paid() {
		return
	}
	t.Limiter.buckets.Waive(now, units)
	l, r := t.Limiter, t.Request
	if l, r.Class = l.Latest(r.Class); l.Tenants(r.Class) != nil {
		l.tenants[r.Class].Refresh(&t.tenant, &r, false)
		t.tenant.Waive(now, units)
	}
}
