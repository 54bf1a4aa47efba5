package core

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/drift"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Budgets returns the budgets in the epoch's order.
func (c *Core) Budgets() []*Budget { return c.shares.Set.Budgets() }

// Epoch returns the config epoch that the core works under.
func (c *Core) Epoch() *ledger.Epoch { return c.node.Epoch }

// Document returns the configuration of the adopted epoch. The caller must not modify it.
func (c *Core) Document() *epoch.Document { return c.changes.Document() }

// Wanted calls [change.Tracker.Wanted].
func (c *Core) Wanted() *epoch.Document { return c.changes.Wanted() }

// Unpinned calls [change.Tracker.Unpinned].
func (c *Core) Unpinned() *epoch.Document { return c.changes.Unpinned() }

// Merged calls [change.Tracker.Merged].
func (c *Core) Merged() *epoch.Document { return c.changes.Merged() }

// Active returns the newest config epoch that is in force at this node.
func (c *Core) Active() ledger.EpochID { return c.node.Ledger.Active() }

// Position returns the node's position in the membership roster, or -1 if the node is not a member.
func (c *Core) Position() int { return c.node.Pos }

// NodeName returns the name of a roster member.
func (c *Core) NodeName(id ledger.NodeID) string { return c.node.Dir.Name(id) }

// NodeID is the inverse of NodeName.
func (c *Core) NodeID(name string) (id ledger.NodeID, known bool) { return c.node.Dir.Lookup(name) }

// Ledger returns the core's ledger, which is never replaced. Callers must only read it.
func (c *Core) Ledger() *ledger.Ledger { return c.node.Ledger }

// PeerTraffic calls [share.Traffic.OfPeer].
func (c *Core) PeerTraffic(id ledger.NodeID, b *Budget, class int) (demand.Traffic, bool) {
	return c.shares.Traffic.OfPeer(id, b, class)
}

// Accounts returns the node's accounting of tenants, credits and allowances.
func (c *Core) Accounts() *Accounts { return c.accounts }

// Steering returns the state of the listeners that choose among several backends.
func (c *Core) Steering() *steering.Set { return c.steering }

// Adapting returns the component that lowers each budget's limit to the rate that its origin server
// can serve.
func (c *Core) Adapting() *AdaptiveBudgets { return c.adapting }

// Frozen reports whether the kill switch is on.
func (c *Core) Frozen() bool { return c.quotas.isFrozen() }

// Clock returns the proven bounds on the rate of a peer's lease clock.
func (c *Core) Clock(now int64, id ledger.NodeID) drift.Bounds {
	return c.clocks.drift.Bounds(now, int(id))
}

// Duplicate returns how often and when another process with this node's name was detected.
func (c *Core) Duplicate() local.Duplicate { return c.identity.Duplicate() }

// Record returns the epoch with the given id if it is cached here, whether or not it is in force.
// Otherwise it returns nil.
func (c *Core) Record(id ledger.EpochID) *epoch.Record { return c.changes.Record(id) }

// StateOutdated calls [local.Identity.StateOutdated].
func (c *Core) StateOutdated(now int64) bool { return c.identity.StateOutdated(now) }

// Unsaved reports whether saving the state fails, and whether that failure prevents the node from
// sending rows.
func (c *Core) Unsaved() (failing, silent bool) {
	return c.disk.Failing(), c.disk.Failing() && c.disk.Behind()
}

// State calls [rows.Exchange.State].
func (c *Core) State() []byte { return c.rows.State() }

// Agrees reports whether a peer was seen to allocate from the same inputs as this node within the
// last loan term.
func (c *Core) Agrees(now int64, id ledger.NodeID) bool { return c.agreement.agrees(now, id) }

// Progress calls [change.Tracker.Progress].
func (c *Core) Progress(now int64) change.Progress { return c.changes.Progress(now) }

// Dropped calls [change.Tracker.Dropped].
func (c *Core) Dropped() []string { return c.changes.Dropped() }

// SupersededBy calls [change.Tracker.SupersededBy].
func (c *Core) SupersededBy(id ledger.EpochID) (change.Superseded, bool) {
	return c.changes.SupersededBy(id)
}

// Explain calls [share.Planner.Explain].
func (c *Core) Explain(now int64, b *Budget, class, position int) (share.Explanation, error) {
	return c.shares.Planner.Explain(now, b, class, position, c.Frozen())
}
