package core

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Apply is [change.Tracker.Apply], followed by a row.
func (c *Core) Apply(now int64, wallMillis uint64, ch Change) (Plan, error) {
	c.endExpiredIncarnation(now)
	p, err := c.changes.Apply(now, ch)
	if ch.DryRun {
		return p, err
	}
	return p, c.announce(now, wallMillis, err)
}

// Promote is [change.Tracker.Promote], followed by a row.
func (c *Core) Promote(now int64, wallMillis uint64) (ledger.EpochID, error) {
	id, err := c.changes.Promote(now)
	return id, c.announce(now, wallMillis, err)
}

// Abandon is [change.Tracker.Abandon], followed by a row.
func (c *Core) Abandon(now int64, wallMillis uint64) (Plan, error) {
	p, err := c.changes.Abandon(now)
	return p, c.announce(now, wallMillis, err)
}

// announce runs a pass unless the change failed with err, which it returns.
func (c *Core) announce(now int64, wallMillis uint64, err error) error {
	if err == nil {
		c.wakeDue = c.pass(now, wallMillis, true)
	}
	return err
}

// Freeze sets the kill switch. While it is on, the node returns to its base, which
// needs no peer.
func (c *Core) Freeze(now int64, wallMillis uint64, on bool) {
	c.quotas.freeze(on)
	c.node.Urgent = true
	c.pass(now, wallMillis, true)
}

// Stow is [share.Set.Stow]. Call it when the doors are closed, and before Leave: a node without a
// rate keeps no tokens.
func (c *Core) Stow(now int64) Stowed { return c.shares.Stow(now) }

// Leave publishes zero demand from now on, which releases all borrowed capacity. With
// takeover it also begins the handover of the base.
func (c *Core) Leave(now int64, wallMillis uint64) {
	c.leaving = true
	c.node.Ledger.Leave()
	c.shares.MarkAll()
	c.timing.sample(now, true)
	c.node.Urgent = true
	c.pass(now, wallMillis, true)
}

// SetFile changes [Config].File. Affected limiters are replaced as in a change of epoch. An
// error changes nothing.
func (c *Core) SetFile(now int64, file epoch.File) error {
	before := c.node.File
	if c.node.File = file; !c.shares.Resized(c.changes.Document()) {
		return nil
	}
	install, err := c.prepare(now, c.changes.Record(c.node.Epoch.ID))
	if err != nil {
		c.node.File = before
		return err
	}
	install()
	return nil
}

// ReserveKnown is [quotaGuard.ReserveKnown]. Call it before the first Turn.
func (c *Core) ReserveKnown(now int64, former map[string]FormerQuotas, ttl time.Duration) map[string]allocator.Rate {
	return c.quotas.reserveKnown(now, former, ttl)
}

// Chunked returns what carries values of any size to peers. The next Turn sends them.
func (c *Core) Chunked() *chunked.Transport { return c.chunks }

// TryDisk saves the state now and reports whether that worked.
func (c *Core) TryDisk() bool { return c.disk.Save() }
