package keycheck

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
)

// Told returns what the client of a decided tab hears: the limit that refused it, or else the one
// that it will run into first. A limit in shadow mode does not show.
func (t *Tab) Told() keyapi.Told { return t.told(func(it *item) bool { return !it.Shadow }) }

// ToldFor is Told for the keys that were read from one descriptor.
func (t *Tab) ToldFor(descriptor int) keyapi.Told {
	return t.told(func(it *item) bool { return !it.Shadow && it.descriptor == descriptor })
}

func (t *Tab) told(counts func(*item) bool) (told keyapi.Told) {
	for i := 0; t != nil && i < len(t.items); i++ {
		if it := &t.items[i]; counts(it) {
			t.each(it, told.Or)
		}
	}
	return told
}

// each visits the amounts of one key.
func (t *Tab) each(it *item, visit func(keyapi.Told)) {
	if it.why != cause.None {
		visit(it.tell(binding.Limit{Unit: it.unit(), Window: time.Second, Cause: it.why}, 1))
	}
	for k := it.own.from; k < it.own.to; k++ {
		if c := &t.claims[k]; c.Remaining >= 0 {
			visit(it.tell(it.describe(c), c.Cost))
		}
	}
}

func (it *item) tell(l binding.Limit, cost int64) keyapi.Told {
	return keyapi.Told{Answers: it.answers, Limit: l, Cost: cost, Name: it.Name, Key: it.key.ID, Problem: it.problem, Lasts: !it.readsRule}
}

func (l *limit) unit() string { return cmp.Or(l.Unit, "requests") }

func (l *limit) describe(c *keylimit.Claim) binding.Limit {
	b := binding.Limit{
		Name: string(c.Amount.Calendar), Unit: l.unit(), Quota: c.Amount.Units, Window: l.Length(c.Amount),
		Remaining: c.Remaining, Reset: c.Reset, Cause: causeOf(c),
	}
	switch {
	case !c.OK:
		b.Remaining, b.Reset = 0, c.Retry
		// A minority of the nodes refuses for a short time what the day or month still has.
		b.Renews = b.Name != "" && b.Cause == cause.KeyLimit && (c.Retry > count.MinorityRetry || c.Retry >= c.Reset)
	case c.Rule.Kind == count.Bucket:
		b = b.With(c.Remaining, c.Reset)
	default: // the ends of counts are rounded up, which would make a new minute 61 s
		b.Reset = min(b.Reset, b.Window)
	}
	return b
}

// Log adds the key that binds a request to its line of the access log, and reports whether that
// refused it or would have. It prefers one that did.
func (t *Tab) Log(e *accesslog.Entry) (refuses bool) {
	if t.Empty() {
		return false
	}
	told := t.Told()
	if !told.Refuses() && e.Cause == "" {
		if shadow := t.told(func(it *item) bool { return it.Shadow }); shadow.Refuses() || told.Name == "" {
			told = shadow
		}
	}
	if told.Name != "" {
		e.KeyLimit, e.KeyID, e.KeyRemaining = told.Name, told.Key, told.Limit.Remaining
		t.logAmount(e, &told)
	}
	if told.Refuses() {
		e.Cause, e.Detail = told.Limit.Cause.String(), told.Problem
	}
	return told.Refuses()
}
