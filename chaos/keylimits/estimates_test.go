package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// callAndSettle sends overlapping requests at their estimated cost, and then corrects the last one
// to its true cost.
func (c *client) callAndSettle(n *Node, requests int, cost int64) {
	before := c.passed
	for range requests {
		c.call(n)
	}
	c.w.Run(5 * time.Millisecond)
	if c.passed > before {
		n.Correct(replication.Request{ID: c.req.ID, Rule: c.req.Rule, Cost: cost - c.req.Cost}, c.last.Tag)
	}
	c.w.Run(5 * time.Millisecond)
}

func TestRuleNoSpareForDebts_CallsFarAboveTheirEstimatesStopAtTheLimit(t *testing.T) {
	t.Parallel()
	const calls = 5
	for _, rule := range []count.Rule{
		{Limit: 5_000_000, Period: month, Estimated: true},
		{Limit: 5_000_000_000_000, Period: month, Estimated: true},
		{Limit: 5_000_000_000, Period: time.Hour, Estimated: true},
		// This limit is so high that a node could borrow tokens only when it reports a cost
		// correction to the key's owner.
		{Limit: 5_000_000, Period: time.Minute},
	} {
		w := smallWorld(3)
		for _, c := range w.clients(16, rule) {
			c.req.Cost = 100
			for i := range 3 * calls {
				c.callAndSettle(w.Nodes[i%3], 1, rule.Limit/calls)
			}
			c.want(t, calls, 2*calls)
		}
	}
}

func TestRuleNoSpareForDebts_NoNodeAdmitsAnEstimateOnceAnotherHasSpentTheMonth(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	c := w.clientOf(w.Nodes[0], count.Rule{Limit: 5_000_000, Period: month, Estimated: true})
	c.req.Cost = 100
	c.callAndSettle(w.Nodes[1], 8, c.req.Cost) // with fixed costs, this many concurrent requests would borrow tokens
	c.callAndSettle(w.Nodes[2], 1, c.req.Rule.Limit)
	c.expect(t, 5, 0, w.Nodes[1])
}
