// Package lineage decides which lineage a process belongs to. A lineage is a cluster's identity
// since bootstrap: a first config epoch and its descendants. Package ledger enforces each limit
// within one lineage, so two lineages could admit it twice. This package keeps a cluster at one
// lineage, and replaces a lineage that has lost its majority.
//
//	founder.go     bootstrapping a cluster with "nodes: auto"
//	firststart.go  bootstrapping a static list whose nodes all lack state
//	majority.go    tracking whether the lineage has a majority
//	merge.go       when two lineages meet, one yields to the other
//	regroup.go     processes without a majority stop and bootstrap a new lineage together
//	witness.go     an external record (Kubernetes) that makes regrouping safe, and survives all processes
//	neighbours.go  polling the state of peers, whatever their lineages
//	snapshot.go    the configuration and counts that a lineage passes to its successor
//
// A process either runs a core (package core) or is stopped. A stopped process admits nothing, and
// requests an epoch from its peers.
//
// # Driving an agent
//
// The I/O layer calls [Agent.Turn] every [Agent.Interval], and passes on peers' messages
// ([Agent.Receive]) and the witness's responses ([Agent.OnRead], [Agent.OnSwapped]). While the
// process is stopped, the I/O layer fetches an epoch from a running peer whose lineage the agent
// [Agent.Accepts], and passes it to [Agent.Join]. The agent acts through [Process].
//
// One goroutine owns an Agent. The caller supplies the time, in nanoseconds of the lease clock.
package lineage

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Mode says what the processes do when their cluster has lost its majority. Its values are sent to
// peers.
type Mode uint8

// The modes.
const (
	Refuse  Mode = iota // wait for the missing nodes, or for an operator
	Regroup             // assume that the missing nodes are dead
	Witness             // ask the Kubernetes API whether the missing nodes are dead
)

// Config configures an agent.
type Config struct {
	Name string
	Mode Mode
	// Pod is this process's name in the pod list of the Kubernetes API (the witness).
	Pod string
	// Term is the duration of a loan. Wait is Term plus the margin for clock drift.
	Term, Wait time.Duration
	// RemoveAfter is how long a majority may be missing before the remaining processes bootstrap a
	// new cluster together (regroup).
	RemoveAfter time.Duration
	// Single means that the process is a single-node cluster, and never stops in order to join
	// another lineage.
	Single bool
	// File returns the document of this node's configuration. With automatic membership its
	// roster is this node alone.
	File func() *epoch.Document
	// Random returns random numbers that are unique across processes.
	Random func() uint64
}

// Process is the interface through which an Agent controls the node that it runs in. Its methods
// must not call the Agent.
type Process interface {
	// Core returns the running core, or nil while the process is stopped.
	Core() *core.Core
	// Stop discards the core, whose limiters the agent has already stopped. It leaves the data
	// directory as it is.
	Stop(now int64)
	// Begin creates the core for a new incarnation.
	Begin(now int64, s Start) error
	// Send sends a packet to a peer of any lineage, best effort.
	Send(peer string, packet []byte)
	// ReadWitness reads the cluster's record from the Kubernetes API (the witness) and then, if
	// pods is set, the list of pods. SwapWitness replaces the record if it still has the given
	// version. Each call must be followed by exactly one call of [Agent.OnRead] or
	// [Agent.OnSwapped], even if it fails.
	ReadWitness(pods bool)
	SwapWitness(version string, record []byte)
}

// Start holds the initial state of a new incarnation.
type Start struct {
	// Record is the config epoch. Its node ids refer to Directory.
	Record    *epoch.Record
	Directory *ledger.Directory
	// Stored is this node's persisted state in that lineage, or nil.
	Stored *ledger.Stored
	// Bootstrap means that the lineage is new, and this node has never run in it.
	Bootstrap bool
	// Above is the highest incarnation number that this process has used so far. The new one must
	// be higher.
	Above uint64
	// Inherited holds the spent daily and monthly totals from earlier bootstraps of the cluster,
	// for [core.Usage].
	Inherited [][]byte
	// Group lists the peers that will join the lineage, if this process founds it by regrouping.
	Group []string
}

// Peer is another process that the gossip layer has seen recently.
type Peer struct {
	Name, Addr string
	Lineage    uint64 // as the peer announces it; 0 while the peer is stopped
	Outdated   bool   // gossip refuses the peer as too old, so it could not join a new lineage
}

// Environment is the input that the I/O layer supplies with each call of [Agent.Turn].
type Environment struct {
	WallMillis uint64 // used only to order lineages by age
	Addr       string // this process's gossip address
	Peers      []Peer
	// Services holds, for each seed name that resolves to several addresses, the list of those
	// addresses. Such a name is assumed to list all running processes, as a Kubernetes Service
	// does.
	Services [][]string
	// Founder means that the operator has told this process to bootstrap a cluster.
	Founder bool
	// HadState means that the process has found persisted state that it cannot use.
	HadState bool
	// SawPacket means that a packet from any running cluster has arrived since the process started.
	SawPacket bool
	// Firewalled means that seeds answer by one protocol only, or that this is still being tested. The
	// missing majority may then be running.
	Firewalled bool
	// Leaving means that the process is shutting down.
	Leaving bool
}

// Agent makes the lineage decisions of one process.
type Agent struct {
	cfg        Config
	process    Process
	env        Environment
	neighbours neighbours
	majority   majority
	retained   retained
	founder    founder
	first      firstStart
	rival      rival
	group      group
	witness    witness
	events     Events
}

// retained is the state that a stopped process keeps from its last incarnation.
type retained struct {
	state    *ledger.Stored
	snapshot snapshot
	document *epoch.Document
	at       int64 // when the process stopped
	unused   bool  // the state was loaded from disk, and its lineage may have been replaced since
}

// New returns the agent of a process that has just started, either with a core restored from disk
// or with none.
func New(now int64, cfg Config, p Process) *Agent {
	a := &Agent{cfg: cfg, process: p, neighbours: newNeighbours(cfg.Random()), majority: majority{lostAt: now}, founder: founder{since: now}}
	// If Kubernetes acts as the witness, the cluster may have been bootstrapped again while this
	// node was down. So the node does not resume from its disk until it has seen a peer that runs
	// the same lineage (rule "witness-disk"). A static node list is exempt: its lineage is replaced
	// only with all nodes present, so no disk is left with an old lineage.
	//mutant:witness-disk set false
	if c := p.Core(); c != nil && cfg.Mode == Witness && c.Document().Auto != nil {
		a.stop(now)
		a.retained.unused = true
	}
	return a
}

// Interval returns the time between two calls of [Agent.Turn].
func (a *Agent) Interval() time.Duration { return a.cfg.Term / 6 }

// Turn acts on the peers' responses so far, and polls the peers for their state.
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

// Inviting reports whether the processes of a group may still be joining the lineage that this one has bootstrapped.
// They can do so only under its first epoch.
func (a *Agent) Inviting(now int64) bool {
	return now < a.group.inviteUntil && a.cfg.File().Auto != nil
}

// lineage returns the id of the cluster bootstrap (lineage) to which the running core belongs, or 0
// if the process is stopped.
func (a *Agent) lineage() uint64 {
	if c := a.process.Core(); c != nil {
		return c.Epoch().Root
	}
	return 0
}

// stop ends the running incarnation, and retains the state that a later one may need.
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

// begin starts an incarnation. It inherits all allowance counts of the previous incarnation (rule
// "counts-follow").
func (a *Agent) begin(now int64, s Start) error {
	if a.retained.state != nil {
		//mutant:counts-follow drop
		s.Inherited = append(s.Inherited, a.retained.snapshot.Counts)
		s.Above = a.retained.state.Incarnation
	}
	if err := a.process.Begin(now, s); err != nil {
		return err
	}
	a.retained = retained{}
	a.rival = rival{}
	a.group = group{}
	a.founder = founder{met: true}
	return nil
}

// resume restarts a stopped process in the lineage that it last ran, as if from persisted state.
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
	case a.group.pledge != 0: // rule "stop-first": a pledged process joins only a lineage that a peer has just reported as running
		return false
	case a.rival.yielded != 0 && a.rival.yielded == lineage:
		return true
	}
	return a.retained.state == nil || a.retained.snapshot.Lineage == lineage
}

// Join starts an incarnation under the epoch of a running peer. It does nothing unless the agent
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
	// The nodes of a static list must each bootstrap, because they cannot confirm each other's
	// start until most of them are running.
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
