package membership

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// A member that cannot save adopts no epoch, so the roster cannot change while that member takes part.
// The others therefore ignore its rows, which turns the failure into a crash: its membership lease
// expires, and they remove it with the usual proof (rule "ignore-unsaved").
//
// The decision lies with the members that can save. The failing member rejects the rows of every
// process that has started since, so it cannot tell whether the others can continue without it.
//
// A member whose lease has expired cannot start a new incarnation without its disk. So ignoring it loses its
// base unless the removal finishes, and only members that will see the removal through count towards the majority.

// probeEvery is the longest time for which a failing disk goes unnoticed. Each probe writes the state file.
const probeEvery = time.Minute

// unsavedPeer is a member whose newest merged row announces that it cannot save.
type unsavedPeer struct {
	since   int64 // when this node first saw the announcement
	ignored bool
	// ignoredSince is the last tick at which the member's rows were still merged.
	ignoredSince int64
}

// watchDisks decides which members' rows this node ignores until the next tick.
func (m *Manager) watchDisks(now int64) {
	if !m.node.Epoch.Auto {
		m.unsaved = nil
		return
	}
	// A node notices a failing disk only when it saves, which is rare in a stable cluster. It should announce the
	// failure before a member crashes or leaves, because those that remain may be too few to remove it.
	if now >= m.probeDue || m.someMember(now, leaving) {
		m.probeDue = now + int64(probeEvery)
		m.cfg.ProbeDisk(now)
	}
	next := map[ledger.NodeID]unsavedPeer{}
	for _, id := range m.node.Ledger.Concerned() {
		if id == m.node.ID || !announces(m.node.Ledger.PeerRow(id), unsaved) {
			continue
		}
		peer, known := m.unsaved[id]
		if !known {
			peer.since = now
		}
		if !peer.ignored {
			peer.ignoredSince = now
		}
		//mutant:ignore-unsaved set false
		peer.ignored = m.removalDue(now, peer.since) && m.canRemove(now, peer)
		next[id] = peer
	}
	m.unsaved = next
}

// removalDue reports whether a member that has been unable to save since the given time should be removed.
// Unless it delays a join or a leave, it has remove_after to recover, and stays if too few members would
// remain to survive a crash.
func (m *Manager) removalDue(now, since int64) bool {
	removeAfter := m.longestRemoveAfter()
	if removeAfter == 0 {
		return false
	}
	if m.hasJoiners(now) || m.someMember(now, leaving) {
		return true
	}
	remaining := 0
	for _, x := range m.node.Epoch.Roster {
		if m.canHelpRemove(now, x.ID) {
			remaining++
		}
	}
	return now-since >= int64(removeAfter) && remaining >= CrashTolerant
}

// canRemove reports whether this node and a majority of each roster can finish the removal of peer. It
// probes this node's disk, which may be on the same failing volume.
//
// A removal takes longer than a supervisor may wait for a stopping member, so such a member counts only if
// nothing is left to lose: it is too late to renew the peer's lease, or too few members stay to renew any.
func (m *Manager) canRemove(now int64, peer unsavedPeer) bool {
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
// its persisted state, announce no failing disk, and both send to this node and receive from it.
func (m *Manager) canHelpRemove(now int64, id ledger.NodeID) bool {
	n, ok := m.stateOf(now, id)
	//mutant:ignore-unsaved/receives set true
	receives := m.node.Ledger.Live(now, id)
	return ok && receives && !n.has(unsaved) && m.HasState(id)
}

// tooFewStay reports whether less than half of some roster would run after the present stops, including the
// members that cannot save.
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
	runs := m.node.Ledger.Live(now, id) || m.unsaved[id].ignored
	return runs && !m.isStopping(id)
}

// isStopping reports whether a node has withdrawn. This node knows that of itself before it announces it.
func (m *Manager) isStopping(id ledger.NodeID) bool {
	if id == m.node.ID {
		return m.leaving
	}
	return announces(m.node.Ledger.PeerRow(id), leaving)
}

// mayLeaveUnremoved reports whether a stopping node waits only for the repair of a disk, and a majority stays that
// can remove the node afterwards.
func (m *Manager) mayLeaveUnremoved(now int64) bool {
	return m.diskBlocksRoster(now) && m.majority(func(id ledger.NodeID) bool { return m.stays(now, id) })
}

// diskBlocksRoster reports whether a member cannot save and is not being removed by this node, so that
// this node sees no new roster until that disk works again.
func (m *Manager) diskBlocksRoster(now int64) bool {
	return slices.ContainsFunc(m.node.Epoch.Roster, func(x ledger.Member) bool {
		n, _ := m.stateOf(now, x.ID)
		return n.has(unsaved) && !m.unsaved[x.ID].ignored
	})
}

func announces(row *ledger.Row, flags byte) bool {
	if row == nil {
		return false
	}
	n, _ := parseState(row.Tagged.Part(ledger.TagMembership))
	return n.has(flags)
}

// UnsavedPeers returns the other members, of the adopted epoch or its parent, that announce that they
// cannot save their state. Such a node adopts no epoch, and confirms no start of another node.
func (m *Manager) UnsavedPeers(now int64) (names []string) {
	e := m.node.Epoch
	for id := range ledger.NodeID(m.node.Dir.Len()) {
		n, _ := m.stateOf(now, id)
		failing := n.has(unsaved) || m.unsaved[id].ignored
		if !failing || id == m.node.ID {
			continue
		}
		inEitherRoster := e.Position(id) >= 0 || slices.Contains(e.ParentRoster, id)
		if inEitherRoster {
			names = append(names, m.node.Dir.Name(id))
		}
	}
	slices.Sort(names)
	return names
}
