package membership

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// A member that cannot save adopts no epoch, so the roster cannot change while that member takes part.
// The others therefore ignore its rows, which turns the failure into a crash: its membership lease
// expires, and they remove it with the usual proof (rule "ignore-unsaved"; see ignore.go).
//
// The decision lies with the members that can save. The failing member rejects the rows of every
// process that has started since, so it cannot tell whether the others can continue without it.

// probeEvery is the longest time for which a failing disk goes unnoticed. Each probe writes the state file.
const probeEvery = time.Minute

// watchDisk probes this node's disk when that is due. A node otherwise notices a failing disk only when it saves, which is
// rare in a stable cluster. It should announce the failure before a member crashes or leaves, because those that remain may
// be too few to remove it.
func (m *Manager) watchDisk(now int64) {
	if now >= m.probeDue || m.someMember(now, leaving) {
		m.probeDue = now + int64(probeEvery)
		m.cfg.ProbeDisk(now)
	}
}

// unsavedTooLong reports whether a member that has been unable to save since the given time should be removed
// although it delays nothing. It has remove_after to recover, and stays if too few members would remain to survive a crash.
func (m *Manager) unsavedTooLong(now, since int64) bool {
	remaining := 0
	for _, x := range m.node.Epoch.Roster {
		if m.canHelpRemove(now, x.ID) {
			remaining++
		}
	}
	return now-since >= int64(m.longestRemoveAfter()) && remaining >= CrashTolerant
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
		return n.has(unsaved) && !m.impaired[x.ID].ignored
	})
}

func (m *Manager) ignoresAsUnsaved(id ledger.NodeID) bool {
	return m.impaired[id].ignored && m.impaired[id].kind == cannotSave
}

// UnsavedPeers returns the other members, of the adopted epoch or its parent, that announce that they
// cannot save their state. Such a node adopts no epoch, and confirms no start of another node.
func (m *Manager) UnsavedPeers(now int64) (names []string) {
	e := m.node.Epoch
	for id := range ledger.NodeID(m.node.Dir.Len()) {
		n, _ := m.stateOf(now, id)
		failing := n.has(unsaved) || m.ignoresAsUnsaved(id)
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
