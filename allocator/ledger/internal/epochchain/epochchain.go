// Package epochchain tracks a node's progress through the config epochs: which epoch it has
// adopted, whether it has acknowledged it, and when it may activate it.
//
// Activation needs the acknowledgement of every node in the wait set, which holds all nodes that
// may have a base in an epoch since the last activation. The package reads rows from package peers
// and does not deal with rates. activation.go has the conditions for activation, formerroster.go a
// rule for restarts during a membership change, steady.go the record of a change that stays pending,
// handover.go the epochs in which a handover is valid, and auto.go the cleanup for automatic membership.
// A Chain is not safe for concurrent use.
package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Chain is one node's position in the sequence of config epochs.
type Chain struct {
	cfg   model.Config
	peers *peers.Table

	cur       *model.Epoch
	position  int           // this node's roster position in cur, or -1
	active    model.EpochID // last activated epoch, zero if none
	strayed   bool          // see Strayed
	acked     bool
	adoptedAt int64
	ackFrom   int64     // no epoch is acknowledged before this time
	wait      model.Set // nodes that must acknowledge the current epoch before it is activated
	// replaceable is set while the current epoch changes the membership, and some member could
	// still replace it with an epoch that forcibly removes dead nodes.
	replaceable bool
	// otherRoster is set during a change if the active epoch was still replaceable when the change
	// began, or if this node has since adopted and replaced an epoch that adds members.
	otherRoster bool
	steady      *Steady       // see Steady
	seenActive  model.EpochID // see SeenActive
	departed    model.Set     // non-members that have sent no row for a long time
	scratch     []int
}

// Persisted is the state that a Chain keeps across a restart. ledger.Stored explains the fields.
type Persisted struct {
	Active               model.EpochID
	Strayed, Replaceable bool
	OtherRoster          bool
	Wait                 model.Set
	Steady               *Steady
}

// New returns a chain that must be given its first epoch by Adopt.
func New(cfg model.Config, t *peers.Table) *Chain { return &Chain{cfg: cfg, peers: t} }

// CatchUp must be called before config epoch e is adopted. It skips the wait for older epochs: the node
// that created e must have activated e's parent (rule "active-parent"). So if the currently adopted epoch
// is that parent or older, its wait set is cleared. With automatic membership, CatchUp may also mark the
// currently adopted epoch as active, and reports whether it did.
func (c *Chain) CatchUp(e *model.Epoch, proved bool) bool {
	if e.Parent.Less(c.cur.ID) {
		return false
	}
	clear(c.wait)
	if !c.cur.Auto || e.Parent != c.cur.ID || !c.acked || !proved {
		return false
	}
	c.active, c.strayed = c.cur.ID, c.position < 0
	return true
}

// Adopt makes e the current epoch.
func (c *Chain) Adopt(now int64, e *model.Epoch) {
	c.steady = c.SteadyAfter(e)
	if c.cur != nil && c.IsActive() {
		c.otherRoster = c.replaceable
	} else if c.cur != nil && slices.ContainsFunc(c.cur.Roster, c.cur.Joins) {
		c.otherRoster = true
	}
	c.cur = e
	c.position = e.Position(c.cfg.Self)
	c.acked = false
	c.adoptedAt = now
	c.strayed = c.strayed || e.Parent != c.active || c.position < 0
	c.replaceable = len(e.Removed) > 0 || slices.ContainsFunc(e.Roster, e.Joins)
	c.wait.Add(e.Roster...)
	c.wait.Add(e.ParentRoster...)
}

// Persisted returns the state to save. The caller must not modify its wait set.
func (c *Chain) Persisted() Persisted {
	return Persisted{c.active, c.strayed, c.replaceable, c.otherRoster, c.wait, c.steady}
}

// Resume restores the state that the previous incarnation persisted.
func (c *Chain) Resume(m Persisted) {
	c.active = m.Active
	c.strayed = m.Strayed
	c.replaceable = m.Replaceable
	c.wait = m.Wait
	c.steady = m.Steady
	c.otherRoster = m.OtherRoster
}

// StartWithoutState begins an incarnation that keeps the adopted epoch but has no record of an
// active one.
func (c *Chain) StartWithoutState(now int64) {
	c.active = model.EpochID{}
	c.strayed = true
	c.acked = false
	c.adoptedAt = now
	c.steady = nil
}

// Epoch returns the adopted epoch.
func (c *Chain) Epoch() *model.Epoch { return c.cur }

// AdoptedAt returns when this incarnation adopted the current epoch.
func (c *Chain) AdoptedAt() int64 { return c.adoptedAt }

// Position returns this node's position in the adopted epoch's roster, or -1.
func (c *Chain) Position() int { return c.position }

// Active returns the last epoch that this node activated, zero if none.
func (c *Chain) Active() model.EpochID { return c.active }

// IsActive reports whether this node has activated the adopted epoch.
func (c *Chain) IsActive() bool { return c.active == c.cur.ID }

// Strayed reports whether this node may have missed a config epoch, and so must not declare other
// nodes dead (rule "force-by-member"). That is the case once it has adopted an epoch that is not a
// child of the active one, or that does not list this node.
func (c *Chain) Strayed() bool { return c.strayed }

// KnowsRoster reports whether an epoch below the adopted one could declare this node dead only by a
// count of the active epoch's members. It is for use during a change.
func (c *Chain) KnowsRoster() bool { return !c.strayed && !c.otherRoster }

// Acked reports whether this node has acknowledged the adopted epoch.
func (c *Chain) Acked() bool { return c.acked }

// AckDue reports whether this node has yet to acknowledge the adopted epoch, and DeferAck does not
// delay that.
func (c *Chain) AckDue(now int64) bool { return !c.acked && now >= c.ackFrom }

// DeferAck delays acknowledgements until the given time.
func (c *Chain) DeferAck(until int64) { c.ackFrom = max(c.ackFrom, until) }

// Acknowledge marks the adopted config epoch as acknowledged. This node thereby promises that it
// uses and lends no more capacity than that epoch gives it.
func (c *Chain) Acknowledge() { c.acked = true }

// Activate makes the adopted epoch the active one.
func (c *Chain) Activate() {
	c.active = c.cur.ID
	c.strayed = c.position < 0
	c.wait = slices.Clone(c.cur.Members)
	c.steady, c.otherRoster = nil, false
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
