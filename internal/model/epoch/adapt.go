package epoch

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Adapt holds the settings for lowering a budget's limit while its origin is overloaded. The zero
// value disables that.
//
// It is stored in the epoch's extension field, as part of [Size]. It can only lower a node's share,
// so a node that ignores it cannot exceed the budget.
type Adapt struct {
	// MinPPM is the lowest fraction of the limit that is enforced, in parts per million.
	MinPPM int64 `json:"min_ppm"`
	// Latency is the response time above which the origin counts as overloaded; 0 derives it from
	// measurements.
	Latency time.Duration `json:"latency_ns,omitempty"`
}

// MaxAdaptLatency bounds [Adapt].Latency.
const MaxAdaptLatency = time.Hour

// On reports whether adaptation is enabled.
func (a Adapt) On() bool { return a != Adapt{} }

// String returns the settings in the terms of the configuration file.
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
	if !a.On() {
		return true
	}
	return a.MinPPM > 0 && a.MinPPM <= allocator.Whole && a.Latency >= 0 && a.Latency <= MaxAdaptLatency
}
