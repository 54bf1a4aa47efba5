package enforce

import "time"

// Outlook predicts whether and when a refused request could be admitted if it waits.
type Outlook struct {
	// Never is set if waiting cannot help. Otherwise the request cannot be admitted before
	// Earliest, and is likely to be admitted after Expected.
	Never              bool
	Earliest, Expected time.Duration
	// OwnLimit is set if the request is blocked by the limit of its own tenant or key, rather than
	// by a shared limit.
	OwnLimit bool
	// Fair is set if all classes that block the request use fair sharing among tenants.
	Fair bool
	// Cold is set by a frontend whose node has just started, and has no share yet.
	Cold bool
	// FetchWait is [Ticket.FetchWait], if that applies to all refused tickets.
	FetchWait time.Duration
}

// OutlookOf returns the prospects of a request whose tickets have been decided or checked.
func OutlookOf(now int64, ts []Ticket) Outlook {
	o, fetched := Outlook{Fair: true}, true
	for i := range ts {
		t := &ts[i]
		if !t.Refuses() {
			continue
		}
		latest, class := t.Limiter.Latest(t.Request.Class)
		coming := t.FetchWait(now)
		o.Never = o.Never || class < 0 || t.why.Final()
		o.Fair = o.Fair && latest.Fair(class)
		o.OwnLimit = o.OwnLimit || t.why.OfTenant()
		o.Expected = max(o.Expected, t.RetryAfter(now))
		o.FetchWait = max(o.FetchWait, coming)
		fetched = fetched && coming > 0
		if limit := t.Binding(now); limit.Renews {
			o.Earliest = max(o.Earliest, limit.Reset)
		}
	}
	if !fetched {
		o.FetchWait = 0
	}
	return o
}

// Allows reports whether a request that has the given time left could still be admitted. The queue adds
// the requests ahead of it to this test (supply.go).
func (o Outlook) Allows(left time.Duration) bool { return !o.Never && left > 0 && o.Earliest <= left }
