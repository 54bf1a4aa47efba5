package node

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/lineage"
)

// strangerFor is how long a peer of another lineage counts as present after it was met. Its
// greetings and calls renew that.
const strangerFor = 30 * time.Second

// lineages is the shell of package lineage, which decides when this process founds, leaves or
// joins one. It is owned by the loop.
type lineages struct {
	n       *Node
	agent   *lineage.Agent
	witness *witnessCalls // nil without a witness
	founder bool          // the operator has asked this node to found a cluster
	due     int64         // of the agent's next turn
	logged  lineage.Events
}

// openLineages makes the agent. The core must exist, and gossip must not yet.
func (n *Node) openLineages() (err error) {
	l, cfg := &n.lineages, n.cfg
	l.n = n
	c := lineage.Config{
		Name: cfg.Node.Name, Term: cfg.Gossip.Term, RemoveAfter: cfg.Membership.RemoveAfter, Single: cfg.Cluster.Single,
		Wait: cfg.Gossip.Term + cfg.Gossip.Term*time.Duration(cfg.Protocol.Eps)/1_000_000 + cfg.Protocol.Guard,
		File: func() *epoch.Document { return n.doc }, Random: rand.Uint64,
	}
	switch cfg.Membership.WithoutMajority {
	case config.Regroup:
		c.Mode = lineage.Regroup
	case config.Witness:
		if l.witness, err = openWitness(cfg.Cluster.Name); err != nil {
			return err
		}
		c.Mode, c.Pod = lineage.Witness, l.witness.client.Pod()
	}
	l.agent = lineage.New(n.clock.Now(), c, l)
	return nil
}

// turn runs the agent if that is due, and returns when it is due next.
func (l *lineages) turn(now int64) (next int64) {
	if now < l.due {
		return l.due
	}
	l.due = now + int64(l.agent.Interval())
	g := l.n.gossip
	news := lineage.News{WallMillis: wallMillis(), Addr: g.Addr(), Founder: l.founder, Overheard: g.Overheard(), Leaving: l.n.leaving.Load()}
	for _, m := range g.Members() {
		if m.Refused == "" && (m.State == gossip.Alive || m.State == gossip.Suspect) || m.Refused != "" && time.Since(m.RefusedAt) < strangerFor {
			news.Peers = append(news.Peers, lineage.Peer{Name: m.Name, Addr: m.Addr, Lineage: m.Fingerprint, Greets: m.Greets})
		}
	}
	for _, addrs := range g.SeedAddrs() {
		if len(addrs) > 1 {
			news.Services = append(news.Services, addrs)
		}
	}
	l.agent.Turn(now, news)
	l.logEvents(now)
	return l.due
}

// Core implements [lineage.Process], as do the methods below.
func (l *lineages) Core() *core.Core {
	if l.n.joiner != nil {
		return nil
	}
	return l.n.core
}

func (l *lineages) Stop(now int64) {
	n, before := l.n, l.n.core
	before.CollectUsage(now)
	n.bootstrap.file, n.trial = "", trial{}
	if err := n.beginProvisional(); err != nil { // the retired core stays, and admits nothing
		n.log.Error("cannot use the configuration file while this node has no epoch", "err", err)
	}
	if n.gossip == nil {
		return
	}
	n.replaced(before)
	n.gossip.SetFingerprint(0)
	n.log.Warn("leaving the lineage: this node admits nothing until it is in another", "lineage", fmt.Sprintf("%016x", before.Epoch().Root))
}

func (l *lineages) Begin(_ int64, s lineage.Start) error { return l.n.adopt(s) }

func (l *lineages) Greet(peer string, packet []byte) { l.n.gossip.Greet(peer, packet) }

func (l *lineages) Look(pods bool) { l.witness.look(l, pods) }

func (l *lineages) Swap(version string, record []byte) { l.witness.swap(l, version, record) }

// acceptable returns the members that a provisional node may ask for the epoch.
func (l *lineages) acceptable(now int64) (members []gossip.Member) {
	accepts := map[uint64]bool{0: true}
	for _, m := range l.n.gossip.Members() {
		if _, known := accepts[m.Fingerprint]; !known {
			accepts[m.Fingerprint] = l.agent.Accepts(now, m.Fingerprint)
		}
		if accepts[m.Fingerprint] {
			members = append(members, m)
		}
	}
	return members
}

// rootStart is the first life under the file, in a lineage that every node derives alike.
func rootStart(doc *epoch.Document) (lineage.Start, error) {
	doc, dir := doc.Clone(), ledger.NewDirectory() // the core keeps the document
	e, err := epoch.Root(doc, dir)
	return lineage.Start{Record: &epoch.Record{Epoch: e, Doc: doc}, Directory: dir}, err
}
