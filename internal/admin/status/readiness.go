package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/protocol"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
)

// This file only builds the text of the readiness messages. The core decides whether a node is
// ready ([core.Core.Obstacle]) and what can be done about unresponsive nodes ([core.Core.Silent]).
// A message must not promise a waiting time or suggest a command unless the node can confirm that
// the time is right or that the command will work.

func (v *view) describeReadiness(s *api.Status) {
	ready, reason := v.readiness(v.join())
	s.Ready, s.StartedEmpty = ready, v.Lineage.StartedEmpty
	s.SetReadiness(reason)
}

// readiness reports whether this node should receive traffic, and why.
func (v *view) readiness(join api.JoinState) (bool, fault.Fault) {
	ready, reason := v.readinessNow(join)
	// A process that has not run for a term has missed its peers' messages, which looks like a fault of the network.
	if v.Starved >= v.Config.Gossip.Term && slices.ContainsFunc(v.ledger.Members, func(m ledger.MemberStatus) bool { return !m.Live && !m.Self }) {
		starved := fault.New("this process has just stood still for %v, because it has too little CPU or was paused", v.Starved.Round(time.Second)).WithFix(StarvedFix)
		reason = reason.WithPrefix("%v. Meanwhile: ", starved).WithID("starved, and " + reason.Identity())
	}
	// The other reasons assume that nodes are down, or the network is at fault.
	switch key := v.keyFault(); {
	case key.IsZero():
	case !ready:
		reason = key
	case join != api.Joined:
		reason = key.WithPrefix("serving without its peers, because ")
	}
	if name := v.outdatedPeer(); name != "" {
		reason = reason.WithPrefix("%s is not accepted: %s. Meanwhile: ", name, protocol.OutdatedAdvice)
	}
	return ready, reason
}

// outdatedPeer returns a running peer that gossip refuses as too old, or "".
func (v *view) outdatedPeer() string {
	if !v.Gossip.HasOutdated() {
		return ""
	}
	for _, m := range v.Gossip.Members() {
		if m.Refused == gossip.RefusedOutdated && m.State <= gossip.Suspect {
			return m.Name
		}
	}
	return ""
}

// StarvedFix is the advice for a process that cannot run.
const StarvedFix = "if this recurs, raise its CPU limit or take load off the machine"

func (v *view) readinessNow(join api.JoinState) (bool, fault.Fault) {
	o := v.Core.Obstacle(v.Now)
	blocked := v.Provisional || o != core.NoObstacle
	switch {
	case v.Leaving:
		return false, v.obstacleFault(core.Leaving)
	case blocked && !v.readyForKeys(o):
		return false, v.blockedFault(o)
	case !v.Unready.IsZero():
		return false, v.Unready
	case join == api.LostPeers && !v.Config.Admin.ReadyWhenIsolated:
		return false, fault.New("lost all peers, and admin.ready_when_isolated is off")
	case blocked:
		return true, v.blockedFault(o).WithPrefix("serving only key limits; for budgets, ")
	}
	return true, fault.Fault{What: v.servingWords(join)}
}

// readyForKeys reports whether a node without capacity should still get traffic, for its key limits.
// A node reports that it is unready so that requests go to a node that has capacity. Nodes that regroup
// know of no such node, and a cluster without budgets needs none.
func (v *view) readyForKeys(o core.Obstacle) bool {
	switch {
	case !v.ServesKeys, o == core.Yielded, o == core.Superseded:
		return false
	case v.Lineage.Regrouping:
		return true
	}
	return !v.Provisional && o == core.Fenced && len(v.Core.Budgets()) == 0
}

// blockedFault explains why the node has no capacity.
func (v *view) blockedFault(o core.Obstacle) fault.Fault {
	switch {
	case v.Provisional:
		return v.Lineage.Stopped
	case !v.NetworkFault.IsZero(): // it comes first, because the obstacle's advice assumes that nodes are down
		return v.obstacleFault(o).WithPrefix("%v. Meanwhile: ", v.NetworkFault).WithID(v.NetworkFault.Identity())
	}
	return v.obstacleFault(o)
}

func (v *view) obstacleFault(o core.Obstacle) fault.Fault {
	tenure := v.Core.Ledger().Tenure(v.Now)
	switch o {
	case core.Leaving:
		return fault.New("leaving: requests under way are drained, new ones should go elsewhere").WithID(api.Stopping)
	case core.CountsUnsaved:
		return fault.New("cannot save its usage of the allowances, so it will refuse their requests").WithFix("free or replace the disk of cluster.data_dir")
	case core.CountsMissing:
		return fault.New("waiting for the members to confirm what is left of the allowances; if this lasts, check that all members run and have the same date")
	case core.Yielded:
		return v.duplicateFault()
	case core.Superseded:
		return fault.New("another process of this name was seen; this one is joining the cluster again")
	case core.Aside:
		return v.withSilent("a second cluster with this name is serving, and this node's cluster has lost its majority, so this node admits nothing")
	case core.Fenced:
		return v.withSilent(fmt.Sprintf("fenced: most members have received nothing from this node for %v, and may have removed it, so it admits nothing", v.removeAfter()))
	case core.Outside:
		return v.outsideFault()
	case core.StateOutdated:
		return v.staleStateFault()
	case core.Quarantined:
		if disk := v.diskFault(); !disk.IsZero() {
			return disk.WithPrefix("quarantine after the start, until the state is saved: ").WithID(api.InQuarantineUnsaved)
		}
		return fault.New("quarantine after the start: waiting %.1f s until any capacity that this node lent before is free again", v.ledger.Quarantine.Seconds()).WithID(api.InQuarantine)
	case core.Unproved:
		return v.unprovedFault().WithPrefix("restart not confirmed: ")
	case core.Returning:
		return v.withSilent(fmt.Sprintf("starting: this node gets its base once a majority votes for it (%d of %d votes)", tenure.Votes, tenure.Needed)).WithID("returning")
	case core.ChangePending:
		return v.withSilent("no base: this node has its part of the limit only once a change is in force, and " + v.pendingWords())
	case core.NoObstacle, core.NothingLeft:
	}
	if tenure.On && !tenure.Held {
		return v.withSilent(noTenureWords(tenure) + "takeover leaves this node no capacity").WithID("no tenure")
	}
	return v.withSilent("no capacity: this node has no part of any limit, and can borrow none")
}

func (v *view) unprovedFault() fault.Fault {
	what := "about half of the other nodes must confirm the restart first"
	switch {
	case !v.diskFault().IsZero():
		return v.diskFault()
	case !v.ledger.Recovering && len(v.ledger.Members) == 2 && v.ledger.Active == v.ledger.Epoch:
		what = "in a two-node cluster, a node waits four terms for its peer, in case its own state is an old copy"
	case v.ledger.Recovering:
		what = "this node has no saved state, so more than half of all nodes must confirm the restart first, and other nodes without state do not count"
	}
	return v.withSilent(what).WithSuffix(v.Lineage.Duplicate)
}

// outsideFault explains why this node is not a member of the cluster.
func (v *view) outsideFault() fault.Fault {
	const prefix = "not a member yet: "
	if !v.Automatic() {
		if slices.Contains(v.Core.Wanted().NodeNames(), v.Config.Node.Name) {
			return cmp.Or(v.blockingDisks(), fault.Fault{What: v.Change.Words}).WithPrefix(prefix) // the change that adds it is postponed
		}
		return fault.New(prefix + "the cluster's configuration does not list this node, so it has no part of any limit; add it to nodes, then deploy that file at the members, or run on one: subak apply -f FILE (with --revert if it was a member before)")
	}
	nodes, state := len(v.Core.Epoch().Roster), v.Core.Membership(v.Now)
	switch _, remedy := v.silent(); {
	case !v.blockingDisks().IsZero():
		return v.blockingDisks().WithPrefix(prefix)
	case remedy == core.Return:
		return v.withSilent(prefix + "too few members answer")
	case remedy != core.NobodySilent:
		return v.withSilent(prefix + "all members must first answer or be removed")
	case v.Core.Position() < 0 && nodes >= v.Core.Document().Auto.MaxNodes:
		return fault.New(prefix+"the cluster has %d nodes; raise membership.max_nodes, or stop another node", nodes)
	case v.Core.Progress(v.Now).Canary != "":
		return fault.New(prefix+"no node can join during a canary trial, and %s", v.Change.Words).WithID("canary")
	case state.Lapsing:
		return fault.New(prefix + "this node keeps losing contact with the members, and joins once its contact is steady")
	case state.Unready != nil:
		return fault.New(prefix+"these members must first have their base shares; run subak health on them: %s", Names(state.Unready))
	}
	return fault.New("joining: all members answer, and add this node after its quarantine")
}

// pendingWords explains why the adopted config epoch is not in force yet.
func (v *view) pendingWords() string {
	return fmt.Sprintf("epoch %v %s (see subak change)", v.Core.Epoch().ID, v.Change.Reason)
}

// withSilent returns a fault that also names the unresponsive nodes, if there are any, and suggests a fix.
func (v *view) withSilent(what string) fault.Fault {
	if disks := v.blockingDisks(); !disks.IsZero() {
		return disks.WithPrefix("%s; ", what)
	}
	names, _ := v.silent()
	if names == nil {
		return fault.Fault{What: what}
	}
	return fault.Fault{What: what + ". Unreachable from this node: " + Names(names) + ".", IfGone: v.ifGone().Line()}
}

// ifGone returns the advice for the case that the unresponsive nodes are permanently gone. It is
// zero if all nodes respond.
func (v *view) ifGone() api.Remedy {
	names, remedy := v.silent()
	if disks := v.blockingDisks(); !disks.IsZero() && remedy != core.NobodySilent {
		return api.Remedy{Advice: "First of all, " + disks.String()}
	}
	switch remedy {
	case core.NobodySilent:
		return api.Remedy{}
	case core.Removal:
		return api.Remedy{Advice: fmt.Sprintf("The members remove a node that has not reached most of them for %v, and use its part about two terms later", v.removeAfter())}
	case core.Forgetting:
		return api.Forget(names)
	case core.Return:
	}
	if v.Config.Membership.WithoutMajority.Recovers() {
		return api.Remedy{Advice: "If they are gone, " + v.Lineage.Regroup}
	}
	if len(names) == 1 && len(v.Core.Epoch().Roster) == 2 && v.Core.Position() >= 0 && !v.Core.Ledger().Standing().Recovering {
		return api.Remedy{Advice: fmt.Sprintf("One node of two cannot be removed. If %s is gone, start a node with that name, on any machine", names[0])}
	}
	return api.Remedy{Advice: "Half of the nodes or more cannot be removed. If they are down, start them again with their data directories; restarting or adding other nodes does not help. " +
		"If their disks are lost, run subak snapshot save here, and see \"When the majority is lost\" in the manual"}
}

// servingWords returns the readiness message of a ready node, which describes the capacity that it
// serves with.
func (v *view) servingWords(join api.JoinState) string {
	switch tenure := v.Core.Ledger().Tenure(v.Now); {
	case v.Replica && join == api.Joined:
		return "sharing its counts with the other replicas"
	case v.Replica:
		return "counting alone: no other replica was found"
	case tenure.On && !tenure.Held:
		return noTenureWords(tenure) + "it serves only what takeover leaves to it and to its reachable peers"
	case !v.diskFault().IsZero():
		return v.diskFault().String()
	case v.ledger.Active != v.ledger.Epoch:
		return "a change is not confirmed by all nodes yet: serving on the lower of the old and the new share"
	case v.Core.Frozen():
		return "frozen: serving on this node's own part of the limit"
	case join == api.Alone:
		return "single node: serving on the whole budget"
	case join == api.NeverJoined:
		return "no peer met yet: serving on the cold-start share, this node's own part of the limit"
	case join == api.LostPeers:
		return "lost all peers: serving on this node's own part of the limit"
	}
	if len(v.Prefilled.FileDiffers) > 0 {
		return "in the cluster, whose configuration differs from this node's file; see subak status"
	}
	return "in the cluster, configuration in force"
}

func noTenureWords(t ledger.Tenure) string {
	return fmt.Sprintf("this node does not reach a majority (%d of %d votes): ", t.Votes, t.Needed)
}
