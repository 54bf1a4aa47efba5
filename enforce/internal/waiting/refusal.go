package waiting

import (
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/keycheck"
)

// maxColdWait is how long a request may wait for a newly started node to receive its first
// share of the budget. It is longer than the start-up period during which the wait queue
// reports Cold.
const maxColdWait = 4 * time.Second

// Refusal describes a refused attempt.
type Refusal struct {
	// Keys is the attempt's check. It is nil without key limits.
	Keys *keycheck.Check
	// ByKey is set if a key limit has refused the request.
	ByKey bool
	// Budgets has the prospects at the request's budgets. With ByKey, it is zero unless they would have
	// refused the request for even longer.
	Budgets enforce.Outlook
	// Cold is set if the node has just started, and has no share yet.
	Cold bool
}

// Remaining returns how much longer a request with the given [Wait].Max may wait, or 0 if waiting cannot help.
func (r Refusal) Remaining(maxWait, waited time.Duration) time.Duration {
	o := r.outlook(waited)
	limit := max(maxWait, o.FetchWait)
	if r.Cold && !r.ByKey {
		limit = max(limit, maxColdWait)
	}
	if !o.Allows(limit - waited) {
		return 0
	}
	return limit - waited
}

func (r Refusal) outlook(waited time.Duration) enforce.Outlook {
	if !r.ByKey {
		o := r.Budgets
		o.Cold = r.Cold
		return o
	}
	earliest, expected, never := r.Keys.Waiter().Outlook(waited)
	return enforce.Outlook{OwnLimit: true, Earliest: max(earliest, r.Budgets.Earliest), Expected: expected, Never: never || r.Budgets.Never}
}
