package node

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core"
)

// The core decides whether a node is ready ([core.Core.Obstacle]), and what can be done about
// silent nodes ([core.Core.Silent]). This file only finds the words. They name no time and no
// command that the node cannot vouch for.

// readiness says whether this node should get traffic, and why.
func (n *Node) readiness(l *ledger.Status, join api.JoinState) (bool, string) {
	now := n.clock.Now()
	switch {
	case n.leaving.Load():
		return false, n.obstacleWords(now, core.Leaving, l)
	case n.joiner != nil:
		return false, n.lineages.stoppedWords(now)
	}
	if o := n.core.Obstacle(now); o != core.NoObstacle {
		return false, n.obstacleWords(now, o, l)
	}
	if join == api.LostPeers && !n.cfg.Admin.ReadyWhenIsolated {
		return false, "lost all peers, and admin.ready_when_isolated is off"
	}
	return true, n.servingWords(now, l, join)
}

func (n *Node) obstacleWords(now int64, o core.Obstacle, l *ledger.Status) string {
	tenure := n.core.Ledger().Tenure(now)
	switch o {
	case core.Leaving:
		return "leaving: requests under way are drained, new ones should go elsewhere"
	case core.CountsUnsaved:
		return "cannot save what it spends of the allowances, so it will refuse their requests; fix: free or replace the disk of cluster.data_dir"
	case core.CountsMissing:
		return "waiting for the members to confirm what is left of the allowances; if this lasts, check that all members run and have the same date"
	case core.Yielded:
		return n.twinWords(now)
	case core.Superseded:
		return "another process of this name was seen; this one is joining the cluster again"
	case core.Aside:
		return "a second cluster of this name serves, and this one has lost its majority, so this node admits nothing" + n.silentWords(now)
	case core.Fenced:
		return fmt.Sprintf("fenced: most members have not heard this node for %v, and may have removed it, so it admits nothing", n.removeAfter()) + n.silentWords(now)
	case core.Outside:
		return n.outsideWords(now)
	case core.MemoryOld:
		return n.memoryWords(now)
	case core.Quarantined:
		if n.diskWords() != "" {
			return "quarantine after the start, until the state is saved: " + n.diskWords()
		}
		return fmt.Sprintf("quarantine after the start: waiting %.1f s until any capacity that this node lent before is free again", l.Quarantine.Seconds())
	case core.Unproved:
		return n.unprovedWords(now, l)
	case core.Returning:
		return fmt.Sprintf("starting: it has its base once a majority votes for it (%d of %d votes)", tenure.Votes, tenure.Needed) + n.silentWords(now)
	case core.ChangePending:
		return "no base: this node has its part of the limit only once a change is in force, and " + n.pendingWords(now) + n.silentWords(now)
	case core.NoObstacle, core.NothingLeft:
	}
	if tenure.On && !tenure.Held {
		return noTenureWords(tenure) + "takeover leaves it nothing" + n.silentWords(now)
	}
	return "no capacity: this node has no part of any limit, and can borrow none" + n.silentWords(now)
}

func (n *Node) unprovedWords(now int64, l *ledger.Status) string {
	const not = "restart not confirmed: "
	switch {
	case n.diskWords() != "":
		return not + n.diskWords()
	case !l.Recovering && len(l.Members) == 2 && l.Active == l.Epoch:
		return not + "one node of two waits four terms for the other, in case its state is an old copy" + n.silentWords(now) + n.duplicateWords()
	case l.Recovering:
		return not + "this node has no saved state, so more than half of all nodes must hear of it first, and other nodes without state do not count" +
			n.silentWords(now) + n.duplicateWords()
	}
	return not + "about half of the other nodes must hear of it first" + n.silentWords(now) + n.duplicateWords()
}

// outsideWords says why this node is no member.
func (n *Node) outsideWords(now int64) string {
	const not = "not a member yet: "
	if !n.automatic() {
		return not + "the cluster's configuration does not list this node, so it admits nothing; add it to nodes, then run on a member: subak apply -f FILE"
	}
	nodes, state := len(n.core.Epoch().Roster), n.core.Membership(now)
	switch _, remedy := n.core.Silent(now); {
	case remedy == core.Return:
		return not + "too few members answer" + n.silentWords(now)
	case remedy != core.NobodySilent:
		return not + "all members must first answer or be removed" + n.silentWords(now)
	case n.core.Position() < 0 && nodes >= n.core.Document().Auto.MaxNodes:
		return not + fmt.Sprintf("the cluster has %d nodes; raise membership.max_nodes, or stop another node", nodes)
	case n.core.Progress(now).Canary != "":
		return not + "nobody joins during a trial, and " + n.underWay(now)
	case n.diskWords() != "":
		return not + n.diskWords()
	case state.Unready != nil:
		return not + "these members must first have their bases, so see subak health there: " + few(state.Unready)
	}
	return "joining: all members answer, and add this node after its quarantine"
}

// pendingWords says what the adopted epoch waits for.
func (n *Node) pendingWords(now int64) string {
	return fmt.Sprintf("epoch %v %s (see subak change)", n.core.Epoch().ID, n.describe(now, ledger.EpochID{}).Reason)
}

// silentWords are sentences to append: who is not heard, and what to do. They are empty if all are.
func (n *Node) silentWords(now int64) string {
	names, _ := n.core.Silent(now)
	if names == nil {
		return ""
	}
	return ". Not heard here: " + few(names) + ". If they run, repair the network. " + n.remedyWords(now)
}

// remedyWords says what to do if the silent nodes are gone, or "" if there are none.
func (n *Node) remedyWords(now int64) string {
	names, remedy := n.core.Silent(now)
	switch remedy {
	case core.NobodySilent:
		return ""
	case core.Removal:
		return fmt.Sprintf("The members remove a node that most of them have not heard for %v, and use its part about two terms later", n.removeAfter())
	case core.Forgetting:
		return "If permanently gone: subak forget " + strings.Join(names, " ")
	case core.Return:
	}
	if n.cfg.Membership.WithoutMajority.Recovers() {
		return "If they are gone, " + n.lineages.regroupWords(now)
	}
	if len(names) == 1 && len(n.core.Epoch().Roster) == 2 && n.core.Position() >= 0 && !n.core.Ledger().Standing().Recovering {
		return fmt.Sprintf("One node of two cannot be removed. If %s is gone, start a node with that name, on any machine", names[0])
	}
	return "Half of the nodes or more cannot be removed. If they are gone, start them again with their data directories; " +
		"or stop all nodes, empty their data directories and repeat the first start. " +
		"Restarting or adding other nodes does not help. With membership.without_majority: regroup or witness, a cluster recovers from this by itself"
}

// servingWords says how a ready node serves.
func (n *Node) servingWords(now int64, l *ledger.Status, join api.JoinState) string {
	switch tenure := n.core.Ledger().Tenure(now); {
	case tenure.On && !tenure.Held:
		return noTenureWords(tenure) + "it serves only what takeover leaves to it and to the nodes that it hears"
	case n.diskWords() != "":
		return n.diskWords()
	case l.Active != l.Epoch:
		return "a change is not confirmed by all nodes yet: serving on the lower of the old and the new share"
	case n.core.Frozen():
		return "frozen: serving on this node's own part of the limit"
	case join == api.Alone:
		return "single node: serving on the whole budget"
	case join == api.NeverJoined:
		return "no peer met yet: serving on the cold-start share, this node's own part of the limit"
	case join == api.LostPeers:
		return "lost all peers: serving on this node's own part of the limit"
	}
	return "in the cluster, configuration in force"
}

func noTenureWords(t ledger.Tenure) string {
	return fmt.Sprintf("no majority hears this node (%d of %d votes): ", t.Votes, t.Needed)
}

// logReadiness says when readiness changes, and why. Loop only.
func (n *Node) logReadiness(l *ledger.Status) {
	ready, reason := n.readiness(l, n.join())
	if n.said != nil && *n.said == ready {
		return
	}
	n.said = &ready
	n.log.Info("readiness", "ready", ready, "reason", reason)
}
