// Package restart decides when a life of this node may use its base: once it is proved, so
// that no later epoch can miss it, and out of quarantine, so that the former life's loans
// have ended. It also notices that another life has taken this one's place. It reads the
// peers' rows and the chain of epochs, and changes neither. A Life has one owner.
package restart

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Incarnation is the standing of this node's present life.
type Incarnation struct {
	cfg     model.Config
	durable bool // the memory is saved before rows leave
	peers   *peers.Table
	chain   *epochchain.Chain

	highest uint64 // incarnation of this node's name known to anyone heard
	// superseded: a later life of this name is known. Nothing is enforced or published until
	// Forget.
	superseded bool
	proved     bool
	recovering bool       // without memory of the former life, until proved
	former     *Persisted // nil without it
	// stateOutdated: the memory that this process started from was found to be an
	// old copy, and the node is not proved since.
	stateOutdated bool

	quarantine     bool
	startedAt      int64
	quarantineTerm time.Duration // longest term that a loan of the former life may have
	// shortQuarantine: a peer confirmed that the memory is no old copy, so that it names all to
	// whom the former life may have lent.
	shortQuarantine bool
}

// Persisted is what a Life reads of the former one. ledger.Stored explains the fields.
type Persisted struct {
	Incarnation             uint64
	Term                    time.Duration
	Epoch                   model.EpochID
	Recovering, LentUnknown bool
	LentTo                  model.Set
}

// New returns a life that must go on with Bootstrap, Resume or Forget.
func New(cfg model.Config, durable bool, t *peers.Table, c *epochchain.Chain) *Incarnation {
	return &Incarnation{cfg: cfg, durable: durable, peers: t, chain: c, highest: t.Own().Inc}
}

// Bootstrap starts the first life of a node in a new cluster: the operator has stated
// that no memory is missing and nothing is lent.
func (l *Incarnation) Bootstrap(now int64) { l.proved, l.startedAt = true, now }

// Resume starts a life with the former one's memory, which must not change afterwards. The
// chain has resumed already. It reports whether the stored ceilings will count, once the
// quarantine is over and the node is proved.
//
// The ceilings are dropped if the former life had not activated its epoch
// (rule "no-carry-over"). The witnesses may have acknowledged a lower sibling epoch that
// forces the former life out, and their old rows could still activate it. That cannot
// happen if the parent has one or two members, since neither can be forced out.
func (l *Incarnation) Resume(now int64, m *Persisted) (carried bool) {
	l.former, l.recovering = m, m.Recovering
	//mutant:quarantine/own-term drop
	l.quarantineTerm = m.Term
	l.BeginQuarantine(now)
	if w := l.chain.WaitClosure(); w.Count() == 0 || w.Count() == 1 && w.Has(l.cfg.Self) {
		l.Confirm(m.Incarnation) // there is nobody to ask
	}
	parent := l.chain.Epoch().Former
	//mutant:no-carry-over/stored set true
	return l.chain.IsActive() || parent.Has(l.cfg.Self) && parent.Count() <= 2
}

// StartWithoutState starts the table's life without memory of the former one.
func (l *Incarnation) StartWithoutState(now int64) {
	l.highest, l.former, l.shortQuarantine = l.peers.Own().Inc, nil, false
	l.superseded, l.proved, l.recovering = false, false, true
	l.BeginQuarantine(now)
}

// Usable reports whether the base may be used or lent (rules "proof" and "quarantine").
func (l *Incarnation) Usable() bool { return l.proved && !l.quarantine && !l.superseded }

// Proved reports whether enough witnesses know this life.
func (l *Incarnation) Proved() bool { return l.proved }

// Recovering reports whether the memory was lost and the node is not proved since.
func (l *Incarnation) Recovering() bool { return l.recovering }

// Superseded reports whether another life has taken this one's place.
func (l *Incarnation) Superseded() bool { return l.superseded }

// StateOutdated reports whether the memory was an old copy and the node is not proved since.
func (l *Incarnation) StateOutdated() bool { return l.stateOutdated }

// Highest returns the highest known incarnation of this node's name.
func (l *Incarnation) Highest() uint64 { return l.highest }

// StartedAt returns when this life began.
func (l *Incarnation) StartedAt() int64 { return l.startedAt }

// Supersede ends this life, and reports so, if h names a row of this node that cannot be
// from its past (rule "unique-life"). Such a row came from a later life, from this one
// before a snapshot was restored, or from a life that the state file does not know. The
// file is then an old copy, such as a restored backup.
func (l *Incarnation) Supersede(h peers.Heard) bool {
	own := l.peers.Own()
	outdated := l.former != nil && h.Inc > l.former.Incarnation && h.Inc < own.Inc
	if !outdated && !own.Before(h) {
		return false
	}
	l.superseded, l.stateOutdated, l.highest = true, l.stateOutdated || outdated, max(l.highest, h.Inc)
	return true
}

// NextEvent returns when the quarantine or a pair's wait for a witness ends.
func (l *Incarnation) NextEvent(now int64) int64 {
	next := int64(model.Forever)
	if l.quarantine {
		next = model.Ahead(now, l.QuarantineEnd())
	}
	if !l.proved && l.aloneInPair(l.pairWaitEnd()) {
		next = min(next, model.Ahead(now, l.pairWaitEnd()))
	}
	return next
}
