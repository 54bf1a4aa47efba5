package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/api"
)

// members lists the roster's nodes, followed by the nodes that are known to gossip but not in the
// roster.
func (v *view) members(s *api.Status) {
	known := map[string]gossip.Member{}
	for _, m := range v.Gossip.Members() {
		known[m.Name] = m
	}
	digests := map[uint32]bool{}
	for i, m := range v.ledger.Members {
		name := v.Core.NodeName(m.Node)
		x := api.Member{
			Name: name, Self: m.Self, Listed: true, Weight: v.Core.Epoch().Roster[i].Weight, Gossip: "unknown", Live: m.Live,
			AgeMillis: -1, RTTMillis: -1, Incarnation: fmt.Sprintf("%016x", m.Inc), Sequence: m.Seq, Digest: fmt.Sprintf("%08x", m.Digest),
		}
		if m.Age >= 0 {
			x.AgeMillis = Millis(m.Age)
		}
		x.Retiring = v.isRetiring(name)
		x.Clock = clockOf(v.Core.Clock(v.Now, m.Node))
		x.Agrees = m.Self || m.Live && v.Core.Agrees(v.Now, m.Node)
		if m.Self {
			x.Gossip = "alive"
			x.Address = v.Gossip.Addr()
			x.RTTMillis = 0
			setSecretIDs(&x, v.Gossip.Held())
		}
		if g, ok := known[name]; ok {
			v.fromGossip(&x, g)
			delete(known, name)
		}
		if m.Live && !x.Agrees {
			digests[m.Digest] = true
		}
		s.Members = append(s.Members, x)
	}
	s.Digests = 1 + len(digests)
	for _, m := range v.Gossip.Members() {
		if g, ok := known[m.Name]; ok {
			x := api.Member{Name: m.Name, AgeMillis: -1, RTTMillis: -1}
			v.fromGossip(&x, g)
			s.Members = append(s.Members, x)
		}
	}
}

// isRetiring reports whether the cluster still wants a member that this node's changed file omits.
func (v *view) isRetiring(member string) bool {
	changed := v.Prefilled.ChangedFile
	if changed == nil || !slices.Contains(changed.At, v.Config.Node.Name) || v.File.Nodes.Auto() {
		return false
	}
	isInFile := slices.ContainsFunc(v.File.Roster(), func(n config.Node) bool { return n.Name == member })
	return !isInFile && slices.Contains(v.Core.Wanted().NodeNames(), member)
}

func (v *view) fromGossip(x *api.Member, g gossip.Member) {
	x.Gossip = g.State.String()
	x.Address = g.Addr
	x.Refused = g.Refused
	x.Provisional = g.Provisional
	setSecretIDs(x, g.Held)
	if ms, ok := v.Gossip.RTTMillis(g.Name); ok {
		x.RTTMillis = ms
	}
}

func setSecretIDs(x *api.Member, h gossip.Held) { x.Keys, x.Tokens = strings.Fields(h.Keys), h.Stamp }

// describeMembership adds the state of automatic membership (nodes: auto) to a status whose Members
// are already filled in.
func (v *view) describeMembership(s *api.Status) {
	if !v.Automatic() {
		return
	}
	auto, state := v.Core.Document().Auto, v.Core.Membership(v.Now)
	m := &api.Membership{
		Nodes: len(v.Core.Epoch().Roster), MaxNodes: auto.MaxNodes, RemoveAfter: auto.RemoveAfter.Seconds(),
		Joining: state.Joining, Leaving: state.Leaving, Majority: state.Majority, Fenced: state.Fenced, FencedTotal: state.Expired,
	}
	crash := fmt.Sprintf("a node that is silent for %v is removed", auto.RemoveAfter)
	switch {
	case m.Nodes < membership.CrashTolerant:
		crash = "three nodes are needed to survive a crash"
	case auto.RemoveAfter == 0:
		crash = "a crashed node stays until subak forget"
	}
	if names := RemovedAsSilent(v.Core); names != nil {
		crash += "; the last change removed " + Names(names)
	}
	if disks := v.blockingDisks(); !disks.IsZero() {
		m.Faults = append(m.Faults, disks)
	} else if !m.Majority && s.Uptime > 2*v.Config.LiveFor().Seconds() {
		m.Faults = append(m.Faults, fault.Fault{What: "half of the members or more are unreachable from this node, and no node can join or leave without them.", IfGone: v.ifGone().Line()})
	}
	if m.NeedForget = state.NeedForget; m.NeedForget != nil {
		m.Faults = append(m.Faults, fault.New("all members restarted during a change, so they cannot remove silent nodes by themselves. %s", api.Forget(m.NeedForget).Line()))
	}
	m.Words = append([]string{fmt.Sprintf("automatic, %d of at most %d nodes; %s", m.Nodes, m.MaxNodes, crash)}, fault.Strings(m.Faults)...)
	s.Membership = m

	// Gossip retains departed nodes for minutes. Hide those that are not in the roster.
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

// describeReplicas marks the gossip peers of a `subak ratelimit` replica as live members in the
// status, because replicas have no shared roster to take the members from. Peers that have died or
// left are omitted.
func (v *view) describeReplicas(s *api.Status) {
	if !v.Replica {
		return
	}
	s.Members = slices.DeleteFunc(s.Members, func(x api.Member) bool { return x.Refused == "" && (x.Gossip == "dead" || x.Gossip == "left") })
	for i := range s.Members {
		if x := &s.Members[i]; x.Refused == "" {
			x.Listed = true
			x.Live = true
			x.Agrees = true
			x.Weight = 1
		}
	}
}

// removeAfter returns how long a node may be unresponsive before the members remove it, or 0 if
// they never do.
func (v *view) removeAfter() time.Duration {
	if !v.Automatic() {
		return 0
	}
	return v.Core.Document().Auto.RemoveAfter
}

// RemovedAsSilent returns the names of the nodes that the adopted config epoch removes from the
// roster as unresponsive.
func RemovedAsSilent(c *core.Core) (names []string) {
	for id := range c.Epoch().Forced {
		names = append(names, c.NodeName(id))
	}
	slices.Sort(names)
	return names
}
