package joining

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/node/netcheck"
)

// foreignPeerTTL is how long a peer of another lineage (a separately bootstrapped cluster) counts
// as present after the last contact. Each greeting or connection attempt from the peer restarts
// this period.
const foreignPeerTTL = 30 * time.Second

// OpenAgent creates the lineage agent, which decides when to found, join or leave a cluster. The
// agent may immediately retire the core that Start created, and make the node provisional.
func (l *Manager) OpenAgent() (err error) {
	cfg := l.deps.Config
	c := lineage.Config{
		Name: cfg.Node.Name, Term: cfg.Gossip.Term, RemoveAfter: cfg.Membership.RemoveAfter, Single: cfg.Cluster.Single,
		Wait: cfg.Gossip.Term + cfg.Gossip.Term*time.Duration(cfg.Protocol.Eps)/1_000_000 + cfg.Protocol.Guard,
		File: l.deps.File, Random: rand.Uint64,
	}
	switch cfg.Membership.WithoutMajority {
	case config.Regroup:
		c.Mode = lineage.Regroup
	case config.Witness:
		if l.witness, err = openWitness(l.deps); err != nil {
			return err
		}
		c.Mode, c.Pod = lineage.Witness, l.witness.client.Pod()
	}
	l.agent = lineage.New(l.deps.Now(), c, process{l})
	return nil
}

// runAgent runs the lineage agent if its interval has elapsed, and returns the deadline for the
// next call.
func (l *Manager) runAgent(now int64) (next int64) {
	interval := int64(l.agent.Interval())
	slack := interval / 4 // the main loop usually wakes within this slack for other work, so no extra wakeup is needed
	if now < l.due {
		return l.due + slack
	}
	l.due = max(l.due+interval, now+interval-slack)
	g := l.gossip
	env := lineage.Environment{WallMillis: loop.WallMillis(), Addr: g.Addr(), Founder: l.founder, HadState: l.hadState, SawPacket: g.Overheard(), Leaving: l.deps.Leaving()}
	env.Firewalled = l.deps.Network().MayHideCluster()
	for _, m := range g.Members() {
		// Gossip refuses the peers of other lineages, but the agent must know of them.
		recentlyRefused := m.Refused != "" && time.Since(m.RefusedAt) < foreignPeerTTL
		if netcheck.IsLive(m) || recentlyRefused {
			env.Peers = append(env.Peers, lineage.Peer{Name: m.Name, Addr: m.Addr, Lineage: m.Fingerprint, Outdated: m.Refused == gossip.RefusedOutdated})
		}
	}
	for _, addrs := range g.SeedAddrs() {
		if len(addrs) > 1 {
			env.Services = append(env.Services, addrs)
		}
	}
	l.noteForeign(env.Peers)
	l.agent.Turn(now, env)
	l.logEvents(now)
	return l.due + slack
}

// Inviting is [lineage.Agent.Inviting].
func (l *Manager) Inviting(now int64) bool { return l.agent.Inviting(now) }

// Foreign returns the peers that belong to another lineage, or have left one and not joined this
// node's lineage yet. It is safe for concurrent use.
func (l *Manager) Foreign() []string {
	if names := l.foreign.Load(); names != nil {
		return *names
	}
	return nil
}

func (l *Manager) noteForeign(peers []lineage.Peer) {
	var names []string
	own, before := l.gossip.Fingerprint(), l.Foreign()
	for _, p := range peers {
		// The lineage 0 means none, and a node without a lineage has no foreign peers.
		inOtherLineage := p.Lineage != 0 && p.Lineage != own
		leftOtherLineage := p.Lineage == 0 && slices.Contains(before, p.Name)
		if own != 0 && (inOtherLineage || leftOtherLineage) {
			names = append(names, p.Name)
		}
	}
	l.foreign.Store(&names)
}

// process adapts a Manager to the [lineage.Process] interface.
type process struct{ *Manager }

func (l process) Core() *core.Core {
	if l.joiner != nil {
		return nil
	}
	return l.deps.Core()
}

func (l process) Stop(now int64) {
	before := l.deps.Core()
	before.Accounts().Collect(now)
	l.bootstrap.file = ""
	if err := l.beginProvisional(); err != nil { // the retired core stays, and admits nothing
		l.deps.Log.Error("cannot use the configuration file while this node has no epoch", "err", err)
	}
	if l.gossip == nil {
		return
	}
	l.gossip.SetFingerprint(0)
	l.deps.Log.Warn("leaving the cluster (lineage): this node admits nothing until it has joined another", "lineage", fmt.Sprintf("%016x", before.Epoch().Root))
}

func (l process) Begin(_ int64, s lineage.Start) error { return l.adopt(s) }

func (l process) Send(peer string, packet []byte) { l.gossip.Greet(peer, packet) }

func (l process) ReadWitness(pods bool) { l.witness.read(l.agent, pods) }

func (l process) SwapWitness(version string, record []byte) { l.witness.swap(l.agent, version, record) }

// acceptable returns the gossip members that a joining node may ask for the cluster's
// configuration. It leaves out the members of clusters that this node must not join.
func (l *Manager) acceptable(now int64) (members []gossip.Member) {
	accepts := map[uint64]bool{0: true}
	for _, m := range l.gossip.Members() {
		if _, known := accepts[m.Fingerprint]; !known {
			accepts[m.Fingerprint] = l.agent.Accepts(now, m.Fingerprint)
		}
		if accepts[m.Fingerprint] {
			members = append(members, m)
		}
	}
	return members
}

// Close cancels the requests to the witness. The main loop and the frontends must have stopped.
func (l *Manager) Close() {
	if l.witness != nil {
		l.witness.close(l.agent)
	}
}
