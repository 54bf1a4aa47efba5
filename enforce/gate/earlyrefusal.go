package gate

import (
	"context"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/gateway/queue"
)

// A request that may wait, but cannot be admitted before its deadline because of the requests ahead
// of it, is refused immediately. The wait queue predicts this from each request's cost (its needs)
// and from the available capacity that the request at the head of the queue reports (the supplies).

// settleTime is how long the request at the head of the queue waits before it trusts the remaining
// amounts of its key limits. Concurrent requests may have charged those keys provisionally, and
// refund them when another limit refuses.
const settleTime = 50 * time.Millisecond

func (c *call) needs() []queue.Need {
	if c.wait.limit == 0 {
		return nil
	}
	return c.bill.AppendNeeds(c.keyHold.AppendNeeds(nil))
}

// addSupplies adds the available capacity of the request's limits to found, after a retry was
// refused again.
func (c *call) addSupplies(ctx context.Context, g *Gate, found *queue.AttemptResult, waited time.Duration) {
	if c.wait.limit == 0 {
		return
	}
	if waited < settleTime && !c.keyHold.Empty() {
		found.RetryAfter = min(found.RetryAfter, settleTime-waited)
		return
	}
	found.Supplies = c.keyHold.AppendSupplies(ctx, nil)
	if !g.deps.Room.Cold() { // on a node that has just started, the first share may come with a full bucket
		found.Supplies = g.biller.AppendSupplies(found.Supplies, &c.bill)
	}
}

// refuseFor refuses a request because of the limit named in short. It skips the usual final
// attempt, which could take capacity from the requests ahead in the queue. It returns false if that
// limit does not apply to the request.
func (c *call) refuseFor(g *Gate, short queue.Shortfall) bool {
	c.setMayWait(false)
	c.budgetWaitsLonger = false
	if c.keyRefused = c.keyHold.RefuseFor(short); !c.keyRefused {
		if !g.biller.RefuseFor(&c.bill, short) {
			return false
		}
		c.keyHold.Close() // the key limits' results date from before the wait
		c.keyHold = nil
	}
	c.verdict = http.StatusTooManyRequests
	return true
}
