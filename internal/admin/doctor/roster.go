package doctor

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// checkRoster warns if the configured list of nodes is such that a single failure would leave
// capacity unusable, although the budgets enable takeover (the surviving nodes' use of a failed
// node's capacity).
func (x *examination) checkRoster() {
	nodes := x.cfg.Roster()
	var soft []config.Percent
	for i := range x.cfg.Budgets {
		soft = append(soft, x.cfg.Budgets[i].Takeover)
	}
	if len(nodes) < 2 || len(soft) == 0 {
		return
	}
	var weights int64
	for _, n := range nodes {
		weights += n.Weight
	}
	// The first node with the largest weight is also the tie-breaker in takeover votes.
	largest := slices.MaxFunc(nodes, func(a, b config.Node) int { return cmp.Compare(a.Weight, b.Weight) })
	maxTakeover := slices.Max(soft)
	minTakeover := slices.Min(soft)
	found := len(x.checks)
	switch {
	case maxTakeover == 0:
	case len(nodes) == 2:
		x.warn("takeover", "add a third node, even one without listeners, or remove takeover",
			"of two nodes only %s can take over: if it fails, the other gives up %v of its own base too", largest.Name, maxTakeover)
	case len(nodes)%2 == 0:
		x.warn("takeover", "use an odd number of nodes, and keep fewer than half of them in any one place",
			"%d nodes can split evenly: if the half with %s fails, the other half takes nothing over and gives up %v of its bases", len(nodes), largest.Name, maxTakeover)
	}
	if part := 100 * float64(largest.Weight) / float64(weights); part > 50 && maxTakeover > 0 {
		x.warn("takeover", "run several nodes in its place, or give it less weight and let it borrow",
			"%s has %.0f%% of the weight, but votes go by node: if it fails, %.0f%% of the limit stays idle; if it is cut off, it gives up %v of its base",
			largest.Name, part, part*float64(config.Whole-minTakeover)/float64(config.Whole), maxTakeover)
	}
	if len(x.checks) == found {
		x.ok("takeover", "a majority remains if up to %d of the %d nodes fail", (len(nodes)-1)/2, len(nodes))
	}
}

// checkMembership reports on the roster and the takeovers of a running node.
func (x *examination) checkMembership(s *api.Status) {
	for i := range s.Budgets {
		if b := &s.Budgets[i]; b.Takeover != nil {
			for _, words := range b.Takeover.Words {
				x.warn("takeover", "see subak members for the unreachable nodes", "%s (budget %s)", words, b.Name)
			}
		}
	}
	switch m := s.Membership; {
	case m == nil:
	case !m.Majority:
		x.fail("roster", "repair the network if they are running; subak status says what to do if they are gone", "half of the %d members or more are unreachable, so no node can join or leave", m.Nodes)
	case m.NeedForget != nil:
		x.fail("roster", "run the subak forget that subak status prints", "the members cannot remove a silent node, so no node can join or leave")
	case m.Nodes < 3:
		x.warn("roster", "run at least three nodes", "a roster of %d cannot remove a crashed node, and none could join after that", m.Nodes)
	case m.RemoveAfter == 0:
		x.warn("roster", "set membership.remove_after, or be ready to run subak forget", "a crashed node is never removed, and blocks all joins and leaves")
	case m.Nodes >= m.MaxNodes:
		x.warn("roster", "raise membership.max_nodes", "the roster is full with %d nodes, so a new node cannot join before an old one stops", m.Nodes)
	default:
		x.ok("roster", "a majority remains if up to %d of the %d nodes crash at once", (m.Nodes-1)/2, m.Nodes)
	}
}
