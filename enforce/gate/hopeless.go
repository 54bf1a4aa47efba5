package gate

import (
	"context"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/gateway/queue"
)

// A request with Wait that cannot be admitted in time, given those ahead of it, is refused at once. The
// queue works that out from the needs of each request and the supplies that the first one reports.

// settleTime is how long the first request waits before it trusts the remainders of its keys. Requests that
// arrived with it may have paid those, and give that back when another limit refuses them.
const settleTime = 50 * time.Millisecond

func (c *call) needs() []queue.Need {
	if c.wait.limit == 0 {
		return nil
	}
	return c.bill.AppendNeeds(c.keyHold.AppendNeeds(nil))
}

// addSupplies completes the look of a request that was refused again.
func (c *call) addSupplies(ctx context.Context, g *Gate, found *queue.Look, waited time.Duration) {
	if c.wait.limit == 0 {
		return
	}
	if waited < settleTime && !c.keyHold.Empty() {
		found.Rest = min(found.Rest, settleTime-waited)
		return
	}
	found.Supplies = c.keyHold.AppendSupplies(ctx, nil)
	if !g.deps.Room.Cold() { // the first share may come with a full bucket
		found.Supplies = g.biller.AppendSupplies(found.Supplies, &c.bill)
	}
}

// refuseFor refuses a request without a last try, which could take what is due to those ahead of it. It
// reports false if the request does not pay that limit.
func (c *call) refuseFor(g *Gate, short queue.Shortfall) bool {
	c.setMayWait(false)
	c.budgetWaitsLonger = false
	if c.keyRefused = c.keyHold.RefuseFor(short); !c.keyRefused {
		if !g.biller.RefuseFor(&c.bill, short) {
			return false
		}
		c.keyHold.Close() // its verdicts are from before the wait
		c.keyHold = nil
	}
	c.verdict = http.StatusTooManyRequests
	return true
}
