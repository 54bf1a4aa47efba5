// Package membership implements automatic membership ("nodes: auto"): nodes join and leave the
// cluster's roster, and crashed nodes are removed, without an operator. It creates config epochs
// through package change.
//
// A node announces in its gossip rows that it wants to join or leave (state.go), and a member
// creates the epoch that an operator would otherwise create (roster.go).
//
// Removing a crashed node is safe only if it has really stopped admitting requests, and an
// unreachable node may be running behind a partition. So every incarnation of a node holds a lease
// that half of the roster must keep renewing, and the incarnation ends permanently when that lease
// expires (lease.go). A member declares an incarnation dead only with proof that its lease has
// expired (silence.go). A member that cannot save its state, or keeps lapsing, is removed in the same way
// (ignore.go).
package membership

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/local"
)

// Config configures a [Manager].
type Config struct {
	Weight int64 // the weight that this node requests; 0 keeps its current weight, or means 1 for a new node
	EpsPPM int64
	Guard  time.Duration
	// MayLeave reports whether the other members have copies of all state that this node must hand
	// over. A node that has requested its removal announces that to its peers only once MayLeave
	// returns true.
	MayLeave func() bool
	// SavesFail reports whether this node cannot save its state.
	SavesFail func() bool
	// ProbeDisk brings the result of SavesFail up to date. It may be called at every tick.
	ProbeDisk func(now int64)
}

// Manager runs automatic membership at one node. With a static node list it only reports
// failing saves.
type Manager struct {
	node    *local.Node
	changes *change.Tracker
	cfg     Config

	// rosters holds the member list of every config epoch that may still be in force at some node.
	// The oldest is that of base, the newest epoch that any node is known to have activated.
	rosters    []roster
	base       ledger.EpochID
	baseAt     int64
	undeclared []string       // dead members that no running member is allowed to declare dead
	first      ledger.EpochID // the first epoch that this process adopted; it does not know the rosters of earlier ones
	turningOn  bool           // the switch to automatic membership is waiting for all members to adopt it

	incarnation uint64
	echoedAt    map[ledger.NodeID]int64 // by peer: when this incarnation sent the newest row that the peer has acknowledged
	silent      map[ledger.NodeID]*silence
	expired     int  // number of incarnations whose lease expired
	fenced      bool // the previous incarnation's lease expired, and this one is not confirmed yet
	// lapsedUnder is the epoch under which this incarnation continued after its lease expired; see
	// Outlives.
	lapsedUnder ledger.EpochID

	lapses    lapses
	restarts  map[ledger.NodeID]restarts
	idleAt    int64                   // the last tick at which no change waited
	heldUntil map[ledger.NodeID]int64 // the nodes that were removed while they lapsed, and when they may join again
	impaired  map[ledger.NodeID]impairedPeer
	probeDue  int64

	leaving  bool
	leaveAt  int64
	grownAt  int64 // when an epoch that adds nodes was last adopted
	task     task
	taskFrom int64
}

// New returns the manager of a node whose incarnation starts at now.
func New(now int64, node *local.Node, changes *change.Tracker, cfg Config) *Manager {
	m := &Manager{node: node, changes: changes, cfg: cfg, first: node.Epoch.ID, idleAt: now, probeDue: now + int64(probeEvery)}
	m.restarts, m.heldUntil = map[ledger.NodeID]restarts{}, map[ledger.NodeID]int64{}
	node.Until = math.MaxInt64
	m.Adopted(now)
	m.noteActive(now)
	m.beginIncarnation(now)
	node.Attach(ledger.TagMembership, m.appendState)
	return m
}

// Tick renews the lease, and creates an epoch if a roster change is due. It reports whether the
// lease expiry has moved, in which case the caller must update the limiters.
func (m *Manager) Tick(now int64) (moved bool) {
	m.noteActive(now)
	if m.node.Epoch.Auto {
		m.watchDisk(now)
		m.chooseIgnored(now)
	} else {
		m.impaired, m.idleAt = nil, now
	}
	if !m.node.Epoch.Auto && m.node.Until == math.MaxInt64 {
		return false
	}
	if m.incarnation != m.node.Ledger.Incarnation() {
		m.beginIncarnation(now)
	}
	moved = m.turningOn && m.turnOn(now)
	moved = m.renew(now) || moved
	m.watchLease(now)
	if m.node.Epoch.Auto {
		m.changeRoster(now)
	}
	return moved
}

// Status is the state of automatic membership, for operators.
type Status struct {
	Joining, Leaving []string
	Unready          []string // reachable members that may not use their base shares yet; no node can join meanwhile
	Removed          []string // nodes that have left the roster but still send rows
	Fenced           bool     // this node's lease has expired, and peers have not confirmed it since
	Lapsing          bool     // this node keeps losing its peers, which then do not add it
	Expired          int      // how many times this node's lease has expired
	Majority         bool     // this node reaches enough members to remove the rest
	// NeedForget lists dead members that only an operator can remove, because all other members
	// have restarted during the pending change.
	NeedForget []string
}

// Status returns the present state.
func (m *Manager) Status(now int64) Status {
	s := Status{Fenced: m.fenced, Lapsing: m.lapses.repeated, Expired: m.expired, NeedForget: m.undeclared, Majority: m.reachesMajority(now)}
	for id := range ledger.NodeID(m.node.Dir.Len()) {
		n, ok := m.stateOf(now, id)
		switch listed := m.node.Epoch.Position(id) >= 0; {
		case ok && listed && n.has(leaving):
			s.Leaving = append(s.Leaving, m.node.Dir.Name(id))
		case ok && listed && id != m.node.ID && !n.has(usable):
			s.Unready = append(s.Unready, m.node.Dir.Name(id))
		case ok && n.has(leaving):
			s.Removed = append(s.Removed, m.node.Dir.Name(id))
		case ok && !listed:
			s.Joining = append(s.Joining, m.node.Dir.Name(id))
		}
	}
	return s
}

// Majority reports whether the reachable nodes can keep the cluster running on their own. That
// requires more than half of each roster to be reachable and to have kept its persisted state.
func (m *Manager) Majority(now int64) bool {
	led := m.node.Ledger
	return m.undeclared == nil && m.majority(func(id ledger.NodeID) bool {
		// Do not count a peer under another epoch while this node's start is unconfirmed. A canary
		// and the other nodes are under different epochs, and cannot confirm each other's start.
		if row := led.PeerRow(id); id != m.node.ID && row != nil && row.Epoch != m.node.Epoch.ID && !led.Standing().Proved {
			return false
		}
		return led.Live(now, id) && m.HasState(id)
	})
}

// HasState reports whether a node kept its persisted state or has been confirmed by its peers,
// according to its newest row.
func (m *Manager) HasState(id ledger.NodeID) bool {
	if id == m.node.ID {
		return !m.node.Ledger.Standing().Recovering
	}
	row := m.node.Ledger.PeerRow(id)
	return row != nil && !row.Recovering
}
