// Package membership lets the nodes of a cluster change its roster themselves.
//
// A node says in its rows that it wants to join or leave (note.go), and a member makes
// the epoch that an operator would have made (roster.go).
//
// A crashed node is forced out. That is safe only if its life has really ended, and a
// silent node may be alive behind a partition. So every life has a lease that half of the
// roster must keep renewing, and it ends for ever when the lease runs out (lease.go). A
// member declares a life dead only with proof that this has happened (silence.go).
package membership

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/local"
)

// Config is what a [Manager] needs of the core's configuration.
type Config struct {
	Weight int64 // that this node asks for; 0 keeps the present one, or is 1
	EpsPPM int64
	Guard  time.Duration
	// MayLeave reports whether the others can do without what this node knows. Until then a
	// node that has withdrawn does not say so.
	MayLeave func() bool
}

// Manager is one node's part in automatic membership. With a listed roster it is idle.
type Manager struct {
	node    *local.Node
	changes *change.Tracker
	cfg     Config

	// rosters are those of all adopted epochs from base on, which is the newest epoch
	// known to have been activated anywhere.
	rosters    []roster
	base       ledger.EpochID
	baseAt     int64
	undeclared []string       // dead members that no member may declare dead
	first      ledger.EpochID // this process knows nothing of the epochs adopted before it
	turningOn  bool           // see turnOn

	incarnation uint64
	echoedAt    map[ledger.NodeID]int64 // when this life sent the newest row that a peer has heard
	silent      map[ledger.NodeID]*silence
	expired     int  // lives that have lost their lease
	fenced      bool // the last one did, and this one is not proved yet
	// lapsedUnder is the epoch under which this life lost its lease and went on; see Outlives.
	lapsedUnder ledger.EpochID

	leaving  bool
	leaveAt  int64
	grownAt  int64 // when an epoch that adds nodes was last adopted
	task     task
	taskFrom int64
}

// New returns the manager of a node whose life begins now.
func New(now int64, node *local.Node, changes *change.Tracker, cfg Config) *Manager {
	m := &Manager{node: node, changes: changes, cfg: cfg, first: node.Epoch.ID}
	node.Until = math.MaxInt64
	m.Adopted(now)
	m.noteActive(now)
	m.beginIncarnation(now)
	node.Attach(ledger.TagMembership, m.appendState)
	return m
}

// Tick renews the lease and makes an epoch if one is due. It reports whether the end of
// the lease has moved, which the limiters must then be told.
func (m *Manager) Tick(now int64) (moved bool) {
	m.noteActive(now)
	if !m.node.Epoch.Auto && m.node.Until == math.MaxInt64 {
		return false
	}
	if m.incarnation != m.node.Ledger.Incarnation() {
		m.beginIncarnation(now)
	}
	moved = m.turningOn && m.turnOn(now)
	moved = m.renew(now) || moved
	if m.node.Epoch.Auto {
		m.changeRoster(now)
	}
	return moved
}

// Status is what operators see of a manager.
type Status struct {
	Joining, Leaving []string
	Unready          []string // members that are heard and may not use their bases, so nobody is added
	Removed          []string // have left the roster, and are still heard
	Fenced           bool     // this node has lost its lease, and has not been heard again
	Expired          int      // how often it has lost its lease
	Majority         bool     // it hears enough members to remove the others
	// NeedForget names dead members that only an operator can remove, because all the
	// others have restarted during the present change.
	NeedForget []string
}

// Status returns the present state.
func (m *Manager) Status(now int64) Status {
	s := Status{Fenced: m.fenced, Expired: m.expired, NeedForget: m.undeclared, Majority: m.reachesMajority(now)}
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

// Majority reports whether the nodes that this one hears can keep the cluster going by
// themselves: they are more than half of each roster, and have their memory.
func (m *Manager) Majority(now int64) bool {
	led := m.node.Ledger
	return m.undeclared == nil && m.majority(func(id ledger.NodeID) bool {
		// A canary and the other nodes cannot prove each other.
		if row := led.PeerRow(id); id != m.node.ID && row != nil && row.Epoch != m.node.Epoch.ID && !led.Standing().Proved {
			return false
		}
		return led.Live(now, id) && m.HasState(id)
	})
}

// HasState reports whether a node has its memory or is proved, as far as this one has heard.
func (m *Manager) HasState(id ledger.NodeID) bool {
	if id == m.node.ID {
		return !m.node.Ledger.Standing().Recovering
	}
	row := m.node.Ledger.PeerRow(id)
	return row != nil && !row.Recovering
}
