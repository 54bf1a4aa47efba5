package gate

import (
	"context"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/queue"
)

// Early refusal: a queued request is refused immediately if the requests ahead of it will use up
// all the capacity that becomes available before its deadline. The wait queue predicts this from
// two inputs: each request's costs (queue.Need), and the available capacity that the request at the
// head of the queue reports (queue.Supply).

func (c *call) needs() []queue.Need {
	if c.wait.limit == 0 {
		return nil
	}
	return c.bill.AppendNeeds(c.keyCheck.AppendNeeds(nil))
}

// addSupplies stores in found how much capacity the request's limits have available, so that the
// wait queue can predict which requests cannot be admitted in time. Call it after a queued request
// was refused again.
func (c *call) addSupplies(ctx context.Context, g *Gate, found *queue.AttemptResult, waited time.Duration) {
	if c.wait.limit == 0 {
		return
	}
	if waited < keycheck.SettleTime && !c.keyCheck.Empty() {
		found.RetryAfter = min(found.RetryAfter, keycheck.SettleTime-waited)
		return
	}
	found.Supplies = c.keyCheck.AppendSupplies(ctx, nil)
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
	if c.keyRefused = c.keyCheck.RefuseFor(short); !c.keyRefused {
		if !g.biller.RefuseFor(&c.bill, short) {
			return false
		}
		c.keyCheck.Close() // discard the key limits' results, which are stale after the wait
		c.keyCheck = nil
	}
	c.verdict = http.StatusTooManyRequests
	return true
}
