// Package joining determines which cluster a node belongs to, at startup and after a loss of the
// majority.
//
// A lineage is a cluster's identity: the chain of config epochs since its bootstrap. A node gets
// its lineage from its persisted state, from the operator's confirmation that the cluster is new,
// or from its peers. Until then it is provisional, and admits no requests.
//
//	joining.go    Manager, the entry point
//	joiner.go     requests the current epoch from the peers
//	bootstrap.go  bootstrapping through a file
//	lineage.go    I/O for package lineage, which decides when to found, leave or join a lineage
//	witness.go    requests to the witness (the Kubernetes API)
//	status.go     readiness messages and alarms
//
// The node's main loop owns the [Manager]. Only requests to the witness run on other goroutines.
package joining

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/netcheck"
)

// Deps holds the dependencies of a Manager on the node. The functions are called on the main loop.
type Deps struct {
	Config *config.Config // the configuration at startup
	Log    *slog.Logger
	Now    func() int64 // lease clock
	Calls  loop.Calls
	Drops  *status.Drops
	Gaps   durable.Gaps
	// BootstrapFile optionally names a file through which the operator can bootstrap the cluster
	// after startup.
	BootstrapFile string
	// Witness, if set, is used instead of a client for the pod's Kubernetes API server.
	Witness *witness.Client
	// File returns the nodes and budgets of this node's file, as read last.
	File func() *epoch.Document
	// Core returns the current core. Begin replaces it with the core of a new incarnation.
	Core    func() *core.Core
	Begin   func(s lineage.Start, provisional bool) error
	Leaving func() bool
	// Network returns what the node's own tests of the network have found.
	Network func() netcheck.Finding
}

// Manager tracks whether the node belongs to a lineage (a bootstrapped cluster), and joins or
// founds one if it does not.
type Manager struct {
	deps      Deps
	gossip    *gossip.Gossip // nil until Connect
	joiner    *joiner        // non-nil only while the node is provisional
	bootstrap lateBootstrap
	hadState  bool // persisted state was found, but is unusable

	agent   *lineage.Agent
	witness *witnessCalls // nil without a witness
	founder bool          // the operator has asked this node to found a cluster
	due     int64         // time at which the agent runs next
	logged  lineage.Events
	foreign atomic.Pointer[[]string] // see Foreign
}

// New returns the manager for a node that has no core yet. Call Start, OpenAgent and Connect, in
// that order.
func New(deps Deps) *Manager {
	return &Manager{deps: deps, bootstrap: lateBootstrap{file: deps.BootstrapFile}}
}

// Provisional reports whether the node has yet to obtain its cluster's current config epoch.
func (l *Manager) Provisional() bool { return l.joiner != nil }

// Start creates the node's first incarnation. Persisted state takes precedence over the file,
// because the cluster agreed on it. Without persisted state, the file is used only if the operator
// bootstraps the cluster. Otherwise the node requests the epoch from its peers. torn means that a
// state file exists but is corrupt.
func (l *Manager) Start(stored *ledger.Stored, torn bool) error {
	cfg := l.deps.Config
	l.hadState = torn
	if stored != nil || torn || cfg.Membership.WithoutMajority == config.Witness {
		l.bootstrap.file = ""
	}
	if stored != nil {
		dir := ledger.NewDirectory()
		r, err := epoch.Load(stored, dir)
		switch {
		case err == nil:
			return l.deps.Begin(lineage.Start{Record: r, Directory: dir, Stored: stored}, false)
		case errors.Is(err, epoch.ErrNewer):
			return config.FieldError("cluster.data_dir", err, "start the version that wrote it, or a later one")
		}
		l.hadState = true
		l.deps.Log.Error("starting without persisted state: the stored epoch cannot be read", "err", err)
	}
	// By bootstrapping, the operator asserts that no earlier state exists. An unreadable state file
	// shows that earlier state did exist, so the node does not bootstrap in that case.
	assertsNewCluster := cfg.Cluster.State == config.New && !l.hadState && !cfg.Nodes.Auto()
	if bootstrap := assertsNewCluster || cfg.Cluster.Single; !bootstrap {
		return l.beginProvisional()
	}
	s, err := rootStart(l.deps.File())
	if err != nil {
		return err
	}
	s.Bootstrap = true
	return l.deps.Begin(s, false)
}

// beginProvisional starts an incarnation without an epoch. Its core only provides the status, and
// limiters that admit nothing.
func (l *Manager) beginProvisional() error {
	l.joiner = newJoiner(l.deps.Config.Cluster.Name)
	l.joiner.bootstrapFile = l.bootstrap.file
	s, err := rootStart(l.deps.File())
	if err != nil {
		return err
	}
	return l.deps.Begin(s, true)
}

// adopt makes the node part of the cluster that s describes, by starting a core with that cluster's
// configuration. The node then stops looking for a cluster to join.
func (l *Manager) adopt(s lineage.Start) error {
	j := l.joiner
	l.joiner = nil
	if err := l.deps.Begin(s, false); err != nil {
		l.joiner = j
		return err
	}
	e, what := s.Record.Epoch, "joined: received the epoch in force from the cluster"
	switch {
	case s.Bootstrap:
		what = "founding a new cluster: no other was found"
	case s.Stored != nil:
		what = "continuing with the stored state of this node's cluster (lineage)"
	}
	l.gossip.SetFingerprint(e.Root)
	l.deps.Log.Info(what, "epoch", e.ID.String(), "lineage", fmt.Sprintf("%016x", e.Root))
	return nil
}

// rootStart returns the parameters for starting a new lineage (a newly bootstrapped cluster) whose
// first config epoch is doc. All nodes derive the same lineage ID from the same document.
func rootStart(doc *epoch.Document) (lineage.Start, error) {
	doc, dir := doc.Clone(), ledger.NewDirectory() // the core keeps the document
	e, err := epoch.Root(doc, dir)
	return lineage.Start{Record: &epoch.Record{Epoch: e, Doc: doc}, Directory: dir}, err
}

// Connect gives the manager access to gossip.
func (l *Manager) Connect(g *gossip.Gossip) { l.gossip = g }

// seekEvery is the interval, in ns, at which a provisional node checks the gossip members.
const seekEvery = int64(100 * time.Millisecond)

// Turn runs the lineage agent, which decides when to found, join or leave a cluster. While the node
// has not joined one, Turn also requests the config epoch from the peers. It may replace the core,
// and returns the time at which to call it again.
func (l *Manager) Turn(now int64) (next int64) {
	next = l.runAgent(now)
	if l.joiner == nil {
		return next
	}
	was := l.joiner.state()
	l.joiner.duplicate, l.joiner.network = l.duplicateHint(), l.deps.Network()
	target, response := l.joiner.turn(now, l.acceptable(now))
	if response != nil {
		err := l.agent.Join(now, response, l.joiner.dir)
		if err == nil {
			return now
		}
		l.joiner.refuse(err)
	}
	if target != "" {
		if err := l.gossip.SendTo(target, l.joiner.enc.LineageWanted()); err != nil {
			l.deps.Drops.Count("not-sent")
		}
	}
	if l.joiner.state() != was {
		l.deps.Log.Warn(l.provisionalReason(now).String())
	}
	return min(next, now+seekEvery)
}

// Receive handles or drops the packets that must not reach the core, and reports whether m was such
// a packet.
func (l *Manager) Receive(now int64, m gossip.Message) (taken bool) {
	drop := ""
	switch {
	case m.Via == gossip.Greeting:
		if !l.agent.Receive(now, m.From, m.Packet) {
			drop = "greeting-malformed"
		}
	case l.joiner != nil:
		drop = l.joiner.receive(now, m)
	case l.forCore(m):
		return false
	default:
		drop = "provisional"
	}
	if drop != "" {
		l.deps.Drops.Count(drop)
	}
	return true
}

// forCore reports whether a packet may be passed to the core. A peer that has not joined a cluster
// may send only a request for the cluster's epoch. Any other peer must belong to this node's
// lineage (cluster identity), since packets from another lineage may still be queued after this
// node has joined.
func (l *Manager) forCore(m gossip.Message) bool {
	if m.Fingerprint == 0 {
		h, err := wire.Peek(m.Packet)
		return err == nil && h.Kind == wire.KindLineageWanted
	}
	return m.Fingerprint == l.deps.Core().Epoch().Root
}
