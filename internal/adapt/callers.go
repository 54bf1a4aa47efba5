package adapt

// callers detects throttling that affects only some tenants or models, using a few counters that
// can be summed over nodes. Each bit of a [HashCaller] result splits all callers into two groups.
// If only one caller is throttled, then for some bit, the group without that caller almost
// certainly has served requests and no throttled ones.
//
// Entry 0 counts the responses of all callers, and entry b+1 those of the callers with bit b set.
// The unit is a sixteenth of a response.
//
// While one caller sends all the traffic, its quota cannot be distinguished from a quota on all callers.
// The same can happen with a few similar callers, if there are more nodes than callers.
type callers [1 + callerBits]struct{ served, throttled int64 }

const (
	callerBits, callerUnit = 8, 16
	// A group of callers counts as exempt from throttling (spared) if it got less than a tenth of
	// the throttled responses that its traffic would predict, and at least sparedThrottles were
	// predicted.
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

// someSpared reports whether the origin serves some callers while it throttles others. If unproven
// is set, weaker evidence suffices: a group of callers had no throttled response although one was
// expected. Set unproven before a decision that would stop the traffic, since no stronger evidence
// could then arrive.
func (c *callers) someSpared(unproven bool) bool {
	all := c[0]
	spared := func(served, throttled int64) bool {
		rest := all.served - served + all.throttled - throttled
		due := Scale(served+throttled, ratio(all.throttled-throttled, rest))
		clearlySpared := due >= sparedThrottles*callerUnit && 10*throttled < due
		possiblySpared := throttled == 0 && due >= callerUnit
		return clearlySpared || unproven && possiblySpared
	}
	for _, side := range c[1:] {
		if spared(side.served, side.throttled) || spared(all.served-side.served, all.throttled-side.throttled) {
			return true
		}
	}
	return false
}
