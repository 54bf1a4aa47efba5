package sim

// Clock is the monotonic clock by which a simulated machine times its leases. It drifts slightly
// from true (simulation) time, keeps running while the process is paused, and never jumps. Readings
// are in ns.
type Clock struct {
	offset, origin int64 // the clock reads offset at the true time origin
	ppm            int64 // deviation from the rate of true time, in parts per million
}

// NewClock returns a clock that has the given reading at true time t.
func NewClock(t, reading int64) Clock { return Clock{offset: reading, origin: t} }

// At returns the reading at true time t, which must not be before the last change of rate.
func (c *Clock) At(t int64) int64 {
	d := t - c.origin
	return c.offset + d + d*c.ppm/1_000_000
}

// SetRate changes the rate to 1 + ppm/1,000,000 from true time t on.
func (c *Clock) SetRate(t, ppm int64) {
	*c = Clock{offset: c.At(t), origin: t, ppm: ppm}
}

// When returns the first true time, t or later, at which the clock has reached reading.
func (c *Clock) When(t, reading int64) int64 {
	left := reading - c.At(t)
	if left <= 0 {
		return t
	}
	t += left * 1_000_000 / (1_000_000 + c.ppm)
	for t > c.origin && c.At(t-1) >= reading {
		t--
	}
	for c.At(t) < reading {
		t++
	}
	return t
}

// Rho returns the maximum clock drift, in ppm, that a lease safety margin of eps ppm can absorb:
// the largest rho with 1+eps >= (1+rho)/(1-rho). See rule "drift-margin".
func Rho(eps int64) int64 { return eps * 1_000_000 / (2_000_000 + eps) }
