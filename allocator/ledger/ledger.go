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

// Ledger tracks one node's ceilings, loans and config epochs for all budgets. See the package
// comment.
type Ledger struct {
	cfg    Config
	epoch  *Epoch // the adopted epoch, as the caller passed it
	last   *Row   // the newest row that this node published
	digest uint32
	// activeBody is the Body of the active epoch during a change, if it is known.
	activeBody []byte
	// listed is set if the active epoch and all that were adopted since are known to list their nodes, so
	// that only an operator can declare this node dead.
	listed bool
	// hardUnder is the epoch under which this incarnation resumed only the hard parts of its ceilings.
	hardUnder EpochID
	parked    []StoredFraction // see parked.go

	// The components. Each depends only on those listed before it.
	books       *loanbook.Books
	peers       *peers.Table
	chain       *epochchain.Chain
	incarnation *restart.Incarnation
	disk        *persist.State
	tenure      *entitlement.Tenure
	voter       *takeover.Voter
	lending     *lending.Manager
}

// New starts an incarnation of this node under epoch e at lease-clock time now. With Config.Stored,
// e must be the stored epoch; adopt a newer one afterwards. New also returns the errors of
// Config.Validate and Epoch.Validate.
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
	if cfg.Stored != nil {
		if err := cfg.Stored.fits(e); err != nil {
			return nil, err
		}
	}
	l := assemble(cfg)
	l.grow()
	l.enter(now, e, e.model())
	switch {
	case cfg.Stored != nil:
		l.resume(now, cfg.Stored, cfg.QuickRestart)
		return l, nil
	//mutant:proof/no-state set true
	case cfg.Bootstrap:
		l.incarnation.Bootstrap(now)
		l.chain.Acknowledge()
		l.activate()
		//mutant:proof/no-state set true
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
	//mutant:unique-incarnation set 1 at 2
	l.peers = peers.New(c, cfg.Inc)
	l.chain = epochchain.New(c, l.peers)
	l.incarnation = restart.New(c, cfg.Durable, l.peers, l.chain)
	l.disk = persist.New(l.incarnation, l.books)
	l.tenure = entitlement.New(c, l.peers, l.chain, l.incarnation, l.books, l.disk)
	l.voter = takeover.New(c, l.peers, l.chain, l.incarnation, l.books, l.disk, l.tenure)
	l.lending = lending.New(c, l.peers, l.chain, l.incarnation, l.books, l.disk, l.tenure)
	return l
}

// grow extends all slices that are indexed by NodeID to the directory's length.
func (l *Ledger) grow() {
	if n := l.cfg.Directory.Len(); n > l.peers.Len() {
		l.peers.Grow(n)
		l.books.Grow(n)
		l.voter.Grow()
	}
}

// Control advances the protocol as far as the time and the merged gossip rows allow. After a
// restart, it checks whether enough peers have confirmed this node, and ends the restart
// quarantine. It also acknowledges and activates the adopted config epoch, or raises the ceilings
// that need no activation (see [Pending]). Call it after merging and at [Ledger.NextEvent]. Only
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
	// During the restart quarantine, the node does not know how much its previous incarnation lent.
	// It therefore cannot acknowledge the epoch, which would promise that its loans fit the new
	// base (rule "recall-before-ack").
	//mutant:recall-before-ack/quarantine set true at 2
	if l.chain.AckDue(now) && !l.incarnation.Quarantined() && !l.tenure.Unbound() && l.books.Recalled(now) {
		l.chain.Acknowledge()
	}
	if canSave && l.incarnation.Proved() && l.chain.MayActivate(now) {
		l.activate()
	}
	if canSave && l.incarnation.Proved() {
		l.servePending(now)
	}
	if canSave && l.chain.TryDropFormerRoster() {
		l.disk.Changed()
	}
}

// tryProve marks this incarnation as proved if enough peers (witnesses) have confirmed its restart.
// It then copies from the witnesses' rows the newest incarnation number that they know for every
// other node.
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
	l.listed = !l.epoch.Auto
	l.chain.Activate()
	l.books.Activate()
	l.tenure.Activate()
	l.disk.Changed()
}

// NextEvent returns the lease-clock time at which Control must run next if no row arrives: the end
// of the quarantine, of a loan (the unlent base may then rise) or of the wait for a member that was
// declared dead. It is always after now, and math.MaxInt64 if nothing is due. It leaves out the end
// of the wait for the votes of new members, which the next tick's Control notices.
func (l *Ledger) NextEvent(now int64) int64 {
	if l.incarnation.Superseded() {
		return math.MaxInt64
	}
	return min(l.incarnation.NextEvent(now), l.chain.NextEvent(now), l.books.NextEvent(now), l.voter.NextEvent(now))
}

// ErrIncarnation means that Restart was given an incarnation number that is not above all known
// incarnations of this node.
var ErrIncarnation = errors.New("incarnation is not above the highest known")

// Restart begins a new incarnation in the same process, after Merge returned [OwnNameHigher]. inc
// must be above HighestOwn. The new incarnation keeps the config epoch, but is treated like a node
// that lost its persisted state: it waits out the restart quarantine, and regains its base only by
// activating the epoch again.
func (l *Ledger) Restart(now int64, inc uint64) error {
	if inc <= l.HighestOwn() || inc > MaxIncarnation {
		return fmt.Errorf("restart as %d over %d: %w", inc, l.HighestOwn(), ErrIncarnation)
	}
	l.last = nil
	l.peers.Restart(inc)
	l.books.Restart()
	l.parked = nil
	l.chain.StartWithoutState(now)
	l.incarnation.StartWithoutState(now)
	l.voter.Start(now, nil)
	l.disk.Changed()
	return nil
}

// Renew ends this incarnation and begins the next with the same persisted state, exactly as a crash
// and a restart from disk would. inc must be above HighestOwn.
func (l *Ledger) Renew(now int64, inc uint64) error {
	s := l.Stored()
	if err := l.Restart(now, inc); err != nil {
		return err
	}
	l.resume(now, &s, false)
	return nil
}

// Incarnation returns this node's current incarnation number.
func (l *Ledger) Incarnation() uint64 { return l.peers.Own().Inc }

// HighestOwn returns the highest known incarnation number of this node's name, the current one
// included. A restart must choose a higher number.
func (l *Ledger) HighestOwn() uint64 { return l.incarnation.Highest() }

// Usable reports whether this node may use its base: peers have confirmed its config epoch (it is
// proved), and its restart quarantine is over.
func (l *Ledger) Usable() bool { return l.incarnation.Usable() }

// Continuable reports whether a process that replaced this one at once could set
// [Config].QuickRestart: this incarnation uses its ceilings, or is itself about to resume them after
// a quick restart.
func (l *Ledger) Continuable() bool {
	return !l.tenure.Returning() && l.incarnation.Continuable(l.books.Withheld())
}

// Unconfirmed reports whether this restarted node still waits for a peer's row that names its
// previous incarnation. Such a row shows that the state file is up to date, which can shorten the
// restart quarantine. If this node publishes a row first, peers record the new incarnation instead,
// and the awaited row never arrives.
func (l *Ledger) Unconfirmed() bool { return l.incarnation.Unconfirmed() }

// MemoryOld reports whether the state file from which this process started turned out to be an
// outdated copy, and peers have not confirmed (proved) the node since.
func (l *Ledger) MemoryOld() bool { return l.incarnation.StateOutdated() }
