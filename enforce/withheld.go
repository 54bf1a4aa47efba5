package enforce

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// withheld holds the units per second that paused connections would request from one class: as new
// requests, and as early retries. A limiter shares it with its successors, because a pause subtracts
// at its end what it has added.
type withheld struct{ fresh, repeats atomic.Int64 }

// Withheld returns the sum to which a frontend adds the rate of requests like this refused one, while
// it does not read them. It returns nil if such requests are not demand of the class.
func (t *Ticket) Withheld() *atomic.Int64 {
	switch {
	case !t.why.Shortage() && t.why != cause.NoShare || !t.Limiter.Has(t.Request.Class):
		return nil
	case t.mark.Known(): // without the pause, this retry would have been early
		return &t.Limiter.withheld[t.Request.Class].repeats
	}
	return &t.Limiter.withheld[t.Request.Class].fresh
}

// FillTime returns the time in which an empty bucket fills.
func (l *Limiter) FillTime() time.Duration { return l.buckets.Burst() }
