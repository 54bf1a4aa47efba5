package enforce

// Counts are the cumulative counters of one class, in units of cost. Offered is the demand: Offered
// = Admitted + Refused - Retries - Excess.
type Counts struct {
	Offered  int64
	Admitted int64
	Refused  int64 // in shadow mode, the units that would have been refused
	Borrowed int64 // the part of Admitted that another class's tokens paid for
	Retries  int64 // the part of Admitted and Refused that retries work already counted in Offered
	Excess   int64 // the part of Refused that was over a tenant's limit
}

// Counts fills dst, one entry per class. The counters are not read atomically, so a concurrent
// decision may appear in one counter and not yet in another. No counter ever decreases.
func (l *Limiter) Counts(dst []Counts) {
	for k := range min(len(dst), l.Classes()) {
		n := l.buckets.Counts(k)
		excess, _ := l.tenants[k].Counts()
		dst[k] = Counts{n.Offered, n.Admitted, n.Refused + excess, n.Borrowed, n.Retries, excess}
	}
}

// Repeats returns the total units of a class's early retries (those sent before their Retry-After),
// admitted or not.
func (l *Limiter) Repeats(class int) int64 {
	if !l.Has(class) {
		return 0
	}
	return l.buckets.Exact(class).Retries
}

// Report adds the units that an external proxy admitted and refused to the class's demand. Each
// count is clamped to [0, 2^40]. An unknown class is ignored.
func (l *Limiter) Report(class int, admitted, refused int64) {
	if l.Has(class) {
		l.buckets.Report(class, clampReported(admitted), clampReported(refused))
	}
}

// ReportExcess counts the units that an external proxy refused because of a tenant's own limit.
// These units do not count as demand. A class without a per-tenant limit ignores them.
func (l *Limiter) ReportExcess(class int, refused int64) {
	l.Tenants(class).ReportExcess(clampReported(refused))
}

// clampReported limits a count reported by a proxy so that it cannot overflow the counters.
func clampReported(units int64) int64 { return min(max(units, 0), 1<<40) }
