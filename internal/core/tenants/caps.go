package tenants

import (
	"math"

	"github.com/subak-io/subak/allocator/ledger"
)

// A node's cap may be too low for the fair shares of its tenants. Tenants that also use other nodes
// can be served there, so their weight is shifted away from the capped node until the remaining
// tenants fit.

// crowding shifts tenants' weights away from nodes that are at their configured cap. When a
// tenant's weight is split over its nodes, its demand at such a node is divided by exp of the
// node's entry. Other nodes have no entry.
type crowding map[ledger.NodeID]float64

func (c crowding) discount(node ledger.NodeID) float64 {
	if len(c) == 0 {
		return 1
	}
	return math.Exp(-c[node])
}

func (c *class) updateCrowding(roster []ledger.Member) {
	var next crowding
	for i, m := range roster {
		over, was := c.budget.Divisions[c.index].OverCap(i), c.crowding[m.ID]
		if is := was + crowdingGain*(min(over, overCapMax)-1-was/crowdingFade); is > 0 {
			if next == nil {
				next = crowding{}
			}
			next[m.ID] = min(is, crowdingMax)
		}
	}
	c.crowding = next
}
