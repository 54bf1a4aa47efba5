package change

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The node that creates an epoch sends it to every live peer. Each node that adopts the epoch
// forwards it to a few neighbours, so a lost packet costs a hop instead of a timeout. A node that
// receives a row under an unknown epoch requests that epoch. The epoch is resent, with exponential
// backoff, to a neighbour that stays behind.

const (
	// lagTicks is for how many ticks a peer may publish under an older epoch
	// before it is sent the newest again.
	lagTicks = 3
	// lagMax is the maximum interval between two resends to one peer, and maxResends is the maximum
	// number of resends per tick.
	lagMax     = 30 * time.Second
	maxResends = 8
)

// backoff is the resend schedule for one peer.
type backoff struct{ due, gap int64 }

// forward sends a newly adopted config epoch to the few peers that neighbours selects.
func (c *Tracker) forward(now int64, r *epoch.Record) {
	for _, id := range c.neighbours(r) {
		c.lag[id] = backoff{now + lagTicks*c.node.Tick.Nanoseconds(), c.node.Tick.Nanoseconds()}
		if row := c.node.Ledger.PeerRow(id); row == nil || row.Epoch.Less(r.Epoch.ID) {
			c.peers.SendEpoch(id, r.Epoch)
		}
	}
}

// neighbours returns the nodes 1, 2, 4, 8 ... positions after this node among all nodes affected by
// r, so that each node is reached in a few hops and on several paths. On the node that created r,
// it returns all affected nodes.
func (c *Tracker) neighbours(r *epoch.Record) []ledger.NodeID {
	all := make([]ledger.NodeID, 0, len(r.Epoch.Roster)+1)
	for _, m := range r.Epoch.Roster {
		all = append(all, m.ID)
	}
	all = append(append(all, r.Epoch.ParentRoster...), c.node.ID)
	slices.Sort(all)
	all = slices.Compact(all)
	at, _ := slices.BinarySearch(all, c.node.ID)
	var some []ledger.NodeID
	for step := 1; step < len(all); {
		some = append(some, all[(at+step)%len(all)])
		if c.edited == r.Epoch.ID {
			step++
		} else {
			step *= 2
		}
	}
	return some
}

// resend sends the newest epoch again to neighbours that still publish under an older one. An epoch
// on trial is resent only to its canary.
func (c *Tracker) resend(now int64) {
	sent := 0
	for _, id := range c.neighbours(c.lineage.top) {
		r := c.lineage.top
		if r.Canary != "" && c.node.Dir.Name(id) != r.Canary {
			r = c.lineage.cur
		}
		row, age := c.node.Ledger.PeerRow(id), c.node.Ledger.Age(now, id)
		if row == nil || age > c.node.Live.Nanoseconds() || !row.Epoch.Less(r.Epoch.ID) {
			delete(c.lag, id)
			continue
		}
		l, behind := c.lag[id]
		switch {
		case !behind:
			c.lag[id] = backoff{now + lagTicks*c.node.Tick.Nanoseconds(), c.node.Tick.Nanoseconds()}
		case now >= l.due && sent < maxResends:
			sent++
			gap := min(2*l.gap, lagMax.Nanoseconds())
			c.lag[id] = backoff{now + gap, gap}
			c.peers.SendEpoch(id, r.Epoch)
		}
	}
}
