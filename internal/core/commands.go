package core

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Apply calls [change.Tracker.Apply] and publishes a gossip row if the change succeeds.
func (c *Core) Apply(now int64, wallMillis uint64, ch Change) (Plan, error) {
	c.endExpiredIncarnation(now)
	ch.At = time.UnixMilli(WallOrigin + int64(wallMillis))
	p, err := c.changes.Apply(now, ch)
	if ch.DryRun {
		return p, err
	}
	return p, c.announce(now, wallMillis, err)
}

// Promote calls [change.Tracker.Promote] and publishes a gossip row if it succeeds.
func (c *Core) Promote(now int64, wallMillis uint64) (ledger.EpochID, error) {
	id, err := c.changes.Promote(now)
	return id, c.announce(now, wallMillis, err)
}

// Abandon calls [change.Tracker.Abandon] and publishes a gossip row if it succeeds.
func (c *Core) Abandon(now int64, wallMillis uint64) (Plan, error) {
	p, err := c.changes.Abandon(now)
	return p, c.announce(now, wallMillis, err)
}

// announce runs one iteration of the control loop if err is nil, so that peers see the change
// promptly. It returns err.
func (c *Core) announce(now int64, wallMillis uint64, err error) error {
	if err == nil {
		c.wakeDue = c.pass(now, wallMillis, true)
	}
	return err
}

// Freeze sets the kill switch. While the switch is on, the node stops trading capacity and returns
// to its base share, which depends on no peer.
func (c *Core) Freeze(now int64, wallMillis uint64, on bool) {
	c.quotas.freeze(on)
	c.node.Urgent = true
	c.pass(now, wallMillis, true)
}

// Stow removes and returns the unspent tokens of shared buckets, for use after a restart (see
// [share.Exchange.Stow]). Call it after the frontends are closed, and before Leave, because a bucket
// whose rate falls to zero loses its tokens.
func (c *Core) Stow(now int64) Stowed { return c.shares.Exchange.Stow(now) }

// Leave makes the node publish zero demand, which releases all borrowed capacity. If takeover is
// configured, Leave also starts handing the node's base share over to its peers.
func (c *Core) Leave(now int64, wallMillis uint64) {
	c.leaving = true
	c.node.Ledger.Leave()
	c.shares.Set.MarkAll()
	c.timing.sample(now, true)
	c.node.Urgent = true
	c.pass(now, wallMillis, true)
}

// SetFile replaces [Config].File. The affected limiters are replaced in the same way as for a new
// config epoch. If SetFile returns an error, nothing has changed.
func (c *Core) SetFile(now int64, file epoch.File) error {
	before := c.node.File
	c.changes.FileChanged()
	c.node.File = file
	if !c.shares.Builder.Resized(c.changes.Document()) {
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

// ReserveKnown takes the quotas that a restarted node is known to have delegated to proxies before
// the restart. The node then withholds only those quotas from its own requests for ttl, instead of
// its entire base share. ReserveKnown returns the rate of each budget that the proxies may keep
// using. Call it before the first Turn.
func (c *Core) ReserveKnown(now int64, former map[string]FormerQuotas, ttl time.Duration) map[string]allocator.Rate {
	return c.quotas.reserveKnown(now, former, ttl)
}

// Chunked returns the transport for messages that are too large for a gossip row. The next call of
// Turn sends the queued messages.
func (c *Core) Chunked() *chunked.Transport { return c.chunks }

// Attach adds an extension field to this node's gossip rows.
func (c *Core) Attach(tag ledger.Tag, write local.PartWriter) { c.node.Attach(tag, write) }

// TryDisk saves the state now and reports whether that worked.
func (c *Core) TryDisk() bool { return c.disk.Save() }
