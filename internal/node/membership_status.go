package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core/member"
)

func few(names []string) string { return strings.Join(api.Few(names, 8), ", ") }

// describeMembership adds an automatic roster to a status that has its members. Loop only.
func (n *Node) describeMembership(now int64, s *api.Status) {
	if !n.automatic() {
		return
	}
	auto, state := n.core.Document().Auto, n.core.Membership(now)
	m := &api.Membership{
		Nodes: len(n.core.Epoch().Roster), MaxNodes: auto.MaxNodes, RemoveAfter: auto.RemoveAfter.Seconds(),
		Joining: state.Joining, Leaving: state.Leaving, Majority: state.Majority, Fenced: state.Fenced, FencedTotal: state.Expired,
	}
	crash := fmt.Sprintf("a node that is silent for %v is removed", auto.RemoveAfter)
	switch {
	case m.Nodes < member.CrashTolerant:
		crash = "it takes three to survive a crash"
	case auto.RemoveAfter == 0:
		crash = "a crashed node stays until subak forget"
	}
	if names := n.removedAsSilent(); names != nil {
		crash += "; the last change removed " + few(names)
	}
	m.Words = []string{fmt.Sprintf("automatic, %d of at most %d nodes; %s", m.Nodes, m.MaxNodes, crash)}
	if !m.Majority && s.Uptime > 2*n.liveFor().Seconds() {
		m.Words = append(m.Words, "half of the members or more are not heard here, and no node can join or leave without them. If they run, repair the network. "+n.remedyWords(now))
	}
	if m.NeedForget = state.NeedForget; m.NeedForget != nil {
		m.Words = append(m.Words, "all members restarted during a change, so they cannot remove silent nodes by themselves. "+
			"If permanently gone: subak forget "+strings.Join(m.NeedForget, " "))
	}
	s.Membership = m

	// Gossip remembers nodes that have gone for minutes, which says nothing here.
	s.Members = slices.DeleteFunc(s.Members, func(x api.Member) bool {
		return !x.Listed && x.Refused == "" && x.Gossip != "alive"
	})
	for i := range s.Members {
		switch x := &s.Members[i]; {
		case slices.Contains(m.Leaving, x.Name):
			x.Note = "leaving"
		case slices.Contains(m.Joining, x.Name) && m.Nodes >= m.MaxNodes:
			x.Note = "waiting to join: the cluster has membership.max_nodes"
		case slices.Contains(m.Joining, x.Name):
			x.Note = "joining"
		}
	}
}

// fenced reports whether this node has lost its lease, and has not been heard since. Loop only.
func (n *Node) fenced() bool { return n.automatic() && n.core.Membership(n.clock.Now()).Fenced }

// removeAfter is 0 unless the members remove silent nodes. Loop only.
func (n *Node) removeAfter() time.Duration {
	if !n.automatic() {
		return 0
	}
	return n.core.Document().Auto.RemoveAfter
}

// removedAsSilent names the nodes that the adopted epoch forces out. Loop only.
func (n *Node) removedAsSilent() (names []string) {
	for id := range n.core.Epoch().Forced {
		names = append(names, n.core.NodeName(id))
	}
	slices.Sort(names)
	return names
}

// logRoster says whom an automatic epoch adds and removes. Loop only.
func (n *Node) logRoster() {
	e := n.core.Epoch()
	silent := n.removedAsSilent()
	var joins, leaves []string
	for _, m := range e.Roster {
		if !slices.Contains(e.ParentRoster, m.ID) {
			joins = append(joins, n.core.NodeName(m.ID))
		}
	}
	for _, id := range e.ParentRoster {
		if e.Forced[id] == 0 && e.Position(id) < 0 {
			leaves = append(leaves, n.core.NodeName(id))
		}
	}
	if e.Auto && len(joins)+len(leaves)+len(silent) > 0 {
		n.log.Info("the roster changes", "nodes", len(e.Roster), "joining", few(joins), "leaving", few(leaves), "silent", few(silent))
	}
}
