package gate

import (
	"net/http"

	"github.com/subak-io/subak/internal/queue"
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
