package share

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
)

// takeover adjusts the allocator's input for nodes whose bases have been taken over by their peers.
type takeover struct {
	node     *local.Node
	ceilings []allocator.Rate // buffer for entitled
}

// entitled returns the capacity that the allocator guarantees to each node. That is the node's
// ceiling in the view, except under takeover. There, capacity that was taken over from absent nodes
// is first attributed to nodes that have demand but lack their own base. Otherwise a node that has
// just returned could not borrow its base back from busy peers.
func (t *takeover) entitled(b *Budget, view *ledger.View) []allocator.Rate {
	if b.Doc.TakeoverPPM == nil {
		return view.Ceilings
	}
	t.ceilings = append(t.ceilings[:0], view.Ceilings...)
	c := t.ceilings
	base := t.node.Epoch.Budgets[b.Index].Base
	from := 0
	if len(b.Returning) > 0 {
		advanceToReturning(c, base, b.Returning)
	}
	for to := range c {
		for c[to] < base[to] && from < len(c) && demands(view, to) {
			x := min(base[to]-c[to], c[from]-base[from])
			if x <= 0 {
				from++
				continue
			}
			c[from] -= x
			c[to] += x
		}
	}
	return c
}

// advanceToReturning shifts capacity in c from the nodes that have their full base shares to the
// nodes that are returning after a takeover, up to their bases. No node gives more than half of its
// capacity.
//
// Peers stop using a returning node's base a round trip and a tick before that node may use the
// base again. The shifted amounts stay constant during that gap, so the returning node's loans are
// not recalled.
func advanceToReturning(c, base []allocator.Rate, returning []int) {
	lenders, borrowers := make([]int64, len(c)), make([]int64, len(c))
	var lacking, given allocator.Rate
	for i := range c {
		if c[i] >= base[i] {
			lenders[i] = int64(base[i])
		} else if slices.Contains(returning, i) {
			borrowers[i] = int64(base[i] - c[i])
			lacking += base[i] - c[i]
		}
	}
	parts, _ := allocator.LargestRemainder(lacking, lenders) // empty if there is no lender
	for i, x := range parts {
		x = min(x, c[i]/2)
		c[i] -= x
		given += x
	}
	parts, _ = allocator.LargestRemainder(given, borrowers) // given is 0 without a borrower
	for i, x := range parts {
		c[i] += x
	}
}

// findReturning updates b.Returning from a fresh view.
func (t *takeover) findReturning(b *Budget) {
	if b.Doc.TakeoverPPM == nil {
		return
	}
	var found []int
	for i, base := range t.node.Epoch.Budgets[b.Index].Base {
		if b.View.Ceilings[i] < base && demands(&b.View, i) && t.awaitsVote(&b.View, i) {
			found = append(found, i)
		}
	}
	b.due = b.due || !slices.Equal(found, b.Returning)
	b.Returning = found
}

// awaitsVote reports whether some live node has not yet cast its takeover vote on the node at a
// roster position.
func (t *takeover) awaitsVote(view *ledger.View, position int) bool {
	roster := t.node.Epoch.Roster
	if t.node.Ledger.Distrusted(roster[position].ID) {
		return false // a node with a drifting clock gets neither votes nor loans
	}
	for i, voter := range roster {
		if i != position && view.Live[i] && t.node.Ledger.VoteOf(voter.ID, roster[position].ID) == ledger.NoVote {
			return true
		}
	}
	return false
}

func demands(view *ledger.View, position int) bool {
	for k := range view.K {
		if view.Demand[k*view.N+position] > 0 {
			return true
		}
	}
	return false
}
