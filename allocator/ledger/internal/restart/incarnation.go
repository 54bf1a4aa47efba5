// Package restart decides when a restarted node may use its base again.
//
// Two conditions must hold. The new incarnation must be proved: enough peers (its witnesses) have
// recorded it under the same config epoch, so that no later epoch can miss the restart (proof.go,
// pair.go, quick.go). And its quarantine must be over: the loans of the previous incarnation have ended
// (quarantine.go). The package also detects that another incarnation has replaced this one
// (incarnation.go), and decides which ceilings survive a restart during a change (steady.go).
//
// It reads packages peers and epochchain, and modifies neither. An Incarnation is not safe for
// concurrent use.
package restart

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Incarnation is the restart state of this node's current process.
type Incarnation struct {
	cfg     model.Config
	durable bool // the state is saved before rows are sent
	peers   *peers.Table
	chain   *epochchain.Chain

	highest uint64 // highest incarnation of this node that it or any peer has reported
	// superseded is set once a later incarnation of this node is known. Nothing is enforced or
	// published until StartWithoutState.
	superseded bool
	proved     bool
	recovering bool       // the persisted state was lost, and peers have not confirmed (proved) the node since
	former     *Persisted // nil if there is no persisted state
	// stateOutdated is set if the state file from which this process started turned out to be an
	// outdated copy, and peers have not confirmed (proved) the node since.
	stateOutdated bool

	quarantine     bool
	startedAt      int64
	quarantineTerm time.Duration // longest term that a loan of the previous incarnation may have
	// shortQuarantine is set once a peer has confirmed that the state file is current. The file
	// then lists all borrowers of the previous incarnation, so the quarantine may end early.
	shortQuarantine bool
	quick           bool // see quick.go
}

// Persisted is the previous incarnation's state that this package reads. ledger.Stored explains the
// fields.
type Persisted struct {
	Incarnation             uint64
	Term                    time.Duration
	Epoch                   model.EpochID
	Recovering, LentUnknown bool
	LentTo                  model.Set
	Quick                   bool // ledger.Config.QuickRestart
}

// New returns an Incarnation. Call Bootstrap, Resume or StartWithoutState next.
func New(cfg model.Config, durable bool, t *peers.Table, c *epochchain.Chain) *Incarnation {
	return &Incarnation{cfg: cfg, durable: durable, peers: t, chain: c, highest: t.Own().Inc}
}

// Bootstrap starts the first incarnation of a node in a new cluster: the operator has confirmed
// that no state is missing and nothing is lent.
func (l *Incarnation) Bootstrap(now int64) { l.proved, l.startedAt = true, now }

// Resume starts an incarnation from the persisted state m, which must not change afterwards. Call
// it after [epochchain.Chain.Resume]. It reports whether the node may use the stored ceilings once
// its quarantine is over and peers have confirmed the restart.
//
// The stored ceilings are withheld if the previous incarnation had not activated its config epoch
// (rule "no-carry-over"). A concurrent epoch with a lower ID may have declared that incarnation
// dead. The peers that confirm the restart may have acknowledged the concurrent epoch earlier, and
// another node could still activate it from their old rows. That cannot happen if the parent epoch
// has only one or two members, because a member of such a cluster cannot be declared dead.
// But the node must know that no larger roster, in which it can be declared dead, has come into force
// instead. In all other cases MayResume decides.
func (l *Incarnation) Resume(now int64, m *Persisted) (carried bool) {
	l.former, l.recovering = m, m.Recovering
	l.quick = m.Quick
	//mutant:quarantine/own-term drop
	l.quarantineTerm = m.Term
	l.BeginQuarantine(now)
	if w := l.chain.WaitClosure(); w.Count() == 0 || w.Count() == 1 && w.Has(l.cfg.Self) {
		l.Confirm(m.Incarnation) // there is no peer that could confirm the state file
	}
	parent := l.chain.Epoch().Former
	//mutant:no-carry-over/pair set true at 3
	inPair := parent.Has(l.cfg.Self) && parent.Count() <= 2 && l.chain.KnowsRoster()
	//mutant:no-carry-over/stored set true
	return l.chain.IsActive() || inPair
}

// StartWithoutState starts an incarnation that has no persisted state. The peer table must already
// hold the new incarnation number.
func (l *Incarnation) StartWithoutState(now int64) {
	l.highest = l.peers.Own().Inc
	l.former = nil
	l.shortQuarantine = false
	l.superseded = false
	l.proved = false
	l.recovering = true
	l.quick = false
	l.BeginQuarantine(now)
}

// Usable reports whether this node may use or lend its base: peers have confirmed its restart, its
// quarantine is over, and no other incarnation has replaced it (rules "proof" and "quarantine").
func (l *Incarnation) Usable() bool { return l.proved && !l.quarantine && !l.superseded }

// Proved reports whether enough peers (witnesses) have recorded this incarnation.
func (l *Incarnation) Proved() bool { return l.proved }

// Recovering reports whether this node lost its persisted state, and peers have not confirmed
// (proved) it since.
func (l *Incarnation) Recovering() bool { return l.recovering }

// Superseded reports whether another incarnation of this node has replaced this one.
func (l *Incarnation) Superseded() bool { return l.superseded }

// StateOutdated reports whether the state file was an outdated copy, and peers have not confirmed
// (proved) this node since.
func (l *Incarnation) StateOutdated() bool { return l.stateOutdated }

// Highest returns the highest known incarnation of this node's name.
func (l *Incarnation) Highest() uint64 { return l.highest }

// StartedAt returns when this incarnation began.
func (l *Incarnation) StartedAt() int64 { return l.startedAt }

// Supersede checks h, the ID of a row published under this node's name. If neither this process nor
// its state file accounts for that row, Supersede ends this incarnation and returns true (rule
// "unique-incarnation").
//
// Such a row has one of three sources: a later incarnation; this incarnation, before its machine
// was restored from a snapshot; or an earlier incarnation that is newer than the state file. In the
// last case the file is an outdated copy, such as a restored backup.
func (l *Incarnation) Supersede(h peers.Heard) bool {
	own := l.peers.Own()
	outdated := l.former != nil && h.Inc > l.former.Incarnation && h.Inc < own.Inc
	if !outdated && !own.Before(h) {
		return false
	}
	l.superseded = true
	l.stateOutdated = l.stateOutdated || outdated
	l.highest = max(l.highest, h.Inc)
	return true
}

// NextEvent returns when the restart quarantine ends or, in a two-node cluster, when this node
// stops waiting for its peer to confirm the restart, whichever is earlier.
func (l *Incarnation) NextEvent(now int64) int64 {
	next := int64(model.Forever)
	if l.quarantine || l.quick {
		next = model.Ahead(now, l.QuarantineEnd())
	}
	if !l.proved && l.aloneInPair(l.pairWaitEnd()) {
		next = min(next, model.Ahead(now, l.pairWaitEnd()))
	}
	return next
}
