package keylimit

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// LongestFill returns the longest time in which the bucket of a conserved limit fills, or 0 if no limit is
// conserved. A burst scales with a key's rate, so the amounts in the configuration stand for all keys.
//
// After a repeated loss, all buckets are idle for twice that time. A limit on cleared visitors alone is not worth
// that, because a visitor escapes it anyway by leaving out the cookie.
func LongestFill(limits []policy.Limit) (longest time.Duration) {
	for i := range limits {
		e := &Entry{Limit: limits[i]}
		if !e.IsConserved() {
			continue
		}
		longest = max(longest, time.Second) // of a window, or of a limit with classes whose amounts are all in its file
		if !slices.ContainsFunc(e.Matches(), func(m policy.Match) bool { return m.Cleared == nil || !*m.Cleared }) {
			continue
		}
		for _, allowed := range e.All() {
			if a := shortest(&allowed); a.Period > 0 && e.IsBucket() {
				var r count.Rule
				e.rule(&r, &allowed, &a)
				longest = max(longest, r.Lifetime())
			}
		}
	}
	return longest
}

// LacksParts reports whether a refused charge might have passed with the parts of the members that are unreachable.
func (ch *Charge) LacksParts() bool {
	if counter := ch.Entry.env.Counter; counter == nil || !counter.divided.Load() || !ch.Rule.Conserved() {
		return false
	}
	if ch.IsSlot() {
		return ch.Cause == wire.Held
	}
	hasBan := ch.direct != nil && ch.direct.ban > 0 // a key that had used its whole amount would be banned
	mayHaveUnits := ch.Rule.Kind == count.Bucket || ch.Retry <= count.SideRetry || hasBan
	return ch.Cause == wire.Spent && mayHaveUnits
}
