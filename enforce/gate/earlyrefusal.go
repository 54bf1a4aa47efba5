package gate

import (
	"context"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/gateway/queue"
)

// Early refusal: a queued request is refused immediately if the requests ahead of it will use up
// all the capacity that becomes available before its deadline. The wait queue predicts this from
// two inputs: each request's costs (queue.Need), and the available capacity that the request at the
// head of the queue reports (queue.Supply).

// settleTime is how long the request at the head of the queue waits before it reports the remaining
// quota of its key limits to the queue. An earlier reading may be too low: concurrent requests
// charge those keys provisionally, and refund the charge if another limit refuses them.
const settleTime = 50 * time.Millisecond

func (c *call) needs() []queue.Need {
	if c.wait.limit == 0 {
		return nil
	}
	return c.bill.AppendNeeds(c.keyHold.AppendNeeds(nil))
}

// addSupplies stores in found how much capacity the request's limits have available, so that the
// wait queue can predict which requests cannot be admitted in time. Call it after a queued request
// was refused again.
func (c *call) addSupplies(ctx context.Context, g *Gate, found *queue.AttemptResult, waited time.Duration) {
	if c.wait.limit == 0 {
		return
	}
	if waited < settleTime && !c.keyHold.Empty() {
		found.RetryAfter = min(found.RetryAfter, settleTime-waited)
		return
	}
	found.Supplies = c.keyHold.AppendSupplies(ctx, nil)
	// Skip the budgets just after start-up, when the node may still receive a full bucket with its
	// first share.
	if !g.deps.Room.Cold() {
		found.Supplies = g.biller.AppendSupplies(found.Supplies, &c.bill)
	}
}

// refuseFor refuses a queued request early, because the wait queue predicts that the limit in short
// cannot admit it in time. Unlike a request that times out, this request gets no final admission
// attempt, which could take capacity from the requests ahead of it. refuseFor returns false if the
// limit does not apply to the request.
func (c *call) refuseFor(g *Gate, short queue.Shortfall) bool {
	c.setMayWait(false)
	c.budgetWaitsLonger = false
	if c.keyRefused = c.keyHold.RefuseFor(short); !c.keyRefused {
		if !g.biller.RefuseFor(&c.bill, short) {
			return false
		}
		c.keyHold.Close() // discard the key limits' results, which are stale after the wait
		c.keyHold = nil
	}
	c.verdict = http.StatusTooManyRequests
	return true
}
