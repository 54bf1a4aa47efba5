package core

import "github.com/subak-io/subak/allocator/ledger"

// Majority is [member.Manager.Majority].
func (c *Core) Majority(now int64) bool { return c.members.Majority(now) }

// Remembers is [member.Manager.Remembers].
func (c *Core) Remembers(id ledger.NodeID) bool { return c.members.Remembers(id) }

// EpochForJoiner is [change.Tracker.ForJoiner].
func (c *Core) EpochForJoiner() *ledger.Epoch { return c.changes.ForJoiner() }
