package adapt

// callers detects throttling that affects only some tenants or models, using a few counters that
// can be summed over nodes. Each bit of a [HashCaller] result splits all callers into two sides. If
// only one caller is throttled, some bit almost certainly has a side that is served and never
// throttled.
//
// Entry 0 counts all callers, and entry b+1 counts those with bit b set, in sixteenths of a
// response.
type callers [1 + callerBits]struct{ served, throttled int64 }

const (
	callerBits, callerUnit = 8, 16
	// A side counts as spared if it got less than a tenth of its expected throttled responses, and
	// at least sparedThrottles were expected.
	sparedThrottles = 10
)

func (c *callers) add(caller uint64, counter int) {
	if caller == 0 {
		return
	}
	for i := range c {
		switch {
		case i > 0 && caller>>(i-1)&1 == 0:
		case counter == served:
			c[i].served += callerUnit
		default:
			c[i].throttled += callerUnit
		}
	}
}

func (c *callers) merge(other *callers) {
	for i := range c {
		c[i].served += other[i].served
		c[i].throttled += other[i].throttled
	}
}

func (c *callers) fade() {
	for i := range c {
		c[i].served, c[i].throttled = c[i].served*3/4, c[i].throttled*3/4
	}
}

// someSpared reports whether the origin serves some callers while it throttles others. With
// unproven, it is enough that a side had no throttled response although one was expected. That is
// for decisions which would remove the traffic that could supply stronger evidence.
func (c *callers) someSpared(unproven bool) bool {
	all := c[0]
	spared := func(served, throttled int64) bool {
		rest := all.served - served + all.throttled - throttled
		due := Scale(served+throttled, ratio(all.throttled-throttled, rest))
		return due >= sparedThrottles*callerUnit && 10*throttled < due || unproven && throttled == 0 && due >= callerUnit
	}
	for _, side := range c[1:] {
		if spared(side.served, side.throttled) || spared(all.served-side.served, all.throttled-side.throttled) {
			return true
		}
	}
	return false
}
