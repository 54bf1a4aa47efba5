package keylimit

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// LongestPeriod returns the longest time for which a request counts against these amounts. For a
// strict limit with a burst, this can exceed every configured period.
func (e *Entry) LongestPeriod(allowed *policy.Allowed) (longest time.Duration) {
	for i := range allowed.Amounts {
		var r count.Rule
		e.rule(&r, allowed, &allowed.Amounts[i])
		longest = max(longest, r.Period, e.Length(allowed.Amounts[i]))
	}
	return longest
}
