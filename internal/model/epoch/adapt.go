package epoch

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Adapt says how a budget follows its origin. The zero value says that it does not.
//
// It travels in the annex, as a part of [Size]. It can only lower a share, so a released node
// that ignores it costs nothing of the bound.
type Adapt struct {
	// MinPPM is the lowest factor, in parts per million.
	MinPPM int64 `json:"min_ppm"`
	// Latency is the longest time to an answer that is no sign of overload; 0 to find that out.
	Latency time.Duration `json:"latency_ns,omitempty"`
}

// MaxAdaptLatency bounds [Adapt].Latency.
const MaxAdaptLatency = time.Hour

// On reports whether the budget follows its origin.
func (a Adapt) On() bool { return a != Adapt{} }

// String returns the settings in the words of a file.
func (a Adapt) String() string {
	switch {
	case !a.On():
		return "off"
	case a.Latency == 0:
		return "min " + share(a.MinPPM)
	}
	return fmt.Sprintf("min %s, latency %v", share(a.MinPPM), a.Latency)
}

func (a Adapt) valid() bool {
	return !a.On() || a.MinPPM > 0 && a.MinPPM <= allocator.Whole && a.Latency >= 0 && a.Latency <= MaxAdaptLatency
}
