// Package lineage decides which lineage a process belongs to. A lineage is a first epoch and
// its descendants. The ledger keeps the sum within one lineage; this package keeps it at one
// lineage for a cluster, and replaces one that has lost its majority.
//
//	founder.go     the first start of "nodes: auto"
//	merge.go       two lineages meet, and one yields
//	regroup.go     processes without a majority stop and found a lineage together
//	witness.go     the record that makes this strict, and outlives all processes
//	neighbours.go  how processes learn each other's state, whatever their lineages
//
// A process either runs a core or is stopped. A stopped one admits nothing, and asks its peers
// for an epoch.
//
// # Driving an agent
//
// The shell calls [Agent.Turn] every [Agent.Interval], and passes on greetings
// ([Agent.Receive]) and the witness's answers ([Agent.OnRead], [Agent.OnSwapped]). While the
// process is stopped, it fetches an epoch from a running peer whose lineage the agent
// [Agent.Accepts], and gives it to [Agent.Join]. The agent acts through [Process].
//
// One goroutine owns an Agent. It is told the time, in nanoseconds of the lease clock.
package lineage

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Mode says what processes do when their lineage has no majority. Its values are sent to peers.
type Mode uint8

// The modes.
const (
	Refuse  Mode = iota // wait for the missing nodes, or for an operator
	Regroup             // take the missing nodes for dead
	Witness             // ask the witness whether they are
)

// Config configures an agent.
type Config struct {
	Name string
	Mode Mode
	// Pod is the name under which the witness lists this process.
	Pod string
	// Term is that of loans. Wait is longer by the drift margin.
	Term, Wait time.Duration
	// RemoveAfter is how long a majority may be missing before the processes regroup.
	RemoveAfter time.Duration
	// Single says that the process is a cluster of its own, and never yields.
	Single bool
	// File returns the document of this node's configuration. With automatic membership its
	// roster is this node alone.
	File func() *epoch.Document
	// Random returns numbers that no other process draws.
	Random func() uint64
}

// Process is what an agent acts on. Its methods must not call the agent.
type Process interface {
	// Core returns the running core, or nil while the process is stopped.
	Core() *core.Core
	// Stop drops the core, which the agent has retired. It leaves the data directory as it is.
	Stop(now int64)
	// Begin makes the core of a new life.
	Begin(now int64, s Start) error
	// Send sends a packet to a peer of any lineage. It may be lost.
	Send(peer string, packet []byte)
	// ReadWitness reads the witness's record, and then its list of pods if asked to. Swap replaces the
	// record if it still has that version. Exactly one answer must follow each, if only an error.
	ReadWitness(pods bool)
	SwapWitness(version string, record []byte)
}

// Start is what a life begins with.
type Start struct {
	// Record is the epoch, with the names of Directory.
	Record    *epoch.Record
	Directory *ledger.Directory
	// Stored is this node's memory of that lineage, or nil.
	Stored *ledger.Stored
	// Bootstrap says that this node has had no life in the lineage, which is new.
	Bootstrap bool
	// Above is the highest incarnation of the process's earlier lives.
	Above uint64
	// Inherited is for [core.Usage].
	Inherited [][]byte
}

// Peer is another process that gossip has met lately.
type Peer struct {
	Name, Addr string
	Lineage    uint64 // as announced; 0 while it is stopped
	HasAgent   bool   // false for a release that has no agent
}

// Environment is what the shell knows at a turn.
type Environment struct {
	WallMillis uint64 // only orders lineages by age
	Addr       string // of this process
	Peers      []Peer
	// Services are the addresses of each seed that resolves to several. Such a name stands for
	// the processes that are alive.
	Services [][]string
	// Founder says that the operator has asked this process to found a cluster.
	Founder bool
	// SawPacket says that a packet of some lineage has arrived since the process began.
	SawPacket bool
	// Leaving says that the process is about to end.
	Leaving bool
}

// Agent makes the decisions of one process.
type Agent struct {
	cfg        Config
	process    Process
	env        Environment
	neighbours neighbours
	majority   majority
	retained   retained
	founder    founder
	rival      rival
	group      group
	witness    witness
	events     Events
}

// retained is what a stopped process remembers of its last life.
type retained struct {
	state    *ledger.Stored
	snapshot snapshot
	document *epoch.Document
	at       int64 // when it stopped
	held     bool  // the memory is from disk, and the lineage may have been replaced since
}

// New returns the agent of a process that has just started, with the core from its disk or
// with none.
func New(now int64, cfg Config, p Process) *Agent {
	a := &Agent{cfg: cfg, process: p, neighbours: newNeighbours(cfg.Random()), majority: majority{lostAt: now}, founder: founder{since: now}}
	// Rule "witness-disk". A list is replaced only with all its nodes present, so its disks
	// are never left behind.
	//mutant:witness-disk set false
	if c := p.Core(); c != nil && cfg.Mode == Witness && c.Document().Auto != nil {
		a.stop(now)
		a.retained.held = true
	}
	return a
}

// Interval is the time between two turns.
func (a *Agent) Interval() time.Duration { return a.cfg.Term / 6 }

// Turn asks the peers for their state, and acts on the answers so far.
func (a *Agent) Turn(now int64, env Environment) {
	a.env = env
	a.neighbours.expire(now - int64(a.cfg.Term))
	a.followMajority(now)
	a.founder.observe(&env)
	a.merge(now)
	a.standAside(now)
	a.regroup(now)
	a.foundIfRequested(now)
	a.keepRecord(now)
	a.pollPeers(now)
}

// lineage is that of the running core, or 0.
func (a *Agent) lineage() uint64 {
	if c := a.process.Core(); c != nil {
		return c.Epoch().Root
	}
	return 0
}

// stop ends the running life, and keeps what a later one may need.
func (a *Agent) stop(now int64) {
	c := a.process.Core()
	if c == nil {
		return
	}
	state := c.Ledger().Stored()
	c.Retire(now)
	a.retained = retained{state: &state, snapshot: a.snapshotOf(c), document: c.Document(), at: now}
	a.majority.since = 0
	a.process.Stop(now)
}

// begin starts a life, which counts all that the last one knew to be spent (rule "counts-follow").
func (a *Agent) begin(now int64, s Start) error {
	if a.retained.state != nil {
		//mutant:counts-follow drop
		s.Inherited = append(s.Inherited, a.retained.snapshot.Counts)
		s.Above = a.retained.state.Incarnation
	}
	if err := a.process.Begin(now, s); err != nil {
		return err
	}
	a.retained, a.rival, a.group, a.founder = retained{}, rival{}, group{}, founder{met: true}
	return nil
}

// resume continues in the kept lineage, as after a restart with memory.
func (a *Agent) resume(now int64) error {
	dir := ledger.NewDirectory()
	r, err := epoch.Load(a.retained.state, dir)
	if err != nil {
		return err
	}
	return a.begin(now, Start{Record: r, Directory: dir, Stored: a.retained.state})
}

// Accepts reports whether the stopped process may join a lineage now.
func (a *Agent) Accepts(now int64, lineage uint64) bool {
	if a.env.Leaving || a.witness.founding != nil {
		return false
	}
	a.neighbours.expire(now - int64(a.cfg.Term))
	if best := a.neighbours.best(a.group.pledge); best != nil {
		return best.Lineage == lineage
	}
	switch {
	case a.group.pledge != 0: // rule "stop-first": the peer may have stopped since it was heard
		return false
	case a.rival.yielded != 0 && a.rival.yielded == lineage:
		return true
	}
	return a.retained.state == nil || a.retained.snapshot.Lineage == lineage
}

// Join begins a life under the epoch of a running peer. It does nothing unless the agent
// accepts that lineage.
func (a *Agent) Join(now int64, r *epoch.Record, dir *ledger.Directory) error {
	root := r.Epoch.Root
	if !a.Accepts(now, root) {
		return nil
	}
	if a.retained.state != nil && a.retained.snapshot.Lineage == root {
		return a.resume(now)
	}
	pledge, yielded := a.group.pledge, a.rival.yielded
	invited := a.neighbours.invites(root, pledge)
	// The nodes of a list cannot confirm each other before most of them have a life.
	if err := a.begin(now, Start{Record: r, Directory: dir, Bootstrap: invited && r.IsRoot() && r.Doc.Auto == nil}); err != nil {
		return err
	}
	switch {
	case invited:
		a.regrouped(now, a.neighbours.best(pledge).FromFile)
	case yielded != 0:
		a.events.Merges++
	}
	return nil
}
