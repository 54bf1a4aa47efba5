//go:build linux

package run

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/testbed/evidence"
)

// limitChanges returns the effective limit over time. first is the initial limit. During a change,
// the larger of the old and new limits applies. changes must be sorted by time and may overlap;
// once in force, a change supersedes earlier ones. zero is the clock reading at the start of the
// load, and is added to all times.
func limitChanges(first int64, changes []evidence.Limit, zero int64) (all []origin.Change) {
	var instants []time.Duration
	for _, c := range changes {
		instants = append(instants, c.At, c.In)
	}
	slices.Sort(instants)
	for _, t := range slices.Compact(instants) {
		all = append(all, origin.Change{At: zero + int64(t), Limit: limitAt(first, changes, t)})
	}
	return all
}

// limitAt returns the effective limit from t until the next change.
func limitAt(first int64, changes []evidence.Limit, t time.Duration) int64 {
	limit := first
	for _, c := range changes {
		switch {
		case c.At > t:
			return limit
		case c.In <= t:
			limit = c.Limit
		default:
			limit = max(limit, c.Limit)
		}
	}
	return limit
}
