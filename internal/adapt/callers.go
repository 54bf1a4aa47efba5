package adapt

// callers tells whether throttling is about some tenants or models only, in a few numbers that
// add up over nodes. Each bit of Who divides all callers in two. If throttling is about one of
// them, some bit almost surely has a side that is served and never throttled.
//
// Entry 0 counts everybody, and entry b+1 those with bit b, in sixteenths of an answer.
type callers [1 + callerBits]struct{ served, throttled int64 }

const (
	callerBits, callerUnit = 8, 16
	// A side is spared if it got under a tenth of its part of the throttles, and its part is at
	// least sparedThrottles.
	sparedThrottles = 10
)

func (c *callers) add(who uint64, counter int) {
	if who == 0 {
		return
	}
	for i := range c {
		switch {
		case i > 0 && who>>(i-1)&1 == 0:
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
// unproven it is enough that a side has had no throttle although one was due. That is for steps
// which would take the traffic away that could prove it.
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
