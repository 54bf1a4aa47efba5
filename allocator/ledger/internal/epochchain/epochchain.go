// Package epochchain follows the epochs: which one this node has adopted, whether it has
// acknowledged it, whom that waits for, and when it may be activated. It reads the peers'
// rows and knows nothing of rates. A Chain has one owner.
package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Chain is where one node stands in the chain of epochs.
type Chain struct {
	cfg   model.Config
	peers *peers.Table

	cur       *model.Epoch
	position  int           // own roster position in cur, -1
	active    model.EpochID // last activated epoch, zero if none
	strayed   bool          // see Strayed
	acked     bool
	adoptedAt int64
	ackFrom   int64     // epochs are acknowledged from then on
	wait      model.Set // nodes whose acknowledgement cur needs
	// replaceable: cur changes the roster, and a forced removal may still take its place.
	replaceable bool
	seenActive  model.EpochID // see SeenActive
	departed    model.Set     // outsiders that have long been silent
	scratch     []int
}

// Persisted is what a Chain keeps over a restart. ledger.Stored explains the fields.
type Persisted struct {
	Active               model.EpochID
	Strayed, Replaceable bool
	Wait                 model.Set
}

// New returns a chain that must be given its first epoch by Adopt.
func New(cfg model.Config, t *peers.Table) *Chain { return &Chain{cfg: cfg, peers: t} }

// Adopt makes e the current epoch.
func (c *Chain) Adopt(now int64, e *model.Epoch) {
	c.cur, c.position, c.acked, c.adoptedAt = e, e.Position(c.cfg.Self), false, now
	c.strayed = c.strayed || e.Parent != c.active || c.position < 0
	c.replaceable = len(e.Removed) > 0 || slices.ContainsFunc(e.Roster, e.Joins)
	c.wait.Add(e.Roster...)
	c.wait.Add(e.ParentRoster...)
}

// Persisted returns what must be remembered. Its wait set must not be changed.
func (c *Chain) Persisted() Persisted { return Persisted{c.active, c.strayed, c.replaceable, c.wait} }

// Resume takes over the memory of the former life.
func (c *Chain) Resume(m Persisted) {
	c.active, c.strayed, c.replaceable, c.wait = m.Active, m.Strayed, m.Replaceable, m.Wait
}

// StartWithoutState begins a life that has the current epoch, but knows nothing of an active one.
func (c *Chain) StartWithoutState(now int64) {
	c.active, c.strayed, c.acked, c.adoptedAt = model.EpochID{}, true, false, now
}

// Epoch returns the adopted epoch.
func (c *Chain) Epoch() *model.Epoch { return c.cur }

// AdoptedAt returns when this life adopted it.
func (c *Chain) AdoptedAt() int64 { return c.adoptedAt }

// Position returns this node's position in its roster, or -1.
func (c *Chain) Position() int { return c.position }

// Active returns the last epoch that this node activated, zero if none.
func (c *Chain) Active() model.EpochID { return c.active }

// IsActive reports whether that is the adopted one.
func (c *Chain) IsActive() bool { return c.active == c.cur.ID }

// Strayed reports whether this node has adopted an epoch that is no child of the active one
// or does not list it (rule "force-by-member").
func (c *Chain) Strayed() bool { return c.strayed }

// Acked reports whether this node has acknowledged the adopted epoch.
func (c *Chain) Acked() bool { return c.acked }

// AckDue reports whether the acknowledgement is still to come, and is not deferred.
func (c *Chain) AckDue(now int64) bool { return !c.acked && now >= c.ackFrom }

// DeferAck delays acknowledgements until the given time.
func (c *Chain) DeferAck(until int64) { c.ackFrom = max(c.ackFrom, until) }

// Acknowledge says that this node keeps no more than its bases in the adopted epoch.
func (c *Chain) Acknowledge() { c.acked = true }

// Activate makes the adopted epoch the active one.
func (c *Chain) Activate() {
	c.active, c.strayed, c.wait = c.cur.ID, c.position < 0, slices.Clone(c.cur.Members)
}

// NextEvent returns when a deferred acknowledgement or a forced removal is due.
func (c *Chain) NextEvent(now int64) int64 {
	next := int64(model.Forever)
	if !c.acked {
		next = model.Ahead(now, c.ackFrom)
	}
	if len(c.cur.Forced) > 0 && !c.IsActive() {
		next = min(next, model.Ahead(now, c.ForceEnd()))
	}
	return next
}
