package demand

import "slices"

// Most budgets of a node have no traffic most of the time. Their meters rest: they only compare
// the counters, and tell the estimates of the silence when it ends.

// idleRun is a run of readings without news. The zero value is none.
type idleRun struct{ from, to, readings int64 }

// replayed is how many of a rest's last readings an estimate gets one by one. It judges a jump
// by that many.
const replayed = 16

// Idle reports whether the last Read found no news, so that Claim can be skipped.
func (m *Meter) Idle() bool { return m.idle != idleRun{} }

// idleIfSettled begins a rest if time alone will change no figure. In a slow budget it can.
func (m *Meter) idleIfSettled(now int64) {
	unsettled := func(c *class) bool {
		return c.freshRate != 0 || c.debtRate != 0 || c.repeat != nil || within(now, max(c.offeredAt, c.refusedAt, c.tenantAt), tenantWindow)
	}
	if !m.cfg.Pace.slow() && !m.cfg.Pace.Shared && !slices.ContainsFunc(m.classes, unsettled) {
		m.idle = idleRun{from: now, to: now}
	}
}

// wake ends a rest, if there is one.
func (m *Meter) wake() {
	r := m.idle
	m.idle = idleRun{}
	for ago := min(r.readings-1, replayed); ago >= 0; ago-- {
		for _, c := range m.classes {
			c.readAt = r.to - (r.to-r.from)/r.readings*ago
			c.fresh.update(c.readAt, 0)
		}
	}
}
