package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
)

// The reserve that a most-served tenant must leave for other tenants is updated once per round. It
// starts from the other tenants' peak demand, and a feedback term (the trim) corrects it. The trim
// rises when tenants that have received far less are refused. It falls when tokens overflow the
// bucket in a round with refusals. Without that decrease, tenants that send their batches at the
// same time would each leave tokens for the other, and waste them.

// measureOthers updates the two inputs that decide how many tokens the most-served tenants must
// leave in the bucket: the peak demand of the other tenants, and a feedback correction (the trim).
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
	// Scale the overflow down to the duration of one bucket burst. In a round that lasts many
	// bursts, the total overflow would otherwise always exceed the entire reserve.
	lost = min(lost/int64(max(f.cfg.Burst/f.buckets.Burst(), 1)), size)

	was, _ := f.baseReserve(size, large)
	others := (max(admitted-moved/v.perUnit.Load(), 0) + starved + v.inside.Swap(0)) / rounds
	v.peak.Store(min(max(others, decay(v.peak.Load(), rounds, peakDecayParts)), view.Size(bucket.Budget)/bucket.Unit))
	usual, minimum := f.baseReserve(size, large)

	trim, missed := v.trim.Load(), min(bucket.BoundCost(starved)*bucket.Unit, size/missedParts)
	decayed := earned / trimDecayBuckets
	fillsWhileClientsWait := v.waiting() && size <= rate+rate/sleepMarginParts
	overflows := lost > 0 || trim < 0 // in this round, or an earlier overflow has lowered the reserve
	switch {
	case fillsWhileClientsWait && overflows:
		// This bucket is small enough to fill up while a refused client waits for its Retry-After.
		// If all clients wait, the tokens that were reserved for other tenants are lost to
		// overflow. So lower the reserve, and do not let a higher peak demand raise it again.
		change := -lost
		if v.deprivedAt.Load() == began { // fairness takes precedence over using the last few tokens
			change = size / sleepRaiseParts
		}
		trim = min(was+trim+change-usual, max(trim, 0))
	case trim >= 0:
		trim = decay(trim, decayed, size) + missed - lost
	case missed > 0: // the lowered reserve has caused refusals of tenants that are far behind
		trim = trim/2 + missed - lost
	default:
		trim = -decay(-trim, decayed, size) - lost
	}
	v.trim.Store(min(max(trim, minimum-usual), trimRequests*large))
}
