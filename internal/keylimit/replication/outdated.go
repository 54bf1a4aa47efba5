package replication

import (
	"math"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file tells whether other nodes may have changed counts without this node, because its process was
// paused or it could not reach a majority.

// justResumed reports whether the copies that this process has missed in a pause may still be in flight.
func (cm *commander) justResumed() bool {
	return (cm.now-cm.tickedAt > stall || cm.now < cm.copiesDue) && cm.present > 1
}

// cutOffWithin reports whether this node has been without a majority less than the given time ago.
func (cm *commander) cutOffWithin(d int64) bool {
	return !cm.reachesMajority() || cm.now-cm.cutOffAt < d
}

// justCutOff reports whether this node has no majority, or may not have that majority's copies yet.
func (cm *commander) justCutOff() bool { return cm.cutOffWithin(cm.copyDelay(math.MaxInt64)) }

// outdated reports whether another node may have served this node's keys, and its copies may be missing.
func (cm *commander) outdated() bool {
	//mutant:refund-after-copies/partition set false at 2
	return cm.justResumed() || cm.justCutOff()
}

// missedWithin reports whether this node has returned from a pause or a partition less than the given time
// ago. During a partition it is false, since no other node could supply what this one has missed.
func (cm *commander) missedWithin(d int64) bool {
	return cm.resumedWithin(d) || cm.reachesMajority() && cm.cutOffWithin(d)
}

// mayLackCounts reports whether the nodes that respond may have no copy of some counts: both nodes that
// store them may be absent, or they may be on their way to a new owner.
func (cm *commander) mayLackCounts() bool {
	return cm.absent() >= 2 || cm.outdated() || cm.viewChangedRecently()
}

// wouldLoseRefund reports whether a part of a command lowers the estimate of a job, and must wait for
// copies. Its receipt would keep every repetition from making up for a refund that had no effect.
func (cm *commander) wouldLoseRefund(m *wire.Command, p *wire.Part) bool {
	ofJob := m.Op == wire.Settle && m.Span > 0 && p.Ticket == (count.Ticket{})
	if !ofJob || p.Actual >= p.Cost || !cm.mayLackCounts() || cm.owner.counts.HasReceipt(cm.now, p.ID, m.Receipt) {
		return false
	}
	// The majority may raise the same refund shard, unless the rule is monthly. Half of the members do not
	// wait, since the other half may be down.
	if !p.Rule.Monthly() && cm.justCutOff() && 2*cm.absent() != len(cm.members) {
		return true
	}
	var k count.Key
	k.Open(cm.owner.counts, cm.now, p.ID, &p.Rule)
	_, hasShard := k.Copy(p.Tag)
	return p.Rule.Capacity()-k.Remaining < p.Cost-p.Actual || p.Tag != count.AnyShard && !hasShard
}

// MayLackCounts reports whether a count that reads as 0 may exist at nodes that do not respond, or may
// not have reached its new owner yet.
func (c *Core) MayLackCounts(now int64) bool {
	c.cluster.now = now
	return c.commander.mayLackCounts()
}

// Steady reports whether this node reaches a majority, and no node has failed or returned so recently
// that a key may have two owners.
func (c *Core) Steady(now int64) bool {
	c.cluster.now = now
	failing := slices.ContainsFunc(c.cluster.peers, func(p *peer) bool { return p.live && p.silent })
	return !failing && !c.commander.outdated() && !c.cluster.viewChangedRecently()
}
