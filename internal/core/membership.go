package core

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/membership"
)

// endExpiredIncarnation starts a new incarnation if the membership lease of the current one has
// expired. It must run before any other work of the core, because peers may have declared the old
// incarnation dead (rule "lease-is-final").
func (c *Core) endExpiredIncarnation(now int64) {
	led := c.node.Ledger
	if now < c.node.Until || led.Standing().Superseded || c.members.Outlives(now) {
		return
	}
	inc, err := c.cfg.NewIncarnation(led.HighestOwn())
	if err == nil {
		//mutant:lease-is-final drop
		err = led.Renew(now, inc)
	}
	if err != nil {
		c.node.CountDrop("no-new-life")
		return
	}
	c.members.Expired(now)
	c.shares.Installer.InstallAll(now)
	c.node.Urgent = true
}

// Withdraw calls [membership.Manager.Withdraw] and returns [membership.Manager.Departure]. Call it
// repeatedly until the result says that the node may stop.
func (c *Core) Withdraw(now int64) membership.Departure {
	c.members.Withdraw(now)
	c.accounts.allowances.Withdraw()
	stage := c.members.Departure(now)
	if stage == membership.Last && c.disk.Behind() {
		c.disk.Save() // save that this is the only member, or the next incarnation would wait for members that have left
	}
	return stage
}

// StandAside suspends or resumes admission. A node stands aside while its lineage (its side of a
// split cluster) has no majority and another lineage is serving. It keeps running the protocol
// meanwhile, so that its lineage can regain a majority.
func (c *Core) StandAside(now int64, aside bool) {
	if c.node.Aside != aside {
		c.node.Aside = aside
		c.shares.Installer.InstallAll(now)
	}
}

// Membership calls [membership.Manager.Status].
func (c *Core) Membership(now int64) membership.Status { return c.members.Status(now) }

// UnsavedPeers calls [membership.Manager.UnsavedPeers].
func (c *Core) UnsavedPeers(now int64) []string { return c.members.UnsavedPeers(now) }

// LeaseEnd returns when this incarnation's membership lease expires unless peers renew it;
// math.MaxInt64 for never.
func (c *Core) LeaseEnd() int64 { return c.node.Until }

// Names returns the number of distinct node names that this core has seen. Each name uses memory
// for the lifetime of the core.
func (c *Core) Names() int { return c.node.Dir.Len() }

// Retire stops the limiters and closes the allowances of a core that is being replaced. It saves
// the allowances, so call it before creating the new core.
func (c *Core) Retire(now int64) {
	c.shares.Builder.Retire(now)
	c.accounts.allowances.Retire()
}

// Majority calls [membership.Manager.Majority].
func (c *Core) Majority(now int64) bool { return c.members.Majority(now) }

// HasState calls [membership.Manager.HasState].
func (c *Core) HasState(id ledger.NodeID) bool { return c.members.HasState(id) }

// EpochForJoiner calls [change.Tracker.ForJoiner].
func (c *Core) EpochForJoiner() *ledger.Epoch { return c.changes.ForJoiner() }
