package node

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/keylimits"
	"github.com/subak-io/subak/internal/ratelimit"
)

// keysSource holds all inputs from which the key limit settings are derived. It is comparable, so
// that followKeys can detect changes.
type keysSource struct {
	doc             *epoch.Document
	parent          *epoch.Record // parent of the adopted epoch while that epoch is not yet in force; nil if unknown
	adopted, active ledger.EpochID
	provisional     bool
	sums, stated    bool
	tuning          replication.Tuning
	lineage         uint64
	regroups        int
	merges          int
	bootstrapped    bool
	unconfirmed     bool
	tags, clearance bool
	starting        bool            // no epoch has been in force at this node since it started, or joined this lineage
	trial           bool            // this node is the canary of the adopted epoch
	expected        *epoch.Document // see changes.Rollout.Expected
	fenced          bool
}

// limits returns a Setting with the key limits and the calendar that currently apply.
func (s *keysSource) limits(inForce *keylimits.InForce) keylimits.Setting {
	adopted := keylimits.Policy{Limits: s.doc.KeyLimits, Calendar: s.doc.Calendar}
	switch {
	case s.provisional: // the node has not joined a cluster, so the limits come from its own file
		return keylimits.Setting{Limits: adopted.Limits, Calendar: adopted.Calendar}
	case s.active == s.adopted:
		return inForce.Active(adopted)
	}
	var parent *keylimits.Policy
	if s.parent != nil {
		parent = &keylimits.Policy{Limits: s.parent.Doc.KeyLimits, Calendar: s.parent.Doc.Calendar}
	}
	setting := inForce.Pending(adopted, parent)
	if !s.trial { // only a trial is meant to be rolled back, so only the calendar waits
		return keylimits.Setting{Limits: adopted.Limits, Calendar: setting.Calendar}
	}
	return setting
}

// parts returns the members' parts of the conserved limits. While a change of nodes or weights is pending, each
// member has the smaller of its two parts. So the parts that any nodes use add up to no more than the whole,
// because a change is in force only once every member has adopted it.
func (s *keysSource) parts(members []string) map[string]int64 {
	if s.fenced {
		return nil
	}
	parts := partsOf(s.doc.Nodes)
	if s.active == s.adopted {
		return parts
	}
	inForce := partsOf(s.nodesInForce(members))
	for name, part := range parts {
		parts[name] = min(part, inForce[name])
	}
	return parts
}

// nodesInForce returns the nodes of the adopted epoch's parent. A node that has restarted since may know only
// their names, and assumes the largest weight for those that are being removed.
func (s *keysSource) nodesInForce(members []string) (nodes []epoch.Node) {
	if s.parent != nil && !s.starting {
		return s.parent.Doc.Nodes
	}
	weights, largest := map[string]int64{}, int64(1)
	for _, node := range s.doc.Nodes {
		weights[node.Name], largest = node.Weight, max(largest, node.Weight)
	}
	for _, name := range slices.Sorted(slices.Values(members)) {
		nodes = append(nodes, epoch.Node{Name: name, Weight: cmp.Or(weights[name], largest)})
	}
	return nodes
}

func partsOf(nodes []epoch.Node) map[string]int64 {
	var names []string
	var weights []int64
	for _, node := range nodes {
		names, weights = append(names, node.Name), append(weights, node.Weight)
	}
	return replication.Apportion(names, weights)
}

func (n *Node) newKeys(secrets config.Secrets) *keylimits.Keys {
	deps := keylimits.Deps{Cluster: n.cfg.Cluster.Name, Name: n.cfg.Node.Name, DataDir: n.keysDir(), Volume: n.volume, Log: n.log, Now: n.clock.Relaxed, Mux: &n.mux, Gaps: n.durable}
	deps.Wall = n.opts.Host.wall
	deps.ClockSpread = n.clocks.Spread
	deps.Awake = n.opts.Host.Awake
	deps.LivePeers = n.keyAdmin.peers
	deps.RefuseOutdated = func(peer string) { n.gossip.RefuseOutdated(peer) } // packets arrive only once gossip is open
	if m := n.cfg.Membership; m.WithoutMajority.Recovers() {
		deps.Recovery = keylimits.Recovery{Mode: string(m.WithoutMajority), After: m.RemoveAfter, Partitions: m.WithoutMajority == config.Regroup}
	}
	if len(secrets.Keys) > 0 {
		deps.GossipKey = secrets.Keys[0]
	}
	return keylimits.New(deps)
}

// Keys returns the key limits, for a program that embeds the node.
func (n *Node) Keys() *keylimit.Service { return n.keys.Service() }

// RosterSize returns the number of nodes in the roster in force or, until that is known, in this node's file.
func (n *Node) RosterSize() int {
	if members := n.keys.Members(); members != nil {
		return len(members)
	}
	return len(n.cfg.Nodes)
}

// CountsKeys reports whether the node's key counter is running.
func (n *Node) CountsKeys() bool { return n.keys.InUse() }

// RateLimits returns the services of the frontends that have a ratelimit section, in configuration
// order.
func (n *Node) RateLimits() []*ratelimit.Service { return n.frontends.RateLimits() }

// followKeys updates the key limits after the config epoch or the tuning settings have changed.
// Limits apply as soon as this node adopts (receives and accepts) the epoch, except that a canary
// keeps the lower ones. A new roster or calendar applies only once the epoch is in force in the
// cluster. Call followKeys only on the main loop, or before the loop starts.
func (n *Node) followKeys(t loop.Turn) {
	from := keysSource{t.Core.Document(), nil, t.Core.Epoch().ID, t.Core.Active(), t.Provisional, n.owned.loadedConfig.HasRateLimit(), n.owned.loadedConfig.LimitAPI != nil,
		replication.Tuning{MaxShards: n.owned.loadedConfig.Node.KeyTable, Wait: n.owned.loadedConfig.Node.KeyWait},
		t.Core.Epoch().Root, n.joining.Regroups(), n.joining.Merges(), n.owned.bootstrapped, !n.resumed && !t.Core.Ledger().Standing().Proved,
		n.owned.tagsObjects, n.owned.hasClearance, false, !t.Core.Epoch().Scales, n.rollout.Expected(t), t.Fenced()}
	if from.active != from.adopted {
		from.parent = t.Core.Record(t.Core.Epoch().Parent)
	}
	newLineage := from.lineage != n.owned.keysFrom.lineage
	noneInForceSoFar := n.owned.keysFrom.starting || n.owned.keysFrom.provisional || newLineage
	from.starting = from.active != from.adopted && noneInForceSoFar
	members := n.replicas()
	// During a change, a node takes the roster from its peers' rows, so that all voters switch as soon as one of them has
	// every acknowledgement. So does a node that cannot save, and so adopts no epoch.
	unsaved, _ := t.Core.Unsaved()
	needsPeersRoster := from.active != from.adopted || unsaved
	if n.opts.Replica == nil && !from.provisional && needsPeersRoster {
		members = t.Core.RosterInForce()
	}
	joinsLineage := from.provisional || from.starting && newLineage
	rosterUnknown := members == nil && joinsLineage
	if rosterUnknown && n.keys.Served() {
		// The node is between two lineages. Its stop protects the sum of the budgets, on which key limits
		// do not depend. So they keep the last roster and limits, and treat the peers as unreachable.
		return
	}
	if from == n.owned.keysFrom && (members == nil || slices.Equal(members, n.keys.Members())) {
		return
	}
	n.owned.keysFrom = from
	s := from.limits(n.keys.InForce)
	if from.expected != nil && !from.trial { // a program that serves before it is ready must not lack its new key limits
		s.Limits = from.expected.KeyLimits
	}
	if source := n.opts.source(); source.IsProgram() {
		s.Foreign = from.doc.ForeignKeyLimits(source, n.reloader.Document().KeyLimits)
	}
	s.Countings = from.doc.Notes.Countings
	s.Sums = from.sums
	s.Stated = from.stated
	s.Members = n.keys.Members()
	s.Tuning = from.tuning
	s.Lineage = from.lineage
	s.Regroups = from.regroups
	s.Bootstrapped = from.bootstrapped
	s.QuickRestart = n.quickRestart
	s.Merges = from.merges
	s.Unconfirmed = from.unconfirmed
	s.Group = n.owned.group
	s.Tags = from.tags
	s.Clearance = from.clearance
	switch {
	case n.opts.Replica != nil:
		s.Members = members
		s.Lineage = replicaLineage
		s.Unconfirmed = false
	case members != nil || rosterUnknown:
		s.Members = members
	case from.active == from.adopted:
		s.Members = t.Core.RosterInForce()
	}
	s.Parts = from.parts(s.Members)
	n.keys.Apply(s)
}
