package enforce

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

// Forfeit charges units to the token buckets for a call that the origin refused, although the
// call's cost is refunded. It applies only while the rate is lowered because of the origin. Without
// this charge the buckets would pay only for served calls and never run empty, so every call would
// be forwarded to the origin and refused there. Tenants and allowances are not charged.
func (t *Ticket) Forfeit(now, units int64) {
	if !t.paid() || !t.Limiter.origin.Lowered() {
		return
	}
	if l, from := t.Limiter.Latest(int(t.from)); from >= 0 {
		l.buckets.Forfeit(now, from, units)
	}
}

// attributeToOrigin replaces the cause of a token shortage by Origin or Paused while the node's
// share is lowered because of the origin. The buckets cannot set these causes themselves, because
// they store only a rate and not the reason for it.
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
