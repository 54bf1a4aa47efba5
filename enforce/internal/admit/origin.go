package admit

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/adapt"
)

// Origin returns what is known of the budget's origin. Successors have the same.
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

// Forfeit makes a call that the origin has refused use up some of a lowered rate, although its cost
// is refunded. Otherwise the buckets would pay only for what is served, never run empty, and let
// every call through to be refused. No tenant and no allowance pays for it.
func (t *Ticket) Forfeit(now, units int64) {
	if !t.paid() || !t.Limiter.origin.Lowered() {
		return
	}
	if l, from := t.Limiter.Latest(int(t.from)); from >= 0 {
		l.buckets.Forfeit(now, from, units)
	}
}

// attributeToOrigin returns the origin as the cause of a refusal for lack of tokens, while that has lowered
// the share. The buckets know only their rates.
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
