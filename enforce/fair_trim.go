package enforce

import "time"

// What a tenant at the front must leave for the others is updated once per round. It starts
// from their peak, and is trimmed by its effects. Refusals of tenants that are far behind
// raise it. Tokens that overflow in a round with refusals lower it, or tenants that send their
// batches together would each wait for the other.

// round is what happened to the class's bucket in one round, in micro-units.
type round struct {
	size, large    int64 // of the bucket, and of a large request
	earned, tokens int64 // in the round, and in the bucket at its end
	lost           int64 // overflow, if there were refusals
	missed         int64 // refused to tenants far behind, at most an eighth of size

	refused, deprived bool // see front.refusedAt and front.deprivedAt
}

// measureOthers updates the peak and the trim.
func (f *Fair) measureOthers(began, now, rounds, moved int64) {
	v, l := f.front, f.owner
	s, total, starved := l.at(now), l.admittedOf(f.class), v.starved.Swap(0)
	rate := int64(s.lines[1+f.class].rate)
	r := round{
		size: max(s.size(f.class), 1), large: l.shape.largest * unit,
		earned: scale(rate, now-began, int64(time.Second)), tokens: l.tokens(s, 1+f.class, max(now-s.t0, 0)),
		refused: v.refusedAt.Load() == began, deprived: v.deprivedAt.Load() == began,
	}
	admitted, saved := total-v.admitted.Swap(total), r.tokens-v.tokens.Swap(r.tokens)
	if lost := r.earned - boundCost(admitted)*unit - saved; r.refused && lost > r.size/256 {
		// Count one burst of the bucket. A round of many would always lose the whole reserve.
		r.lost = min(lost/int64(max(f.cfg.Burst/l.shape.burst, 1)), r.size)
	}
	r.missed = min(boundCost(starved)*unit, r.size/8)

	was, _ := f.usualMark(r.size, r.large)
	others := (max(admitted-moved/v.perUnit.Load(), 0) + starved + v.inside.Swap(0)) / rounds
	v.peak.Store(min(max(others, fade(v.peak.Load(), rounds, 16)), int64(s.lines[0].cap)/unit))
	v.brief.Store(r.size <= rate+rate/2 && v.waiting())
	usual, least := f.usualMark(r.size, r.large)

	trim := v.trim.Load()
	if v.brief.Load() && (trim < 0 || r.lost > 0) {
		trim = min(r.briefMark(was+trim)-usual, max(trim, 0))
	} else {
		trim = r.nextTrim(trim)
	}
	v.trim.Store(min(max(trim, least-usual), 3*r.large))
}

func (r *round) nextTrim(trim int64) int64 {
	switch {
	case trim >= 0:
		return fade(trim, r.earned/64, r.size) + r.missed - r.lost
	case r.missed > 0:
		return trim/2 + r.missed - r.lost
	}
	return -fade(-trim, r.earned/16, r.size) - r.lost
}

// briefMark returns the next reserve where the bucket fills while a refused client sleeps.
// If all clients sleep, the whole reserve overflows, so it falls fast and stays low.
func (r *round) briefMark(mark int64) int64 {
	switch {
	case r.deprived: // fairness comes before the last few tokens
		return mark + r.size/6
	case r.lost > 0:
		return mark + min(r.missed, r.large/2) - 2*r.lost
	case r.refused && r.tokens > 2*mark+r.size/4: // nobody takes the tokens as they come
		return mark
	case r.missed > 0:
		return 2*mark + r.missed
	}
	return mark + mark/4
}
