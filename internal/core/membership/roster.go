package membership

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Any member may create the next epoch, and competing epochs are safe. To keep them rare, members
// take turns in name order: each waits turnTicks longer than the previous one.
const (
	gatherTicks = 2 // delay so that nodes which start or stop together share one epoch
	turnTicks   = 5
)

// CrashTolerant is the size of the smallest roster that can remove a crashed member.
const CrashTolerant = 3

// task identifies a pending roster change by its numbers of dead nodes and of resulting members, so
// that the manager can measure how long the same change has been due.
type task struct{ dead, nodes int }

// changeRoster creates the next epoch if a roster change is due and it is this node's turn. Dead
// nodes are removed first, because no other change can complete while it waits for them. Their
// replacements join in the same epoch.
func (m *Manager) changeRoster(now int64) {
	m.undeclared = nil
	if m.node.Pos < 0 {
		return
	}
	dead := m.dead(now)
	if m.someMember(now, unsaved) {
		// That member could not adopt the next epoch. A change that stays pending would lower the
		// members' bases, and keep a member that restarts meanwhile from serving. The wait ends
		// once this node ignores that member (ignore.go).
		m.task = task{}
		return
	}
	if m.changes.OnTrial() && m.missesMember(now) {
		// End the canary trial first. The canary gossips under a different config epoch, so its
		// messages cannot count as evidence that an unreachable node is dead.
		_, _ = m.changes.Abandon(now) // on an error another member may succeed, and this node retries
		return
	}
	var nodes []epoch.Node
	if len(dead) == 0 {
		nodes = m.nextRoster(now)
	} else if m.node.Ledger.MayForce() && !m.mayDeclare() && !m.someMember(now, mayForce) {
		m.undeclared = slices.Sorted(maps.Keys(dead))
	}
	if t := (task{len(dead), len(nodes)}); t != m.task {
		m.task, m.taskFrom = t, now
	}
	if m.task == (task{}) {
		return
	}
	if now-m.taskFrom < int64(m.node.Live) {
		m.node.Urgent = true // the member that makes the change needs recent gossip from all others
	}
	turn := m.taskFrom + int64(m.node.Tick)*int64(turnTicks*m.rank(now))
	if !m.mayDeclare() || now < turn {
		return
	}
	if len(dead) == 0 && now < turn+gatherTicks*int64(m.node.Tick) {
		return // nodes that start or stop together should share one epoch
	}
	var err error
	switch {
	case m.changes.OnTrial():
		// Abandon the canary trial only if the roster shrinks: joining nodes can wait for the trial
		// to end, but stopping nodes cannot.
		if len(nodes) < len(m.node.Epoch.Roster) {
			_, err = m.changes.Abandon(now)
		}
	case len(dead) > 0:
		// If another member has already activated the pending config change, leave the removal to
		// that member. A removal made here would replace the pending change.
		if m.node.Ledger.MayEdit() || !m.someMember(now, activated|mayForce) {
			_, err = m.changes.Apply(now, change.Change{Forget: dead, Joins: m.replacements(now, dead)})
		}
	case m.allPresent(now, turn):
		err = m.changes.SetNodes(now, nodes)
	}
	if err != nil {
		m.node.CountDrop("roster-not-changed")
		m.taskFrom = now
	}
}

// rank returns how many members come before this node in the order in which members take turns to
// change the roster.
func (m *Manager) rank(now int64) (before int) {
	own := m.ownState().flags & (activated | mayForce)
	for _, x := range m.node.Epoch.Roster[:m.node.Pos] {
		if n, _ := m.stateOf(now, x.ID); n.has(own) {
			before++
		}
	}
	return before
}

// allPresent reports whether every member has activated the epoch, and has responded since it
// became this node's turn to change the roster. Without that check, the next roster could depend on
// a member that has just crashed. Such a crash is likely if an earlier member has missed its turn.
func (m *Manager) allPresent(now, turn int64) bool {
	return !slices.ContainsFunc(m.node.Epoch.Roster, func(x ledger.Member) bool {
		n, _ := m.stateOf(now, x.ID)
		return !n.has(activated|usable) || x.ID != m.node.ID && m.echoedAt[x.ID] < max(turn, now-int64(m.node.Live))
	})
}

// nextRoster returns the next roster, or nil if the current one should stay. Stopping nodes cannot
// wait long, so they are removed before others join, unless too few would remain to survive a
// crash. The last member is never removed.
func (m *Manager) nextRoster(now int64) []epoch.Node {
	present := m.changes.Document().Nodes
	if m.node.Ledger.Active() != m.node.Epoch.ID {
		return nil
	}
	nodes := make([]epoch.Node, 0, len(present))
	for i, x := range m.node.Epoch.Roster {
		if n, _ := m.stateOf(now, x.ID); !n.has(leaving) {
			nodes = append(nodes, epoch.Node{Name: present[i].Name, Weight: cmp.Or(n.weight, x.Weight)})
		}
	}
	if len(nodes) < len(present) && len(nodes) >= CrashTolerant {
		return nodes
	}
	if joining := m.joining(now); len(joining) > 0 && !m.changes.OnTrial() {
		if now-m.grownAt < int64(time.Second) {
			return nil
		}
		return slices.Concat(present, joining)
	}
	if len(nodes) == 0 {
		nodes = present[:1]
	}
	if slices.Equal(nodes, present) {
		return nil
	}
	return nodes
}

// joining returns the nodes that the next epoch may add to the roster. It includes only nodes whose
// start the peers have confirmed. It returns fewer nodes than there are members (but at least one),
// so that the members keep a majority and can remove the new nodes if those all crash.
func (m *Manager) joining(now int64) []epoch.Node {
	members := len(m.node.Epoch.Roster)
	nodes := m.waiting(now, members, func(_ ledger.NodeID, n nodeState) bool { return n.has(activated) })
	return nodes[:min(len(nodes), max(members-1, 1))]
}

// replacements returns the nodes to add in the epoch that removes the dead ones (rule
// "replace-at-once"). A join of its own needs a moment at which all members respond. If machines are
// lost about as fast as they are removed, that moment never comes, and the roster would only shrink.
//
// The reachable members of the active epoch must stay a majority of the new roster, so that they can
// still remove all others. A node that has started since a member died cannot activate the epoch, for
// lack of that member's acknowledgement. It must instead have received rows from all of that majority.
func (m *Manager) replacements(now int64, dead map[string]uint64) []epoch.Node {
	e, led := m.node.Epoch, m.node.Ledger
	var established []ledger.NodeID
	remaining := 0
	for _, x := range e.Roster {
		if dead[m.node.Dir.Name(x.ID)] != 0 {
			continue
		}
		remaining++
		if led.Live(now, x.ID) && (led.Active() == e.ID || slices.Contains(e.ParentRoster, x.ID)) {
			established = append(established, x.ID)
		}
	}
	nodes := m.waiting(now, remaining, func(id ledger.NodeID, n nodeState) bool {
		return !n.has(unsaved) && hasReceivedFrom(led.WholeRow(id), established)
	})
	//mutant:replace-at-once set 0
	//mutant:replace-at-once/majority set 1000
	room := max(2*len(established)-1-remaining, 0)
	return nodes[:min(len(nodes), room)]
}

// hasReceivedFrom reports whether the publisher of row has received a row from each of the nodes.
func hasReceivedFrom(row *ledger.Row, nodes []ledger.NodeID) bool {
	return row != nil && !slices.ContainsFunc(nodes, func(id ledger.NodeID) bool {
		return int(id) >= len(row.Heard) || row.Heard[id].Seq == 0 // an incarnation alone may be known from a peer
	})
}

// waiting returns, by name, the confirmed nodes that want to join and are ready. It returns no more than
// the settings allow one epoch to add to the given number of members.
func (m *Manager) waiting(now int64, members int, ready func(ledger.NodeID, nodeState) bool) (nodes []epoch.Node) {
	for id := range ledger.NodeID(m.node.Dir.Len()) {
		n, _ := m.stateOf(now, id)
		//mutant:ignore-lapsing/rejoin set true at 3
		wantsIn := n.has(usable) && !n.has(leaving) && m.isSteady(now, id, n)
		if wantsIn && m.node.Epoch.Position(id) < 0 && m.node.Ledger.Live(now, id) && ready(id, n) {
			nodes = append(nodes, epoch.Node{Name: m.node.Dir.Name(id), Weight: cmp.Or(n.weight, 1)})
		}
	}
	slices.SortFunc(nodes, func(a, b epoch.Node) int { return cmp.Compare(a.Name, b.Name) })
	auto := m.changes.Document().Auto
	return nodes[:min(len(nodes), auto.JoinsPerSecond, max(auto.MaxNodes-members, 0))]
}

// Withdraw requests that the members remove this node from the roster, or not add it.
func (m *Manager) Withdraw(now int64) {
	if !m.leaving {
		m.leaving = true
		m.leaveAt = now
		m.node.Urgent = true
	}
}

// Departure says whether a node that has withdrawn may stop.
type Departure uint8

// The stages of a departure.
const (
	Needed   Departure = iota // the members would treat a stop as a crash
	Blocked                   // like Needed, but the removal waits for the repair of a disk, and does not need this node
	Last                      // the node is the only member, and no other node is joining
	Released                  // no member depends on the node, so it may stop
)

// Departure returns how far the withdrawal has come.
func (m *Manager) Departure(now int64) Departure {
	e, led := m.node.Epoch, m.node.Ledger
	switch {
	case !e.Auto:
		return Released
	case m.node.Pos >= 0 && len(e.Roster) == 1 && led.Active() == e.ID && !m.hasJoiners(now, 0):
		return Last
	case m.node.Pos >= 0 || slices.Contains(e.ParentRoster, m.node.ID) && m.base != e.ID:
		if m.mayLeaveUnremoved(now) {
			return Blocked
		}
		return Needed
	}
	for _, x := range e.Roster {
		if !led.Live(now, x.ID) {
			continue
		}
		// A member that has not yet seen the withdrawal may be about to add this node.
		if row := led.PeerRow(x.ID); row.Epoch != e.ID || m.echoedAt[x.ID] < m.leaveAt || slices.Contains(row.Extra, m.node.ID) {
			return Needed
		}
	}
	return Released
}

// hasJoiners reports whether a node with the given flags wants to join. One that is not steady must wait in any case.
func (m *Manager) hasJoiners(now int64, flags byte) bool {
	for id := range ledger.NodeID(m.node.Dir.Len()) {
		n, ok := m.stateOf(now, id)
		if ok && n.has(flags) && m.node.Epoch.Position(id) < 0 && !n.has(leaving) && m.isSteady(now, id, n) {
			return true
		}
	}
	return false
}
