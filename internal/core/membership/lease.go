package membership

import (
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Each incarnation of a node holds a membership lease. The lease expires remove_after after the
// node sent the newest row that half of the roster, including the node itself, has received. Every
// majority of the other members shares a node with that half. The expiry is programmed into the
// limiters, so it takes effect even if the control loop stalls.
//
// During a configuration change, this applies to every roster that may be in force at some node. A
// member that declares the incarnation dead needs a majority in each of its own rosters. The two
// nodes have one roster in common: that of the newest epoch that either knows to be active, which
// both have acknowledged.

// roster holds the members of one epoch, and how long a member may be unreachable before it is
// removed (0: forever).
type roster struct {
	epoch       ledger.EpochID
	members     []ledger.NodeID
	removeAfter time.Duration
}

// renewals is how many times the limiters are given the renewed expiry of the membership lease
// during one lease duration (the setting remove_after).
const renewals = 10

// Adopted must be called when an epoch is adopted, before the limiters are updated.
func (m *Manager) Adopted(now int64) {
	e := m.node.Epoch
	if m.knows(e.ID) {
		return
	}
	r := roster{epoch: e.ID}
	parent := m.changes.Record(e.Parent)
	if m.turningOn = e.Auto && parent != nil && !parent.Epoch.Auto; m.turningOn {
		m.deferAck(now)
	} else if e.Auto {
		r.removeAfter = m.changes.Document().Auto.RemoveAfter
	}
	for _, x := range e.Roster {
		r.members = append(r.members, x.ID)
	}
	if len(e.Roster) > len(e.ParentRoster) {
		m.grownAt = now
	}
	if !m.knows(e.Parent) {
		m.rosters = append(m.rosters, roster{e.Parent, e.ParentRoster, r.removeAfter})
	}
	m.rosters = append(m.rosters, r)
	m.rebase(now, e.Parent) // rule "active-parent"
	m.node.Until = min(m.node.Until, m.leaseFrom(now))
	m.task = task{}
}

// turnOn starts the membership lease after a switch from a static node list to automatic
// membership. It waits until every member has adopted the new epoch, because a member that
// has not would not renew leases. While it waits, this node does not
// acknowledge the epoch, so no member can declare this node dead.
func (m *Manager) turnOn(now int64) bool {
	for _, x := range m.node.Epoch.Roster {
		if row := m.node.Ledger.PeerRow(x.ID); x.ID != m.node.ID && (row == nil || row.Epoch != m.node.Epoch.ID) {
			m.deferAck(now)
			return false
		}
	}
	m.turningOn, m.rosters[len(m.rosters)-1].removeAfter = false, m.changes.Document().Auto.RemoveAfter
	m.node.Until = min(m.node.Until, m.leaseFrom(now))
	return true
}

// deferAck delays the acknowledgement of the epoch until after the next tick.
func (m *Manager) deferAck(now int64) { m.node.Ledger.DeferAck(now + 2*int64(m.node.Tick)) }

func (m *Manager) knows(id ledger.EpochID) bool {
	return slices.ContainsFunc(m.rosters, func(r roster) bool { return r.epoch == id })
}

// noteActive discards the member lists of earlier config epochs once any node has activated the
// adopted epoch, because they can no longer be in force.
func (m *Manager) noteActive(now int64) {
	e := m.node.Epoch
	if m.node.Ledger.Active() == e.ID {
		m.rebase(now, e.ID)
	} else if e.Auto && m.activatedAnywhere(now) {
		m.node.Ledger.SeenActive()
		m.rebase(now, e.ID)
	}
}

func (m *Manager) activatedAnywhere(now int64) bool {
	for id := range ledger.NodeID(m.node.Dir.Len()) {
		if n, _ := m.stateOf(now, id); n.has(activated) {
			return true
		}
	}
	return false
}

func (m *Manager) rebase(now int64, active ledger.EpochID) {
	if m.base.Less(active) {
		m.base, m.baseAt = active, now
	}
	m.rosters = slices.DeleteFunc(m.rosters, func(r roster) bool { return r.epoch.Less(m.base) })
}

// Expired must be called when the ledger has started a new incarnation because the membership lease
// expired.
func (m *Manager) Expired(now int64) {
	if !m.fenced && m.node.Pos >= 0 {
		m.fenced = true
		m.expired++
	}
	m.beginIncarnation(now)
}

// beginIncarnation grants a new incarnation its first membership lease. No peer has to confirm that
// lease, because peers can declare an incarnation dead only once remove_after has passed since they
// first saw it.
func (m *Manager) beginIncarnation(now int64) {
	m.incarnation = m.node.Ledger.Incarnation()
	m.echoedAt = map[ledger.NodeID]int64{}
	m.silent = nil
	m.lapsedUnder = ledger.EpochID{}
	if m.node.Until <= now || m.leaseFrom(now) == math.MaxInt64 {
		m.node.Until = m.leaseFrom(now)
	}
}

// renew extends the membership lease from the peers' acknowledgements, and reports whether the
// expiry moved. Until peers have confirmed this node's start, the node's rosters may be outdated.
// During that time, renew accepts acknowledgements only from peers that are themselves confirmed
// and are under the same epoch.
func (m *Manager) renew(now int64) (moved bool) {
	led := m.node.Ledger
	proved := led.Standing().Proved
	for _, r := range m.rosters {
		for _, id := range r.members {
			n, _ := m.stateOf(now, id)
			if row := led.PeerRow(id); row != nil && (proved || n.has(usable)) {
				if sent, ok := led.EchoOf(row); ok {
					//mutant:membership-lease/arrival set $1
					m.echoedAt[id] = sent
				}
			}
		}
	}
	m.fenced = m.fenced && !proved
	end := m.leaseEnd(m.grantedBy)
	if m.outliving() || end <= m.node.Until || end-m.node.Until < (m.leaseFrom(now)-now)/renewals {
		return false
	}
	m.node.Until = end
	return true
}

// grantedBy returns when a member last renewed this node's membership lease: the send time of the
// newest row from this node that the member has acknowledged.
func (m *Manager) grantedBy(id ledger.NodeID) int64 {
	if sent, ok := m.echoedAt[id]; ok {
		return sent
	}
	return math.MinInt64
}

// Outlives reports whether the incarnation continues although its membership lease has expired,
// because the node is configured to keep its base share. The incarnation ends as soon as the node
// reaches enough members again, adopts another epoch, or receives one that it cannot save. That epoch
// may remove the node.
func (m *Manager) Outlives(now int64) bool {
	if !m.node.KeepsBase || m.node.Pos < 0 || !m.node.Ledger.Usable() {
		return false
	}
	end := m.leaseEnd(m.grantedBy)
	if !m.outliving() {
		if end > now { // the lease was renewed, but the extension was too small for renew to pass it to the limiters
			m.node.Until = end
			return true
		}
		m.lapsedUnder = m.node.Epoch.ID
	}
	//mutant:ignore-unsaved/keeps-base set false
	missesEpoch := m.cfg.SavesFail() && m.changes.Newest().ID != m.node.Epoch.ID
	return m.lapsedUnder == m.node.Epoch.ID && !missesEpoch && end <= now
}

func (m *Manager) outliving() bool { return m.lapsedUnder != ledger.EpochID{} }

// leaseFrom returns the expiry of a lease that all members granted at the time at.
func (m *Manager) leaseFrom(at int64) int64 {
	return m.leaseEnd(func(ledger.NodeID) int64 { return at })
}

// leaseEnd computes the expiry of the membership lease from the time at which each member last
// granted it (rule "membership-lease").
func (m *Manager) leaseEnd(granted func(ledger.NodeID) int64) int64 {
	end := int64(math.MaxInt64)
	//mutant:every-roster/lease tail
	for _, r := range m.rosters {
		//mutant:membership-lease add -1
		//mutant:membership-lease/alone set 1
		needed := (len(r.members) + 1) / 2
		times := make([]int64, 0, len(r.members))
		for _, id := range r.members {
			if id == m.node.ID {
				needed--
			} else {
				times = append(times, granted(id))
			}
		}
		if r.removeAfter > 0 && needed > 0 {
			slices.Sort(times)
			end = min(end, times[len(times)-needed]+int64(max(r.removeAfter-m.cfg.Guard, 0)))
		}
	}
	return end
}
