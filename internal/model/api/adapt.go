package api

import "time"

// AlarmThrottled means that an origin is throttling requests that a budget admitted, and the budget
// does not have the adapt setting, which would lower its limit.
const AlarmThrottled AlarmKind = "throttled"

// Adapt reports the limit that an adaptive budget currently enforces, and the reason.
type Adapt struct {
	// Factor is the fraction of the configured limit that is enforced. Rate is the enforced limit
	// in units per second. Both are 0 while the origin has requested a pause.
	Factor float64 `json:"factor"`
	Rate   float64 `json:"rate"`
	// Why is unlimited, throttling, queueing, stated, loaded, paused or recovering.
	Why string `json:"why"`
	// Since is when the limit was first lowered, and Until is when a pause ends.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// Throttled is the fraction of all nodes' recent requests that the origin refused.
	Throttled float64 `json:"throttled"`
	// LatencyMillis is the origin's typical latency, and BaselineMillis its latency without a
	// queue; 0 if unknown.
	LatencyMillis  float64 `json:"latency_ms"`
	BaselineMillis float64 `json:"baseline_ms"`
	// Words is a one-sentence summary. Seen describes the origin's recent responses, if there are
	// any.
	Words string `json:"words"`
	Seen  string `json:"seen,omitempty"`
}

// Lowered reports whether the budget's limit is currently reduced because its origin is overloaded.
func (b *Budget) Lowered() bool { return b.Adapt != nil && b.Adapt.Factor < 1 }

// ShedBySteering reports whether the reduced limit in ShedTo is caused by a lack of backend
// capacity, rather than by the budget's adapt setting.
func (b *Budget) ShedBySteering() bool {
	return b.ShedTo > 0 && (!b.Lowered() || b.ShedTo < 0.999*b.Adapt.Rate)
}
