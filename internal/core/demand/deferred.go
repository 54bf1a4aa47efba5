package demand

import "slices"

// CanDefer reports whether the last reading found no request, and further such readings would only
// lower the estimates of the traffic. [Meter.ReadEmpty] can then take their place afterwards.
func (m *Meter) CanDefer() bool {
	if m.Idle() {
		return true
	}
	isActive := func(c *class) bool {
		return c.arrived != 0 || c.debtRate != 0 || c.repeat != nil || c.claiming || c.queue != queued{} || !c.bursts.settled()
	}
	return !m.FollowsLevel() && !m.stalls.skipped && !slices.ContainsFunc(m.classes, isActive)
}

// ReadEmpty is Read for a past time, until which the limiter was not used. CanDefer must have been true.
func (m *Meter) ReadEmpty(at int64) {
	if m.stalls.last == 0 || at <= m.stalls.last { // the meter is new, or has a later reading
		return
	}
	m.stalls = stalls{last: at}
	m.recent.note(at, m.counts, m.cfg.Pace)
	if m.Idle() {
		m.idle.to, m.idle.readings = at, m.idle.readings+1
		return
	}
	for _, c := range m.classes {
		c.readAt = at
		c.freshRate, _ = c.fresh.update(at, 0)
		c.bursts.advance(at)
	}
}
