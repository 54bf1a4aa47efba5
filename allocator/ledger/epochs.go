package ledger

import (
	"errors"
	"fmt"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Errors of [Ledger.Adopt] on which a caller branches.
var (
	// ErrNotGreater: the epoch is not above the adopted one. It is remembered,
	// so that rows under it can be read.
	ErrNotGreater = errors.New("epoch is not above the adopted one")
	// ErrForeignRoot: the epoch is of another lineage.
	ErrForeignRoot = errors.New("epoch is of another root")
)

// Adopt switches to epoch e at lease-clock reading now, if e is above the adopted one.
// Ceilings fall to the new bases at once and rise only on activation (rule "raise-last").
// Adopting the same epoch again does nothing. A refused epoch may still be remembered for
// reading rows. Save Stored before the next row is sent.
func (l *Ledger) Adopt(now int64, e *Epoch) error {
	if e == l.epoch {
		return nil
	}
	if err := l.check(e); err != nil {
		return fmt.Errorf("adopt epoch %v: %w", e.ID, err)
	}
	if e.ID == l.epoch.ID {
		return nil
	}
	l.grow()
	if !l.epoch.ID.Less(e.ID) {
		l.learn(e)
		return fmt.Errorf("adopt epoch %v over %v: %w", e.ID, l.epoch.ID, ErrNotGreater)
	}
	if l.disk.SavesFailing() {
		l.learn(e)
		return fmt.Errorf("adopt epoch %v: %w", e.ID, ErrHeld)
	}
	before, next := l.chain.Epoch(), e.model()
	if l.chain.CatchUp(next, l.incarnation.Proved()) {
		l.tenure.Activate()
	}
	l.enter(now, e, next)
	l.incarnation.Unconfirm()
	l.voter.Adopt(now, before)
	l.disk.Changed()
	return nil
}

// enter makes e the current epoch. m is its model.
func (l *Ledger) enter(now int64, e *Epoch, m *model.Epoch) {
	l.epoch = e
	l.chain.Adopt(now, m)
	l.books.Adopt(m, l.chain.Position(), l.incarnation.Proved())
	if !l.Knows(e.ID) {
		l.books.AddLayout(m, l.layoutInUse)
	}
}

// Learn remembers epoch e so that rows under it can be read, without adopting it. e may
// be on trial at another node, or may have lost to a rival. Nothing else changes. Learn
// returns the errors of Epoch.Validate, and ErrForeignRoot.
func (l *Ledger) Learn(e *Epoch) error {
	if e.ID == l.epoch.ID {
		return nil
	}
	if err := l.check(e); err != nil {
		return fmt.Errorf("learn epoch %v: %w", e.ID, err)
	}
	l.grow()
	l.learn(e)
	return nil
}

func (l *Ledger) check(e *Epoch) error {
	err := e.Validate(l.cfg.Directory)
	if err == nil && e.Root != l.epoch.Root {
		return ErrForeignRoot
	}
	return err
}

// learn registers e, which is valid, so that rows under it can be read.
func (l *Ledger) learn(e *Epoch) {
	if !l.Knows(e.ID) {
		l.books.AddLayout(e.model(), l.layoutInUse)
	}
}

// layoutInUse reports whether y must not be forgotten.
func (l *Ledger) layoutInUse(y *loanbook.Layout) bool {
	return EpochID(y.Epoch().ID) == l.epoch.ID || l.peers.UsesLayout(y)
}

// Knows reports whether rows under epoch id can be read.
func (l *Ledger) Knows(id EpochID) bool { return l.books.Layout(model.EpochID(id)) != nil }

// Epoch returns the adopted epoch.
func (l *Ledger) Epoch() *Epoch { return l.epoch }

// Active returns the last epoch that this node activated; zero if none in this
// life or on disk.
func (l *Ledger) Active() EpochID { return EpochID(l.chain.Active()) }

// MayEdit reports whether an operator may edit the epoch here now (rule "active-parent").
func (l *Ledger) MayEdit() bool {
	//mutant:active-parent set true at 2
	return l.incarnation.Usable() && l.chain.IsActive()
}

// MayForce reports whether this node may declare nodes dead in a child of its active
// epoch, even if it has adopted other epochs since (rule "force-by-member").
//
// That is safe only if no epoch is in force that the dead nodes alone know. This node can
// rule that out if it has adopted only children of the active epoch, and all these epochs
// list it. A grandchild would have needed its acknowledgement, and every node with a base
// in one of the children is in its wait set.
func (l *Ledger) MayForce() bool {
	//mutant:force-by-member set true at 2
	return l.incarnation.Usable() && !l.chain.Strayed()
}

// DeferAck delays acknowledgements of epochs until the given time, when other data planes
// no longer use more than this node's ceilings (rule "recall-before-ack").
func (l *Ledger) DeferAck(until int64) { l.chain.DeferAck(until) }

// SeenActive records that a node has activated the adopted epoch. All nodes that the
// epoch removes have then given up their bases, so only the roster is waited for.
func (l *Ledger) SeenActive() { l.chain.SeenActive() }

// Concerned returns the nodes whose acknowledgement the adopted epoch waits
// for, this node included: the closure of the wait set. Once the epoch is
// active that is its roster.
func (l *Ledger) Concerned() []NodeID {
	var ids []NodeID
	for k, in := range l.chain.WaitClosure() {
		if in {
			ids = append(ids, NodeID(k))
		}
	}
	return ids
}

// Concurs reports whether the acknowledgement of k counts at now: by its newest
// row, or because the operator's statement that it is dead has taken effect. For
// this node, whether it has acknowledged.
func (l *Ledger) Concurs(now int64, k NodeID) bool {
	l.grow()
	if k == l.cfg.Self {
		return l.chain.Acked()
	}
	return l.chain.HasAcked(now, int(k))
}

// LivesClosed reports whether rules "stale-ack" and "rival-change" allow activation.
func (l *Ledger) LivesClosed() bool { return l.chain.NoRestartMissed(l.chain.WaitClosure()) }

// LostWitness reports whether the adopted epoch waits for k by the rule "lost-witness",
// or because k is this node and has lost its memory.
func (l *Ledger) LostWitness(k NodeID) bool {
	if k == l.cfg.Self {
		return l.incarnation.Recovering()
	}
	r := l.PeerRow(k)
	return r != nil && r.Recovering && !l.chain.IsActive() && l.chain.MayHideRestart(int(k), l.chain.WaitClosure())
}

// ForceWait returns how long after now the statement that k is dead takes
// effect for the adopted epoch; 0 if it has, or if there is none.
func (l *Ledger) ForceWait(now int64, k NodeID) int64 {
	if _, forced := l.epoch.Forced[k]; !forced {
		return 0
	}
	l.grow()
	return max(0, l.chain.ForceEnd()-now)
}
