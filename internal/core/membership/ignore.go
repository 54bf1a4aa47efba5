package membership

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// The members remove only a node that is silent. They make an impaired member silent by ignoring its rows: one that
// cannot save (unsaved.go), keeps losing its peers (lapses.go), or keeps restarting (restarts.go).
//
// Ignoring a member loses its base unless the removal finishes, so only members that will see the removal through count
// towards the majority.

// impairment is why a running node cannot take part in a change.
type impairment uint8

const (
	unimpaired impairment = iota
	cannotSave
	restarting
	losesPeers
	// unreachable may turn out to be a repeated lapse. Merging the row that says so would renew the member's lease.
	unreachable
)

// impairedPeer is a member that is impaired, according to its newest merged row and its restarts.
type impairedPeer struct {
	kind    impairment
	since   int64 // when this node first saw that kind
	ignored bool
	// ignoredSince is the last tick at which the member's rows were still merged.
	ignoredSince int64
}

func (m *Manager) impairmentOf(now int64, id ledger.NodeID) impairment {
	switch row := m.node.Ledger.PeerRow(id); {
	case id == m.node.ID:
	case announces(row, unsaved):
		return cannotSave
	case m.keepsRestarting(now, id):
		return restarting
	case announces(row, lapsing):
		return losesPeers
	case !m.node.Ledger.Live(now, id):
		return unreachable
	}
	return unimpaired
}

// ignores reports whether the member is ignored, and its row does not say that it has recovered.
func (p impairedPeer) ignores(row *ledger.Row) bool {
	switch p.kind {
	case cannotSave:
		return p.ignored && announces(row, unsaved)
	case losesPeers:
		return p.ignored && announces(row, lapsing)
	case unreachable:
		return p.ignored && announces(row, relapsed)
	default:
		return p.ignored
	}
}

// isSteady reports whether a node with the given state neither lapses nor keeps restarting, and has not just been removed for that.
func (m *Manager) isSteady(now int64, id ledger.NodeID, n nodeState) bool {
	_, held := m.heldUntil[id]
	return !n.has(lapsing) && !m.keepsRestarting(now, id) && !held
}

// chooseIgnored decides which members' rows this node ignores until the next tick.
func (m *Manager) chooseIgnored(now int64) {
	if !m.changeWaits(now) {
		m.idleAt = now
	}
	next := map[ledger.NodeID]impairedPeer{}
	for _, id := range m.node.Ledger.Concerned() {
		kind := m.impairmentOf(now, id)
		if kind == unimpaired {
			continue
		}
		peer := m.impaired[id]
		if peer.kind != kind {
			peer.kind, peer.since = kind, now
		}
		if !peer.ignored {
			peer.ignoredSince = now
		}
		peer.ignored = m.removalDue(now, peer) && m.canRemove(now, peer)
		next[id] = peer
	}
	m.impaired = next
	m.holdBackRemoved(now)
}

// removalDue reports whether an impaired member should be removed.
func (m *Manager) removalDue(now int64, peer impairedPeer) bool {
	if m.longestRemoveAfter() == 0 {
		return false
	}
	if peer.kind == cannotSave {
		//mutant:ignore-unsaved set false
		return m.hasJoiners(now, 0) || m.someMember(now, leaving) || m.unsavedTooLong(now, peer.since)
	}
	// An unsteady member may have recovered, and then delays nothing. A removal takes a whole lease, so it is
	// worth beginning only after a considerable part of that.
	//mutant:ignore-lapsing set false
	return now-max(m.idleAt, m.baseAt) >= int64(m.longestRemoveAfter())/3
}

// changeWaits reports whether a node could join or leave, or no node has activated the adopted epoch.
func (m *Manager) changeWaits(now int64) bool {
	if m.changes.OnTrial() { // no node joins meanwhile, and the canary's epoch does not wait to be activated
		return m.someMember(now, leaving)
	}
	mayGrow := len(m.node.Epoch.Roster) < m.changes.Document().Auto.MaxNodes
	joinWaits := mayGrow && m.hasJoiners(now, usable)
	return joinWaits || m.someMember(now, leaving) || m.base != m.node.Epoch.ID
}

// canRemove reports whether this node and a majority of each roster can finish the removal of peer. It
// probes this node's disk, which may be on the same failing volume.
//
// A removal takes longer than a supervisor may wait for a stopping member, so such a member counts only if
// nothing is left to lose: it is too late to renew the peer's lease, or too few members stay to renew any.
func (m *Manager) canRemove(now int64, peer impairedPeer) bool {
	//mutant:ignore-unsaved/probe drop
	m.cfg.ProbeDisk(now)
	//mutant:ignore-unsaved/too-late set false
	tooLate := peer.ignored && now-peer.ignoredSince >= m.renewableFor()
	//mutant:ignore-unsaved/too-few set false at 2
	countsStopping := tooLate || m.tooFewStay(now)
	counts := func(id ledger.NodeID) bool {
		//mutant:ignore-unsaved/stopping set true at 2
		return m.canHelpRemove(now, id) && (countsStopping || !m.isStopping(id))
	}
	//mutant:ignore-unsaved/majority set true at 2
	return !m.cfg.SavesFail() && m.majority(counts)
}

// renewableFor returns for how long a member's rows can be ignored so that acknowledging the next one still renews
// its lease in time. The member's expiry lags behind its renewals, and the round trip may take up to Live.
func (m *Manager) renewableFor() int64 {
	lease := int64(m.longestRemoveAfter())
	return lease - lease/renewals - int64(m.node.Live)
}

// canHelpRemove reports whether a node can contribute to the proof of a removal, and save its epoch. It must have
// its persisted state, announce no failing disk, be steady, and both send to this node and receive from it.
func (m *Manager) canHelpRemove(now int64, id ledger.NodeID) bool {
	n, ok := m.stateOf(now, id)
	//mutant:ignore-unsaved/receives set true
	receives := m.node.Ledger.Live(now, id)
	//mutant:ignore-unsaved/receives set true at 4
	return ok && receives && !n.has(unsaved) && m.isSteady(now, id, n) && m.HasState(id)
}

// tooFewStay reports whether less than half of some roster would run after the present stops, including the
// members that are ignored.
func (m *Manager) tooFewStay(now int64) bool {
	return slices.ContainsFunc(m.rosters, func(r roster) bool {
		staying := 0
		for _, id := range r.members {
			if m.stays(now, id) {
				staying++
			}
		}
		return 2*staying < len(r.members)
	})
}

// stays reports whether a node runs and is not stopping.
func (m *Manager) stays(now int64, id ledger.NodeID) bool {
	peer := m.impaired[id]
	heard := peer.ignored && peer.kind != unreachable
	runs := m.node.Ledger.Live(now, id) || heard
	return runs && !m.isStopping(id)
}

// isStopping reports whether a node has withdrawn. This node knows that of itself before it announces it.
func (m *Manager) isStopping(id ledger.NodeID) bool {
	if id == m.node.ID {
		return m.leaving
	}
	return announces(m.node.Ledger.PeerRow(id), leaving)
}

func announces(row *ledger.Row, flags byte) bool {
	if row == nil {
		return false
	}
	n, _ := parseState(row.Tagged.Part(ledger.TagMembership))
	return n.has(flags)
}
