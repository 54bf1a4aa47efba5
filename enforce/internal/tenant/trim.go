package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
)

// What a tenant at the front must leave for the others is updated once per round. It starts
// from their peak, and is trimmed by its effects. Refusals of tenants that are far behind
// raise it. Tokens that overflow in a round with refusals lower it, or tenants that send their
// batches together would each wait for the other.

// measureOthers updates the peak and the trim.
func (f *Fair) measureOthers(began, now, rounds, moved int64) {
	v, view := f.front, f.buckets.At(now)
	total, starved := f.buckets.Exact(f.class).Admitted, v.starved.Swap(0)
	size, large := max(view.Size(f.class), 1), f.largest*bucket.Unit
	rate, tokens := int64(view.Rate(f.class)), view.Tokens(f.class)
	admitted, saved := total-v.admitted.Swap(total), tokens-v.tokens.Swap(tokens)

	earned := scale(rate, now-began, int64(time.Second))
	lost := max(earned-bucket.BoundCost(admitted)*bucket.Unit-saved, 0)
	if v.refusedAt.Load() != began {
		lost = 0
	}
	// Count one burst of the bucket. A round of many would always lose the whole reserve.
	lost = min(lost/int64(max(f.cfg.Burst/f.buckets.Burst(), 1)), size)

	was, _ := f.baseReserve(size, large)
	others := (max(admitted-moved/v.perUnit.Load(), 0) + starved + v.inside.Swap(0)) / rounds
	v.peak.Store(min(max(others, decay(v.peak.Load(), rounds, peakDecayParts)), view.Size(bucket.Budget)/bucket.Unit))
	usual, minimum := f.baseReserve(size, large)

	trim, missed := v.trim.Load(), min(bucket.BoundCost(starved)*bucket.Unit, size/missedParts)
	switch decayed := earned / trimDecayBuckets; {
	case v.waiting() && size <= rate+rate/sleepMarginParts && (trim < 0 || lost > 0):
		// The bucket fills while a refused client sleeps. If all clients sleep, the whole
		// reserve overflows. So it falls, and does not follow the peak back up.
		change := -lost
		if v.deprivedAt.Load() == began { // fairness comes before the last few tokens
			change = size / sleepRaiseParts
		}
		trim = min(was+trim+change-usual, max(trim, 0))
	case trim >= 0:
		trim = decay(trim, decayed, size) + missed - lost
	case missed > 0: // the lower reserve has begun to hurt
		trim = trim/2 + missed - lost
	default:
		trim = -decay(-trim, decayed, size) - lost
	}
	v.trim.Store(min(max(trim, minimum-usual), trimRequests*large))
}
