package node

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/lineage"
)

// This file is the shell's part of "nodes: auto"; package member makes the decisions.

// makeAuto turns the document of a file with "nodes: auto" into the first epoch of a
// cluster that this node founds. Running clusters use [epoch.Document.Over].
func makeAuto(d *epoch.Document, cfg *config.Config) *epoch.Document {
	m := &cfg.Membership
	d.Auto = &epoch.Auto{MaxNodes: m.MaxNodes, JoinsPerSecond: m.JoinsPerSecond, RemoveAfter: m.RemoveAfter}
	return d.WithNodes([]epoch.Node{{Name: cfg.Node.Name, Weight: cmp.Or(cfg.Node.Weight, 1)}})
}

// checkAuto refuses what a partial file can get past its own checks.
func (n *Node) checkAuto(d *epoch.Document) error {
	if d == nil || d.Auto == nil {
		return nil
	}
	if least := config.RemoveAfterMin(n.cfg.Gossip.Term); d.Auto.RemoveAfter != 0 && d.Auto.RemoveAfter < least {
		return fmt.Errorf("membership.remove_after: %v is less than 3 terms; fix: write at least %v", d.Auto.RemoveAfter, least)
	}
	if w := n.cfg.Membership.WithoutMajority; d.Auto.RemoveAfter == 0 && w.Recovers() {
		return fmt.Errorf("membership.remove_after: with 0s, without_majority: %s could never act; fix: write 10s", w)
	}
	if n.cfg.Cluster.Single {
		return errors.New("nodes: auto does not go with cluster.single; fix: restart this node without it, on the same data directory")
	}
	d = d.Clone()
	if d.Canonical(); slices.ContainsFunc(d.Budgets, func(b epoch.Budget) bool { return b.Spec.Floors != nil || b.Spec.Caps != nil }) {
		return errors.New("cells name nodes, which come and go with nodes: auto; fix: remove the cells")
	}
	return nil
}

// readFounder notes whether the operator has named this node as the founder. Loop only.
func (n *Node) readFounder() error {
	if n.joiner == nil {
		n.lineages.founder = false
		return nil
	}
	founder, err := n.bootstrap.read()
	if founder == "true" {
		err = errors.New("with nodes: auto it must contain the name of one node, the founder")
	}
	if n.cfg.Cluster.State == config.New && !n.hadMemory {
		founder = n.cfg.Membership.Founder
	}
	n.lineages.founder = err == nil && founder == n.cfg.Node.Name
	return err
}

// pollEvery is how often a caller that waits for the roster asks the loop.
const pollEvery = 50 * time.Millisecond

// automatic reports whether the members change the roster themselves.
func (n *Node) automatic() bool { return n.force.Load().auto != nil }

// rosterPatience is how long an operator's change waits for a change of the roster.
const rosterPatience = 3 * time.Second

// waitsForRoster reports whether a change was refused only for the moment.
func (n *Node) waitsForRoster(err error) bool {
	_, underWay := errors.AsType[*change.UnderWayError](err)
	return underWay && n.automatic()
}

// namesToMeet is how many new names a core may meet before it is replaced. It is random, so
// that nodes that started together do not replace theirs together.
func namesToMeet() int { return wire.MaxLearned/2 + rand.IntN(wire.MaxLearned/4) }

// shedNames replaces the core once it has met too many names, because it keeps memory for
// each. To the peers that is a restart with memory. Loop only.
func (n *Node) shedNames(now int64) {
	old := n.core
	if !n.automatic() || old.Names() <= n.namesMost || !old.Ledger().MayEdit() || n.leaving.Load() {
		return
	}
	stored, dir := old.Ledger().Stored(), ledger.NewDirectory()
	r, err := epoch.Load(&stored, dir)
	if err == nil {
		old.CollectUsage(now)
		old.Retire(now) // it saves its counts, so it must come first
		err = n.begin(lineage.Start{Record: r, Directory: dir, Stored: &stored, Inherited: [][]byte{old.Counts()}}, sender{n})
	}
	if err != nil {
		n.log.Error("cannot drop the names of former nodes; restart this node", "err", err)
		return
	}
	n.replaced(old)
	n.log.Info("dropped the names of former nodes; this node borrows for up to a term", "before", old.Names(), "now", n.core.Names())
}
