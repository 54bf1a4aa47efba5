package ledger

import (
	"errors"
	"fmt"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Errors of [Ledger.Adopt] that callers test for.
var (
	// ErrNotGreater means that the epoch is not newer than the adopted one. The ledger still
	// registers the epoch, so that rows published under it can be read.
	ErrNotGreater = errors.New("epoch is not above the adopted one")
	// ErrForeignRoot means that the epoch belongs to another lineage (a separately bootstrapped
	// cluster).
	ErrForeignRoot = errors.New("epoch is of another root")
)

// Adopt switches to config epoch e at lease-clock time now, if e is newer than the adopted epoch.
// If e lowers this node's base, the ceiling falls immediately; a higher base takes effect only when
// e is activated (rule "raise-last"), or as far as [Epoch].Scales allows. Adopting the same epoch again does nothing. Even if Adopt
// rejects e, it may register e, so that rows published under e can be read. Save Stored before the
// next row is sent.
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
	if l.chain.IsActive() {
		l.activeBody = l.epoch.Body
	}
	l.park(next)
	l.enter(now, e, next)
	l.limitParked()
	l.incarnation.Unconfirm()
	l.voter.Adopt(now, before)
	l.disk.Changed()
	return nil
}

// enter makes e the current epoch. m must be e.model().
func (l *Ledger) enter(now int64, e *Epoch, m *model.Epoch) {
	l.epoch = e
	l.listed = l.listed && !e.Auto
	l.chain.Adopt(now, m)
	continues := l.continuesUnsteady()
	if continues {
		l.books.Resume()
	}
	l.books.Adopt(m, l.chain.Position(), continues || l.incarnation.Proved())
	if l.chain.Steady() == nil {
		l.books.DropWithheld()
	}
	if !l.Knows(e.ID) {
		l.books.AddLayout(m, l.layoutInUse)
	}
}

// Learn registers config epoch e without adopting it, so that rows published under e can be read.
// Another node may be running e as a trial, or e may have lost to a concurrent edit. Nothing else
// changes. Learn returns the errors of Epoch.Validate, and ErrForeignRoot.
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

// learn registers the valid config epoch e, so that gossip rows published under e can be read.
func (l *Ledger) learn(e *Epoch) {
	if !l.Knows(e.ID) {
		l.books.AddLayout(e.model(), l.layoutInUse)
	}
}

// layoutInUse reports whether y, the cached budget order of a config epoch, must not be evicted.
// That is so if the epoch is the current one, or a peer's newest gossip row was published under it.
func (l *Ledger) layoutInUse(y *loanbook.Layout) bool {
	return y.Epoch().ID == l.epoch.ID || l.peers.UsesLayout(y)
}

// Knows reports whether config epoch id is registered, which is necessary to read the gossip rows
// published under it.
func (l *Ledger) Knows(id EpochID) bool { return l.books.Layout(id) != nil }

// Epoch returns the adopted epoch.
func (l *Ledger) Epoch() *Epoch { return l.epoch }

// Active returns the last epoch that this node activated. It is zero if this incarnation has
// activated none and the persisted state names none.
func (l *Ledger) Active() EpochID { return l.chain.Active() }

// MayEdit reports whether an operator may edit the configuration at this node: its base must be
// usable and its adopted epoch active (rule "active-parent").
func (l *Ledger) MayEdit() bool {
	//mutant:active-parent set true at 2
	return l.incarnation.Usable() && l.chain.IsActive()
}

// MayForce reports whether this node may declare nodes dead in a child of its active epoch, even if
// it has adopted other epochs since (rule "force-by-member").
//
// That is safe only if no epoch is in force that only the dead nodes have received. This node can
// rule that out if it has adopted only children of the active epoch, and is a member of all these
// epochs. A grandchild would have needed this node's acknowledgement, and this node already waits
// for the acknowledgement of every node that has a base in one of the children.
func (l *Ledger) MayForce() bool {
	//mutant:force-by-member set true at 2
	return l.incarnation.Usable() && !l.chain.Strayed()
}

// DeferAck delays this node's acknowledgement of config epochs until the given time. The caller
// chooses a time by which the proxies that enforce part of this node's capacity have applied the
// new, lower limits (rule "recall-before-ack").
func (l *Ledger) DeferAck(until int64) { l.chain.DeferAck(until) }

// SeenActive records that some node has activated the adopted config epoch. That proves that the
// nodes removed by the epoch have given up their capacity, so this node then waits only for the
// acknowledgements of the remaining members.
func (l *Ledger) SeenActive() { l.chain.SeenActive() }

// Concerned returns the nodes, this one included, that must acknowledge the adopted config epoch
// before it is activated: the nodes that this node waits for and, transitively, the nodes that they
// wait for. Once the epoch is active, Concerned returns the epoch's members.
func (l *Ledger) Concerned() []NodeID {
	var ids []NodeID
	for k, in := range l.chain.WaitClosure() {
		if in {
			ids = append(ids, NodeID(k))
		}
	}
	return ids
}

// Concurs reports whether k counts as having acknowledged the adopted epoch at now, either in its
// newest row or because the operator's declaration that k is dead has taken effect. k may be this
// node.
func (l *Ledger) Concurs(now int64, k NodeID) bool {
	l.grow()
	if k == l.cfg.Self {
		return l.chain.Acked()
	}
	return l.chain.HasAcked(now, int(k))
}

// LivesClosed reports whether the acknowledgements of the adopted config epoch are known to be
// current: no node that acknowledged it can have restarted unnoticed since. The epoch is activated
// only then (rules "stale-ack" and "rival-change").
func (l *Ledger) LivesClosed() bool { return l.chain.NoRestartMissed(l.chain.WaitClosure()) }

// LostWitness reports whether activation of the adopted epoch is delayed because node k lost its
// persisted state, which may have held the only record of another node's restart (rule
// "lost-witness"). k may be this node.
func (l *Ledger) LostWitness(k NodeID) bool {
	if k == l.cfg.Self {
		return l.incarnation.Recovering()
	}
	r := l.PeerRow(k)
	return r != nil && r.Recovering && !l.chain.IsActive() && l.chain.MayHideRestart(int(k), l.chain.WaitClosure())
}

// ForceWait returns the nanoseconds from now until the adopted epoch's declaration that k is dead
// takes effect. It is 0 if that has happened, or if k is not declared dead.
func (l *Ledger) ForceWait(now int64, k NodeID) int64 {
	if _, forced := l.epoch.Forced[k]; !forced {
		return 0
	}
	l.grow()
	return max(0, l.chain.ForceEnd()-now)
}
