package allowance

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/calendar"
)

// Status is the present window of one allowance, as this node sees it.
type Status struct {
	Budget string
	Per    calendar.Period
	Ends   time.Time
	Amount int64
	// Used is what all nodes have spent. The whole claim counts for a node that has not
	// reported.
	Used int64
	// Here is what this node can still spend without its peers.
	Here int64

	Spent   bool // this node can get nothing more
	Waiting bool // too few peers confirm its claim
	Unsaved bool // it cannot save
}

// Status lists the allowances.
func (b *Tracker) Status(now int64) (all []Status) {
	for i := 0; i < len(b.open); i += 2 {
		t := b.open[i]
		s := Status{
			Budget: t.Budget, Per: t.Per, Ends: t.end(), Amount: cmp.Or(t.Amount, t.adoptedAmount), Here: max(t.Granted-t.spent(), 0),
			Waiting: t.unconfirmedSince != 0 && now-t.unconfirmedSince >= peerTimeout, Unsaved: b.disk != Working, Used: t.corrected(b.reported(t)),
		}
		s.Spent = t.final(now) || s.Used >= s.Amount
		all = append(all, s)
	}
	return all
}

// reported returns the sum of what nodes say they have spent, and of the other claims.
func (m *membership) reported(t *table) (sum int64) {
	for _, c := range t.Claims {
		if v, ok := t.votes[c.Node]; ok && m.peers.members[c.Node] {
			c.Units = v.spent
		}
		sum = min(sum+c.Units, unitsMax)
	}
	return sum
}

// updatePurseTotals tells a purse what is left of its allowance at all nodes, so that clients can be told
// that. Once every node has reported it all as spent, they need not wait for [table.final].
func (b *Tracker) updatePurseTotals(t *table) {
	unspent := t.Amount - t.corrected(b.reported(t)-t.votes[b.self].spent+t.issued) // the purse counts as spent here
	t.purse.SetWhole(enforce.Whole{
		Per: string(t.Per), Amount: cmp.Or(t.Amount, t.adoptedAmount), Length: t.end().Sub(t.Start), Outside: max(unspent, 0),
		Sure: t.synced && t.Amount == t.adoptedAmount && b.settled() && b.allReported(t),
	})
}
