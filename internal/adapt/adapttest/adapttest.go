// Package adapttest lets the tests of a frontend check the outcomes that it has reported to package
// adapt.
package adapttest

import (
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// Adapt enables adaptation for an origin, as the core does. The returned function runs one
// estimator step over all outcomes reported in the meantime, and returns the resulting state. Call
// that function only once.
func Adapt(o *adapt.Origin) (step func() adapt.State) {
	observer := adapt.NewObserver(false)
	o.Observe(observer)
	f := adapt.NewFollower(0, 1, observer)
	return func() adapt.State { return f.Tick(int64(time.Minute), adapt.Settings{Limit: adapt.One}) }
}

// Near reports whether got is within 10 % of d, which allows for the rounding of latencies in an
// [adapt.State].
func Near(got, d time.Duration) bool { return (got - d).Abs() <= d/10 }

// Follow enables adaptation for an origin, with the given limit in requests per second. Each call
// of second advances the time by one second, and returns the resulting state.
func Follow(o *adapt.Origin, limit int64) (second func() adapt.State) {
	observer := adapt.NewObserver(false)
	o.Observe(observer)
	f, now := adapt.NewFollower(0, 1, observer), time.Duration(0)
	return func() adapt.State {
		now += time.Second
		return f.Tick(int64(now), adapt.Settings{Limit: limit * adapt.One})
	}
}
