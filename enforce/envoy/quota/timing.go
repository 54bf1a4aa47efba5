package quota

import "time"

// timing computes the lifetimes of assignments. All values are in nanoseconds.
type timing struct {
	ttl     int64 // the maximum time to live; a whole number of seconds
	transit int64
}

// reservedFor returns how long an assignment with this TTL may still be enforced after it is sent,
// allowing for clock drift and network delay.
func (t timing) reservedFor(ttl int64) int64 { return ttl + ttl/100 + t.transit }

// ttlWithin returns the longest time to live whose reservedFor does not exceed span.
func (t timing) ttlWithin(span int64) int64 { return (span - t.transit) / 101 * 100 }

// renewWithin returns how soon a renewal must be sent to arrive before the assignment
// expires.
func (t timing) renewWithin(ttl int64) int64 { return ttl - ttl/100 - t.transit }

// horizon returns the time until which an assignment sent now may be enforced. It is rounded up to
// a coarse grid, so that many assignments share an end time and the schedule of reserved rate has
// few steps.
func (t timing) horizon(now, ttl int64) int64 {
	grid := t.grid()
	return (now + t.reservedFor(ttl) + grid - 1) / grid * grid
}

func (t timing) grid() int64 { return t.reservedFor(t.ttl) / horizons }

// renewal returns the interval at which an unchanged assignment is sent again.
func renewal(ttl int64) int64 { return min(ttl/4, renewMax) }

const (
	horizons = 48                 // grid points within the longest lifetime of an assignment; must be below delegation.QuotasMax
	shortest = int64(time.Second) // the minimum time to live
	// renewMax caps the renewal interval, so that most of a long time to live remains to survive a
	// lost stream.
	renewMax = int64(500 * time.Millisecond)
)
