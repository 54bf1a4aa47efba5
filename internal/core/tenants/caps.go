package tenants

import (
	"math"

	"github.com/subak-io/subak/allocator/ledger"
)

// A node's cap may be too low for the parts of its tenants. Those that also call other nodes
// can be served there, so their weight shifts away until the rest fits.

// crowding is by how much demand at a node counts less in the split of a weight, as a natural
// logarithm. Only nodes at their cap have an entry.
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
