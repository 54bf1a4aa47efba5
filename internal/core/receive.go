package core

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core/drift"
	"github.com/subak-io/subak/internal/core/local"
)

// Receive processes one packet from a peer; the next Turn acts on it. An unusable packet is counted
// and treated as lost, which is always safe.
func (c *Core) Receive(now int64, from string, packet []byte) {
	if row := c.receive(now, from, packet); row != nil {
		c.changes.NoteSent(now, row.Node)
	}
}

// receive is Receive for a packet of any age. It returns the packet's row, if it has one.
func (c *Core) receive(now int64, from string, packet []byte) (row *ledger.Row) {
	c.endExpiredIncarnation(now)
	m, ok := c.rows.Decode(now, from, packet)
	if !ok {
		return nil
	}
	switch m.Kind {
	case wire.KindRow, wire.KindDelta, wire.KindCopy:
		row = m.Row
		c.merge(now, row, packet)
	case wire.KindEpoch:
		if m.Epoch != nil {
			c.changes.Receive(now, m.Epoch)
			for _, held := range c.rows.TakeHeld(m.Epoch.ID) {
				c.receive(now, from, held)
			}
		}
	case wire.KindRowWanted:
		c.rows.ServeRow(now, from, m.Inc, m.Have)
	case wire.KindVectorWanted:
		c.rows.ServeVector(now, from, m.Digest)
	case wire.KindEpochWanted:
		c.rows.ServeEpoch(now, from, c.lineage.Epoch(m.ID))
	case wire.KindLineageWanted:
		c.rows.ServeEpoch(now, from, c.changes.ForJoiner())
	case wire.KindParcel:
		c.chunks.Receive(now, from, m.Parcel)
	case wire.KindVector, wire.KindUnknown:
	}
	return row
}

// ReceiveState processes the result of a peer's [Core.State].
func (c *Core) ReceiveState(now int64, from string, blob []byte) {
	for p, err := range wire.Packets(blob) {
		if err != nil {
			c.node.CountDrop("state-" + wire.ReasonOf(err).String())
			return
		}
		c.rows.HoldIfEarly(p)
		c.receive(now, from, p)
	}
}

// merge passes a peer's row to the ledger and, if the ledger accepts it, to each component that
// reads rows.
func (c *Core) merge(now int64, row *ledger.Row, packet []byte) {
	c.members.Observe(now, row)
	if c.members.Ignores(row) || c.quotas.shouldDelay(now, row, packet, c.shares.Set) {
		return
	}
	underWay := c.node.Ledger.Active() != c.node.Epoch.ID
	var borrowed allocator.Rate
	if underWay {
		borrowed = c.node.Ledger.HeldFrom(row.Node)
	}
	back := c.node.Ledger.NewLife(row)
	if back {
		c.disk.Probe(now)
	}
	if age := c.node.Ledger.Age(now, row.Node); age < 0 || age > c.node.Live.Nanoseconds() {
		back = true
	}
	before, wasDealing := c.node.Ledger.PeerRow(row.Node), c.node.Ledger.Dealing(row.Node)
	switch outcome := c.node.Ledger.Merge(now, row); outcome {
	case ledger.Applied:
		c.shares.Set.MarkRow(before, row)
		c.rows.Keep(now, row, packet)
		c.agreement.merge(now, row)
		c.accounts.merge(now, row)
		c.adapting.merge(now, row)
		c.clocks.observe(now, row)
		if underWay && c.node.Ledger.HeldFrom(row.Node) < borrowed {
			c.node.Urgent = true // the lender cannot acknowledge the epoch until it sees that the loan has shrunk
		}
		if underWay && c.node.Epoch.Auto && before != nil && before.Epoch != row.Epoch {
			c.node.Urgent = true // the peer discarded the rows that arrived before it had the epoch
		}
		if back {
			c.rows.NoteReturn(now, row.Node)
		}
		affectsLoans := wasDealing || c.node.Ledger.Dealing(row.Node)
		c.concerned = c.concerned || affectsLoans || back || c.node.Urgent
		if delta := c.rows.Unblocked(row); delta != nil {
			c.Receive(now, c.node.Dir.Name(row.Node), delta)
		}
	case ledger.Stale:
	case ledger.OwnNameHigher:
		c.overtaken(now)
	default:
		c.node.CountDrop(outcome.String())
	}
}

func (c *Core) overtaken(now int64) {
	if !c.Duplicate().Yielded {
		c.identity.Overtaken(now)
		c.shares.Installer.InstallAll(now) // this incarnation may not use its base any more
	}
}

// clockMonitor checks the peers' clocks for drift.
type clockMonitor struct {
	node  *local.Node
	drift *drift.Detector
}

// observe passes the timestamps in a peer's gossip row to the detector of clock drift.
func (c clockMonitor) observe(now int64, row *ledger.Row) {
	if sent, ok := c.node.Ledger.EchoOf(row); ok && c.drift.Observe(drift.Observation{
		Peer: int(row.Node), Inc: row.Inc, Clock: row.Clock, Sent: sent, Merged: now,
	}) {
		c.check(now)
	}
}

// check suspends loans with each peer whose clock drifts by more than rule "drift-margin" allows,
// until a minute after the last proof of drift. Such peers remain members.
func (c clockMonitor) check(now int64) {
	for _, m := range c.node.Epoch.Roster {
		bad := c.drift.Verdict(now, int(m.ID)) != drift.Within
		if m.ID != c.node.ID && bad != c.node.Ledger.Distrusted(m.ID) {
			c.node.Ledger.Distrust(m.ID, bad)
			c.node.Urgent = true
		}
	}
}
