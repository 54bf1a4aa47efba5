package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

const (
	maxAutoNodes   = 1000
	maxRemoveAfter = time.Hour
)

// RemoveAfterMin returns the shortest allowed membership.remove_after for a given gossip.term. A
// restarted node needs time to reach its peers, and a quota that a node grants to Envoy must expire
// before the node can be removed.
func RemoveAfterMin(term time.Duration) time.Duration { return 3 * term }

// membership validates the cluster-wide membership settings.
func (k *checker) membership() {
	m := &k.c.Membership
	if !k.c.Nodes.Auto() {
		k.listedMembership()
		return
	}
	between(k.Report, "membership.max_nodes", m.MaxNodes, 2, maxAutoNodes, "write 100")
	between(k.Report, "membership.joins_per_second", m.JoinsPerSecond, 1, ledger.GuestsMax, "write 8")
	if m.RemoveAfter < 0 || m.RemoveAfter > maxRemoveAfter {
		k.Fault("membership.remove_after", fmt.Sprintf("%v is not between 0s and 1h", m.RemoveAfter), "write 10s")
	}
	k.recoveryHasADeadline()
	if i := slices.IndexFunc(k.c.Budgets, func(b Budget) bool { return len(b.Cells) > 0 }); i >= 0 {
		k.Fault(fmt.Sprintf("budgets[%d].cells", i), "name nodes, which come and go with nodes: auto", "remove the cells, or list the nodes")
		k.c.Budgets[i].Cells = nil
	}
}

// listedMembership validates membership for a fixed list of nodes, where only without_majority and
// remove_after apply.
func (k *checker) listedMembership() {
	if k.Bad("nodes") || k.Bad("membership.without_majority") {
		return
	}
	m, unset := k.c.Membership, Default().Membership
	removeAfter, recovers := m.RemoveAfter, m.WithoutMajority.Recovers()
	m.RemoveAfter, m.WithoutMajority = unset.RemoveAfter, unset.WithoutMajority
	switch {
	case m != unset:
		k.Fault("membership", "has settings that apply only to automatic membership", "write nodes: auto, or keep only without_majority and remove_after")
	case !recovers && removeAfter != unset.RemoveAfter:
		k.Fault("membership.remove_after", "has no effect on a list of nodes with without_majority: refuse", "write nodes: auto, choose regroup or witness, or remove it")
	case removeAfter < 0 || removeAfter > maxRemoveAfter:
		k.Fault("membership.remove_after", fmt.Sprintf("%v is not between 3 terms and 1h", removeAfter), "write 10s")
	default:
		k.recoveryHasADeadline()
	}
}

func (k *checker) recoveryHasADeadline() {
	if m := &k.c.Membership; m.RemoveAfter == 0 && m.WithoutMajority.Recovers() {
		k.Fault("membership.remove_after", fmt.Sprintf("0s waits for a missing node for ever, so without_majority: %s could never act", m.WithoutMajority), "write 10s, or without_majority: refuse")
	}
}

// withoutMajority rejects bootstrap settings that contradict membership.without_majority.
func (k *checker) withoutMajority() {
	c, m := k.c, &k.c.Membership
	if m.WithoutMajority.Recovers() && c.Cluster.Single && !c.Nodes.Auto() {
		k.Fault("membership.without_majority", "has no effect with cluster.single: one node is always a majority", "remove it")
	}
	if m.WithoutMajority != Witness {
		return
	}
	const bypass = "would start a cluster without asking the witness"
	if c.Cluster.State == New {
		k.Fault("cluster.state", bypass, "remove --bootstrap or cluster.state: with without_majority: witness the first start needs neither")
	}
	if m.Founder != "" && c.Nodes.Auto() {
		k.Fault("membership.founder", bypass, "remove it: with without_majority: witness the first start needs no founder")
	}
}

// ownMembership validates the membership settings that are specific to this node.
func (k *checker) ownMembership() {
	c, m := k.c, &k.c.Membership
	switch w := c.Node.Weight; {
	case w < 0 || w > maxWeight:
		k.Fault("node.weight", fmt.Sprintf("%d is not between 1 and 1,000,000,000", w), "write a whole number from 1")
	case w != 0 && !c.Nodes.Auto():
		k.Fault("node.weight", "applies only to nodes: auto", "write the weight in this node's entry of nodes")
	}
	k.withoutMajority()
	waits := c.Nodes.Auto() || m.WithoutMajority.Recovers()
	if least := RemoveAfterMin(c.Gossip.Term); waits && m.RemoveAfter > 0 && m.RemoveAfter < least {
		k.Fault("membership.remove_after", fmt.Sprintf("%v is less than 3 terms of %v", m.RemoveAfter, c.Gossip.Term), fmt.Sprintf("write at least %v", least))
	}
	if !c.Nodes.Auto() {
		return
	}
	if c.Cluster.Single {
		k.Fault("cluster.single", "would give every node the whole budget with nodes: auto", "remove it")
	}
	if m.Founder != "" {
		k.name("membership.founder", m.Founder)
	} else if c.Cluster.State == New && m.WithoutMajority != Witness {
		k.Fault("cluster.state", "needs a founder with nodes: auto, or every node would start a cluster with the whole budget", "set membership.founder (--founder) to the same node's name everywhere")
	}
	if m.WaitForSuccessor < 0 {
		k.Fault("membership.wait_for_successor", "is negative", "write 0s or more")
	}
}

// CheckNodeName validates a node name that was set after loading. It is needed only with "nodes:
// auto", because listed names are already validated.
func CheckNodeName(name string) error {
	k := &checker{Report: newReport("")}
	if k.name("node.name", name) {
		return nil
	}
	f := k.Faults()[0]
	return fmt.Errorf("%s; fix: %s", f.What, f.Fix)
}
