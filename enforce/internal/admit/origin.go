package admit

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/adapt"
)

// Origin returns the observed state of the budget's origin. Successors share the same object.
func (l *Limiter) Origin() *adapt.Origin { return l.origin }

// Admitted returns the cost with which the ticket was decided, before any correction.
func (t *Ticket) Admitted() int64 { return t.counted }

// admitted returns the units that all classes have admitted, before any correction.
func (l *Limiter) admitted() (sum int64) {
	for k := range l.tenants {
		sum += l.buckets.FirstAdmitted(k)
	}
	return sum
}

// Forfeit charges units to the buckets for a call that the origin refused while the rate is
// lowered, although the call's cost is refunded. Otherwise the buckets would pay only for served
// calls, never run empty, and forward every call to be refused. Tenants and allowances are not
// charged.
func (t *Ticket) Forfeit(now, units int64) {
	if !t.paid() || !t.Limiter.origin.Lowered() {
		return
	}
	if l, from := t.Limiter.Latest(int(t.from)); from >= 0 {
		l.buckets.Forfeit(now, from, units)
	}
}

// attributeToOrigin replaces the cause of a token shortage by Origin or Paused while the share is
// lowered because of the origin. The buckets cannot do this, since they only have their rates.
func (l *Limiter) attributeToOrigin(now int64, why cause.Cause) cause.Cause {
	if !l.origin.Lowered() {
		return why
	}
	_, paused := l.origin.Pause(now)
	switch {
	case why != cause.Class && why != cause.Budget && why != cause.NoShare:
		return why
	case paused:
		return cause.Paused
	}
	return cause.Origin
}
