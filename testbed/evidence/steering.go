package evidence

import "time"

// Variants with static routing, as baselines for dynamic steering between backends. Both share the
// budget as the product does.
const (
	// ByCapacity weights the backends by their capacity.
	ByCapacity Variant = "by-capacity"
	// Nearest sends each node's requests to its nearest backend.
	Nearest Variant = "nearest"
)

// FixedLimit runs a scenario that uses the adaptive limit with adaptation turned off.
const FixedLimit Variant = "fixed-limit"

// NeedsBaseline reports whether the variant needs the binary built with the baseline tag.
func (v Variant) NeedsBaseline() bool { return v == Static || v == Naive }

// Backend records the requests that a backend of limited capacity received.
type Backend struct {
	Name     string   `json:"name"`
	Capacity float64  `json:"capacity"`
	Arrivals []uint32 `json:"arrivals"` // by bin
}

// MeanLatencies returns the mean latency of the admitted requests, by phase.
func (r *Run) MeanLatencies() map[string]time.Duration {
	means := map[string]time.Duration{}
	for p, phase := range r.Load.Phases {
		if sum := r.Load.Sum(0, len(r.Load.Streams), p); sum.Admitted > 0 {
			means[phase] = sum.AdmittedTime / time.Duration(sum.Admitted)
		}
	}
	return means
}
