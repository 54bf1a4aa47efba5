package api

import "time"

// AlarmThrottled says that an origin throttles admitted requests of a budget without adapt.
const AlarmThrottled AlarmKind = "throttled"

// Adapt is what a budget with adapt enforces, and why.
type Adapt struct {
	// Factor is the part of the limit that is enforced, and Rate that part in units per second.
	// Both are 0 in a pause.
	Factor float64 `json:"factor"`
	Rate   float64 `json:"rate"`
	// Why is unlimited, throttling, queueing, stated, loaded, paused or recovering.
	Why string `json:"why"`
	// Since is when the factor fell below 1, and Until when a pause ends.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// Throttled is the part of all nodes' recent requests that the origin refused.
	Throttled float64 `json:"throttled"`
	// LatencyMillis is their typical latency, and BaselineMillis that without a queue; 0 if unknown.
	LatencyMillis  float64 `json:"latency_ms"`
	BaselineMillis float64 `json:"baseline_ms"`
	// Words say all this in a sentence. Seen says what the origin's answers show, if there are any.
	Words string `json:"words"`
	Seen  string `json:"seen,omitempty"`
}

// Lowered reports whether adapt enforces less than the limit.
func (b *Budget) Lowered() bool { return b.Adapt != nil && b.Adapt.Factor < 1 }

// ShedBySteering reports whether ShedTo is what steering's backends take, and not adapt's rate.
func (b *Budget) ShedBySteering() bool {
	return b.ShedTo > 0 && (!b.Lowered() || b.ShedTo < 0.999*b.Adapt.Rate)
}
