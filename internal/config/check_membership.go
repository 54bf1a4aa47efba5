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

// RemoveAfterMin is the shortest membership.remove_after for a term. A new life needs
// time to be heard, and an Envoy's quota must fit into what is left of a lease.
func RemoveAfterMin(term time.Duration) time.Duration { return 3 * term }

// membership checks the rules that the whole cluster shares.
func (k *checker) membership() {
	m := &k.c.Membership
	if !k.c.Nodes.Auto() {
		if *m != Default().Membership && !k.Bad("nodes") {
			k.Fault("membership", "applies only to automatic membership", "write nodes: auto, or remove it")
		}
		return
	}
	if m.MaxNodes < 2 || m.MaxNodes > maxAutoNodes {
		k.Fault("membership.max_nodes", fmt.Sprintf("%d is not between 2 and %d", m.MaxNodes, maxAutoNodes), "write 100")
	}
	if m.JoinsPerSecond < 1 || m.JoinsPerSecond > ledger.GuestsMax {
		k.Fault("membership.joins_per_second", fmt.Sprintf("%d is not between 1 and %d", m.JoinsPerSecond, ledger.GuestsMax), "write 8")
	}
	if m.RemoveAfter < 0 || m.RemoveAfter > maxRemoveAfter {
		k.Fault("membership.remove_after", fmt.Sprintf("%v is not between 0s and 1h", m.RemoveAfter), "write 10s")
	}
	if i := slices.IndexFunc(k.c.Budgets, func(b Budget) bool { return len(b.Cells) > 0 }); i >= 0 {
		k.Fault(fmt.Sprintf("budgets[%d].cells", i), "name nodes, which come and go with nodes: auto", "remove the cells, or list the nodes")
		k.c.Budgets[i].Cells = nil
	}
}

// ownMembership checks how this node takes part.
func (k *checker) ownMembership() {
	c, m := k.c, &k.c.Membership
	switch w := c.Node.Weight; {
	case w < 0 || w > maxWeight:
		k.Fault("node.weight", fmt.Sprintf("%d is not between 1 and 1,000,000,000", w), "write a whole number from 1")
	case w != 0 && !c.Nodes.Auto():
		k.Fault("node.weight", "applies only to nodes: auto", "write the weight in this node's entry of nodes")
	}
	if !c.Nodes.Auto() {
		return
	}
	if c.Cluster.Single {
		k.Fault("cluster.single", "would give every node the whole budget with nodes: auto", "remove it")
	}
	if m.Founder != "" {
		k.name("membership.founder", m.Founder)
	} else if c.Cluster.State == New {
		k.Fault("cluster.state", "needs a founder with nodes: auto, or every node would start a cluster with the whole budget", "set membership.founder (--founder) to the same node's name everywhere")
	}
	if least := RemoveAfterMin(c.Gossip.Term); m.RemoveAfter > 0 && m.RemoveAfter < least {
		k.Fault("membership.remove_after", fmt.Sprintf("%v is less than 3 terms of %v", m.RemoveAfter, c.Gossip.Term), fmt.Sprintf("write at least %v", least))
	}
	if m.WaitForSuccessor < 0 {
		k.Fault("membership.wait_for_successor", "is negative", "write 0s or more")
	}
}

// CheckNodeName checks a name that was set after loading. With a list, being listed is enough.
func CheckNodeName(name string) error {
	k := &checker{Report: newReport("")}
	if k.name("node.name", name) {
		return nil
	}
	f := k.Faults()[0]
	return fmt.Errorf("%s; fix: %s", f.What, f.Fix)
}
