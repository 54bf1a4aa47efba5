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

// foundIfRequested starts a new cluster if the operator has named this node as its founder.
// The request may be left over from an earlier start, so the node first looks for a
// cluster, for as long as a former life's loans can run. Loop only.
func (n *Node) foundIfRequested() error {
	if n.joiner == nil {
		return nil
	}
	founder, err := n.bootstrap.read()
	if founder == "true" {
		err = errors.New("with nodes: auto it must contain the name of one node, the founder")
	}
	if n.cfg.Cluster.State == config.New && !n.hadMemory {
		founder = n.cfg.Membership.Founder
	}
	n.joiner.founding = founder == n.cfg.Node.Name
	if err != nil || !n.joiner.founding || n.joiner.sawCluster || time.Since(n.started) < n.cfg.Gossip.Term*3/2 {
		return err
	}
	doc, dir := n.doc.Clone(), ledger.NewDirectory()
	root, err := epoch.Root(doc, dir)
	if err != nil {
		return err
	}
	n.log.Info("founding a new cluster: this node is its founder, and has found no other")
	n.bootstrap.granted = true
	defer func() { n.bootstrap = lateBootstrap{} }()
	return n.adopt(&epoch.Record{Epoch: root, Doc: doc}, dir)
}

// foundingAdvice is the reason why a node that has found no cluster is not ready.
func (j *joiner) foundingAdvice() string {
	const none = "no epoch yet: no running cluster was found; check gossip.seeds. If the cluster is new, or all its nodes are gone, "
	switch {
	case j.founding && j.sawCluster:
		return "no epoch yet: the cluster that this node met no longer answers, so it founds none; if all its nodes are gone, restart this one"
	case j.founding:
		return "no epoch yet: looking for a running cluster for a few seconds, before founding a new one"
	case j.bootstrapFile != "":
		return none + "write one node's name to its " + j.bootstrapFile + " (in Kubernetes: kubectl annotate pod NAME subak.io/bootstrap=NAME)"
	}
	return none + "start one node with --bootstrap --founder NAME, where NAME is its own"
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
		err = n.begin(dir, r.Epoch, r.Doc, &stored, sender{n})
	}
	if err != nil {
		n.log.Error("cannot drop the names of former nodes; restart this node", "err", err)
		return
	}
	old.Retire(now)
	n.renewGates()
	if old.Frozen() {
		n.core.Freeze(n.clock.Now(), wallMillis(), true)
	}
	n.log.Info("dropped the names of former nodes; this node borrows for up to a term", "before", old.Names(), "now", n.core.Names())
}
