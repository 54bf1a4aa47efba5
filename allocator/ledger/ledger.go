package ledger

import (
	"errors"
	"fmt"
	"math"

	"github.com/subak-io/subak/allocator/ledger/internal/entitlement"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/lending"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
	"github.com/subak-io/subak/allocator/ledger/internal/persist"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
	"github.com/subak-io/subak/allocator/ledger/internal/takeover"
)

// Ledger is the conservation state of one node for all budgets. See the package comment.
type Ledger struct {
	cfg    Config
	epoch  *Epoch // the adopted one, as it was handed over
	last   *Row   // newest own row
	digest uint32
	steps  []loanbook.Step // scratch

	// The parts. Each knows only those above it.
	books       *loanbook.Books
	peers       *peers.Table
	chain       *epochchain.Chain
	incarnation *restart.Incarnation
	disk        *persist.State
	tenure      *entitlement.Tenure
	voter       *takeover.Voter
	lending     *lending.Manager
}

// New starts a life of this node under epoch e at lease-clock reading now. With
// Config.Stored, e must be the stored epoch; adopt a newer one afterwards. New also
// returns the errors of Config.Validate and Epoch.Validate.
func New(cfg Config, e *Epoch, now int64) (*Ledger, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("ledger config: %w", err)
	}
	if e == nil {
		return nil, errors.New("ledger: no epoch to start with")
	}
	if err := e.Validate(cfg.Directory); err != nil {
		return nil, fmt.Errorf("ledger epoch: %w", err)
	}
	if cfg.Stored != nil && cfg.Stored.Epoch != e.ID {
		return nil, fmt.Errorf("ledger: started under epoch %v, stored is %v", e.ID, cfg.Stored.Epoch)
	}
	l := assemble(cfg)
	l.grow()
	l.enter(now, e, e.model())
	switch {
	case cfg.Stored != nil:
		l.resume(now, cfg.Stored)
		return l, nil
	//mutant:proof/no-memory set true
	case cfg.Bootstrap:
		l.incarnation.Bootstrap(now)
		l.chain.Acknowledge()
		l.activate()
		//mutant:proof/no-memory set true
		if cfg.Doubt {
			l.incarnation.BeginQuarantine(now)
		}
	default:
		l.chain.StartWithoutState(now)
		l.incarnation.StartWithoutState(now)
	}
	l.voter.Start(now, nil)
	return l, nil
}

func assemble(cfg Config) *Ledger {
	c := model.Config{Self: int(cfg.Self), Term: cfg.Term, Live: cfg.Live, Guard: cfg.Guard, EpsPPM: cfg.EpsPPM}
	l := &Ledger{cfg: cfg, books: new(loanbook.Books)}
	//mutant:unique-life set 1 at 2
	l.peers = peers.New(c, cfg.Inc)
	l.chain = epochchain.New(c, l.peers)
	l.incarnation = restart.New(c, cfg.Durable, l.peers, l.chain)
	l.disk = persist.New(l.incarnation, l.books)
	l.tenure = entitlement.New(c, l.peers, l.chain, l.incarnation, l.books, l.disk)
	l.voter = takeover.New(c, l.peers, l.chain, l.incarnation, l.books, l.disk, l.tenure)
	l.lending = lending.New(c, l.peers, l.chain, l.incarnation, l.books, l.disk, l.tenure)
	return l
}

// grow extends what is indexed by NodeID to the directory's length.
func (l *Ledger) grow() {
	if n := l.cfg.Directory.Len(); n > l.peers.Len() {
		l.peers.Grow(n)
		l.books.Grow(n)
		l.voter.Grow()
	}
}

// Control takes the steps that time and merged rows allow: proof, end of quarantine,
// acknowledgement, activation. Call it after merging and at [Ledger.NextEvent]. Only
// Control raises the usable ceiling.
func (l *Ledger) Control(now int64) {
	if l.incarnation.Superseded() {
		return
	}
	canSave := !l.disk.SavesFailing()
	if canSave && !l.incarnation.Proved() {
		l.tryProve(now)
	}
	if canSave && l.incarnation.TryEndQuarantine(now) {
		l.disk.Changed()
	}
	l.voter.Control(now)
	// In quarantine the amount lent is unknown (rule "recall-before-ack").
	//mutant:recall-before-ack/quarantine set true at 2
	if l.chain.AckDue(now) && !l.incarnation.Quarantined() && !l.tenure.Unbound() && l.books.Recalled(now) {
		l.chain.Acknowledge()
	}
	if canSave && l.incarnation.Proved() && l.chain.MayActivate(now) {
		l.activate()
	}
	if canSave && l.chain.TryDropFormerRoster() {
		l.disk.Changed()
	}
}

// tryProve proves this life if it can, and learns from its witnesses which lives have ended.
func (l *Ledger) tryProve(now int64) {
	witnesses, proved := l.incarnation.TryProve(now)
	if !proved {
		return
	}
	for k, in := range witnesses {
		if !in {
			continue
		}
		for x, h := range l.WholeRow(NodeID(k)).Heard {
			if NodeID(x) != l.cfg.Self {
				l.raiseFloor(x, h.Inc)
			}
		}
	}
	l.disk.Changed()
}

func (l *Ledger) activate() {
	l.chain.Activate()
	l.books.Activate()
	l.tenure.Activate()
	l.disk.Changed()
}

// NextEvent returns the lease-clock reading at which Control next has something
// to do if no row arrives: the end of the quarantine, of a loan (the own part may
// rise) or of the wait for a forced member; math.MaxInt64 if nothing is due.
// The result is after now.
func (l *Ledger) NextEvent(now int64) int64 {
	if l.incarnation.Superseded() {
		return math.MaxInt64
	}
	return min(l.incarnation.NextEvent(now), l.chain.NextEvent(now), l.books.NextEvent(now), l.voter.NextEvent(now))
}

// ErrIncarnation says that Restart was given an incarnation that is not above
// every one known of this node's name.
var ErrIncarnation = errors.New("incarnation is not above the highest known")

// Restart begins a new life in the same process after Merge returned [OwnNameHigher]. inc
// must be above HighestOwn. The new life keeps the epoch but counts as having no memory:
// it is in quarantine, and gets its base back only by activation.
func (l *Ledger) Restart(now int64, inc uint64) error {
	if inc <= l.HighestOwn() || inc > MaxIncarnation {
		return fmt.Errorf("restart as %d over %d: %w", inc, l.HighestOwn(), ErrIncarnation)
	}
	l.last = nil
	l.peers.Restart(inc)
	l.books.Restart()
	l.chain.StartWithoutState(now)
	l.incarnation.StartWithoutState(now)
	l.voter.Start(now, nil)
	l.disk.Changed()
	return nil
}

// Renew ends this life and begins the next with its memory, exactly as a crash and a
// restart from disk would. inc must be above HighestOwn.
func (l *Ledger) Renew(now int64, inc uint64) error {
	s := l.Stored()
	if err := l.Restart(now, inc); err != nil {
		return err
	}
	l.resume(now, &s)
	return nil
}

// Incarnation returns this life's incarnation.
func (l *Ledger) Incarnation() uint64 { return l.peers.Own().Inc }

// HighestOwn returns the highest incarnation of this node's name that this node has
// learned of, its own included. A restart must choose one above it.
func (l *Ledger) HighestOwn() uint64 { return l.incarnation.Highest() }

// Usable reports whether this node is proved and out of quarantine, so that it
// knows what is in force and may use its base.
func (l *Ledger) Usable() bool { return l.incarnation.Usable() }

// Unconfirmed reports whether a row of a peer that has not heard of this life yet
// would cut the quarantine short. A node that speaks first will get none.
func (l *Ledger) Unconfirmed() bool { return l.incarnation.Unconfirmed() }

// MemoryOld reports whether the memory that this process started from was found
// to be an old copy, and the node is not proved since.
func (l *Ledger) MemoryOld() bool { return l.incarnation.StateOutdated() }
