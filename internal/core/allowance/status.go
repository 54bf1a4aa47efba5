package allowance

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/calendar"
)

// Status describes the current window of one allowance, as seen by this node.
type Status struct {
	Budget string
	Per    calendar.Period
	Ends   time.Time
	Amount int64
	// Used is the number of units that all nodes have spent. For a node that has not reported, all
	// the units that it has reserved count as spent.
	Used int64
	// Here is the number of units that this node can still spend without contacting its peers.
	Here int64

	Spent   bool // this node cannot get any more units
	Waiting bool // too few peers have confirmed this node's request for units
	Unsaved bool // this node cannot save its state
}

// Status lists the allowances.
func (b *Tracker) Status(now int64) (all []Status) {
	for _, t := range b.listed {
		s := Status{
			Budget: t.Budget, Per: t.Per, Ends: t.end(), Amount: cmp.Or(t.Amount, t.adoptedAmount), Here: max(t.Granted-t.spent(), 0),
			Waiting: t.unconfirmedSince != 0 && now-t.unconfirmedSince >= peerTimeout, Unsaved: b.disk != Working, Used: t.corrected(b.reported(t)),
		}
		s.Spent = t.final(now) || s.Used >= s.Amount
		all = append(all, s)
	}
	return all
}

// reported returns the cluster's spent units according to the members' reports. For a node without
// a report, all the units that it has reserved count as spent.
func (m *membership) reported(t *table) (sum int64) {
	for _, c := range t.Claims {
		if v, ok := t.votes[c.Node]; ok && m.peers.members[c.Node] {
			c.Units = v.spent
		}
		sum = min(sum+c.Units, unitsMax)
	}
	return sum
}

// updatePurseTotals stores in the purse (the local counter that requests spend from) how much of
// the allowance remains in the entire cluster, which responses to clients report. Once all nodes
// have reported the entire allowance as spent, the responses can say so without waiting for the
// timeout in [table.final].
func (b *Tracker) updatePurseTotals(t *table) {
	// Compute the cluster's unspent units, excluding those that this node's requests can already
	// spend (its purse).
	unspent := t.Amount - t.corrected(b.reported(t)-t.votes[b.self].spent+t.issued)
	t.purse.SetWhole(bucket.Whole{
		Per: string(t.Per), Amount: cmp.Or(t.Amount, t.adoptedAmount), Length: t.end().Sub(t.Start), Outside: max(unspent, 0),
		Sure: t.synced && t.Amount == t.adoptedAmount && b.settled() && b.allReported(t),
	})
}
