// Package adapttest lets the tests of a door see what it has reported of an origin.
package adapttest

import (
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// Adapt gives an origin adapt, as the core does. judge returns the state after one step over all
// that was reported since; call it once.
func Adapt(o *adapt.Origin) (step func() adapt.State) {
	observer := adapt.NewObserver(false)
	o.Observe(observer)
	f := adapt.NewFollower(0, 1, observer)
	return func() adapt.State { return f.Tick(int64(time.Minute), adapt.Settings{Limit: adapt.One}) }
}

// Near reports whether a latency of a state is d, but for its rounding.
func Near(got, d time.Duration) bool { return (got - d).Abs() <= d/10 }

// Follow gives an origin adapt, under a limit of so many requests a second. Each call of second
// lets a second pass, and returns the state then.
func Follow(o *adapt.Origin, limit int64) (second func() adapt.State) {
	observer := adapt.NewObserver(false)
	o.Observe(observer)
	f, now := adapt.NewFollower(0, 1, observer), time.Duration(0)
	return func() adapt.State {
		now += time.Second
		return f.Tick(int64(now), adapt.Settings{Limit: limit * adapt.One})
	}
}
