// Package joining finds the lineage that a node belongs to: from its saved state, from the
// operator's word that the cluster is new, or from its peers. Until then the node is
// provisional. It is also the shell of package lineage, which decides when a running process
// founds, leaves or joins one.
//
// The loop owns a [Manager]. Only the requests to the witness run beside it.
package joining

import (
	"errors"
	"fmt"
	"log/slog"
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
	"github.com/subak-io/subak/internal/model/epoch"
)

// Deps is what the shell needs of its node. The functions are called on the loop.
type Deps struct {
	Config *config.Config // as at the start
	Log    *slog.Logger
	Now    func() int64 // lease clock
	Calls  loop.Calls
	Drops  *status.Drops
	// BootstrapFile, if set, may declare the cluster new after the start.
	BootstrapFile string
	// Witness, if set, replaces the API server of this process's pod.
	Witness *witness.Client
	// File returns the nodes and budgets of this node's file, as read last.
	File func() *epoch.Document
	// Core returns the present core, and Begin replaces it by that of a new life.
	Core    func() *core.Core
	Begin   func(s lineage.Start, provisional bool) error
	Leaving func() bool
}

// Manager knows whether the node is in a lineage, and takes it into one.
type Manager struct {
	deps      Deps
	gossip    *gossip.Gossip // nil until Connect
	joiner    *joiner        // while the epoch in force is not known, else nil
	bootstrap lateBootstrap
	hadState  bool // a durable state was found that cannot be used

	agent   *lineage.Agent
	witness *witnessCalls // nil without a witness
	founder bool          // the operator has asked this node to found a cluster
	due     int64         // of the agent's next turn
	logged  lineage.Events
}

// New returns the shell of a node that has no core yet. Call Start, OpenAgent and Connect, in
// that order.
func New(deps Deps) *Manager {
	return &Manager{deps: deps, bootstrap: lateBootstrap{file: deps.BootstrapFile}}
}

// Provisional reports that the epoch in force is not known.
func (l *Manager) Provisional() bool { return l.joiner != nil }

// Start begins the first life. The saved state wins over the file, because the cluster agreed
// on it. Without saved state the file counts only when the operator bootstraps the cluster.
// Otherwise the node asks its peers. torn says that there was a state which cannot be read.
func (l *Manager) Start(stored *ledger.Stored, torn bool) error {
	cfg := l.deps.Config
	if l.hadState = torn; stored != nil || torn || cfg.Membership.WithoutMajority == config.Witness {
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
		l.deps.Log.Error("starting without memory: the stored epoch cannot be read", "err", err)
	}
	// To bootstrap is the operator's word that no memory can be missing. A file that cannot be
	// read shows that it is wrong: there was a memory.
	if bootstrap := cfg.Cluster.State == config.New && !l.hadState && !cfg.Nodes.Auto() || cfg.Cluster.Single; !bootstrap {
		return l.beginProvisional()
	}
	s, err := rootStart(l.deps.File())
	if err != nil {
		return err
	}
	s.Bootstrap = true
	return l.deps.Begin(s, false)
}

// beginProvisional leaves the node without an epoch. Its core is only for the status, and for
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

// adopt begins a life in a lineage, which ends the provisional stage.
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
		what = "continuing with what this node remembers of its lineage"
	}
	l.gossip.SetFingerprint(e.Root)
	l.deps.Log.Info(what, "epoch", e.ID.String(), "lineage", fmt.Sprintf("%016x", e.Root))
	return nil
}

// rootStart is the first life under the file, in a lineage that every node derives alike.
func rootStart(doc *epoch.Document) (lineage.Start, error) {
	doc, dir := doc.Clone(), ledger.NewDirectory() // the core keeps the document
	e, err := epoch.Root(doc, dir)
	return lineage.Start{Record: &epoch.Record{Epoch: e, Doc: doc}, Directory: dir}, err
}

// Connect gives the shell the network.
func (l *Manager) Connect(g *gossip.Gossip) { l.gossip = g }

// seekEvery is the time between two looks at the members while provisional, ns.
const seekEvery = int64(100 * time.Millisecond)

// Turn runs the agent, and asks the peers while the node is provisional. It may replace the
// core, and returns when to call again.
func (l *Manager) Turn(now int64) (next int64) {
	if next = l.runAgent(now); l.joiner == nil {
		return next
	}
	was := l.joiner.state()
	l.joiner.duplicate = l.duplicateHint()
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
		l.deps.Log.Warn(l.provisionalReason(now))
	}
	return min(next, now+seekEvery)
}

// Receive takes the packets that are not for the core, and reports whether m was one.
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

// forCore reports whether the core may see a packet. A provisional peer may only ask
// for the lineage. Packets of another lineage can still be in the inbox after this node
// has joined.
func (l *Manager) forCore(m gossip.Message) bool {
	if m.Fingerprint == 0 {
		h, err := wire.Peek(m.Packet)
		return err == nil && h.Kind == wire.KindLineageWanted
	}
	return m.Fingerprint == l.deps.Core().Epoch().Root
}
