package core

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/membership"
)

// endExpiredIncarnation begins a new life if this one's lease has run out. It comes before anything
// else that the core does, because the peers may have declared the old life dead
// (rule "lease-is-final").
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
	c.shares.InstallAll(now)
	c.node.Urgent = true
}

// Withdraw is [membership.Manager.Withdraw] and returns [membership.Manager.Departure]. Call it
// until the node may stop.
func (c *Core) Withdraw(now int64) membership.Departure {
	c.members.Withdraw(now)
	c.accounts.allowances.Withdraw()
	stage := c.members.Departure(now)
	if stage == membership.Last && c.disk.Behind() {
		c.disk.Save() // or its next life would wait for the members that it has seen leave
	}
	return stage
}

// StandAside says whether the node admits nothing for now. It goes on with the protocol, so that
// its lineage can regain a majority.
func (c *Core) StandAside(now int64, aside bool) {
	if c.node.Aside != aside {
		c.node.Aside = aside
		c.shares.InstallAll(now)
	}
}

// Membership is [membership.Manager.Status].
func (c *Core) Membership(now int64) membership.Status { return c.members.Status(now) }

// LeaseEnd returns when this life ends unless its peers hear it; math.MaxInt64 for never.
func (c *Core) LeaseEnd() int64 { return c.node.Until }

// Names returns how many names of nodes this core has met. It keeps memory for each.
func (c *Core) Names() int { return c.node.Dir.Len() }

// Retire stops the limiters and closes the allowances of a core that another one replaces.
// It saves the allowances, so call it before the other one is made.
func (c *Core) Retire(now int64) {
	c.shares.Retire(now)
	c.accounts.allowances.Retire()
}

// Majority is [membership.Manager.Majority].
func (c *Core) Majority(now int64) bool { return c.members.Majority(now) }

// HasState is [membership.Manager.HasState].
func (c *Core) HasState(id ledger.NodeID) bool { return c.members.HasState(id) }

// EpochForJoiner is [change.Tracker.ForJoiner].
func (c *Core) EpochForJoiner() *ledger.Epoch { return c.changes.ForJoiner() }
