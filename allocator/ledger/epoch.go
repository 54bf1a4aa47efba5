package ledger

import (
	"errors"
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Member is one node in a config epoch's membership roster.
type Member struct {
	ID     NodeID
	Weight int64 // > 0; 0 for a node that is leaving
}

// Epoch is one version of the cluster's configuration: the members, and each member's base (its own
// part) of every budget. An Epoch is immutable and shared.
type Epoch struct {
	ID     EpochID
	Parent EpochID // zero for the cluster's first epoch
	// Root is the hash of the cluster's first epoch, which identifies the lineage (the cluster
	// since its bootstrap). Rows and epochs with a different root are rejected.
	Root uint64
	// Roster lists the members in canonical order (by name). BudgetBase.Base has the same order.
	Roster []Member
	// ParentRoster lists the members of the Parent epoch. The cluster's first epoch has no parent,
	// so ParentRoster is empty and Roster stands in for it.
	ParentRoster []NodeID
	// Forced maps a node that the operator declared dead to the highest
	// incarnation the declaration covers (rule "force-one-incarnation").
	Forced map[NodeID]uint64
	// Budgets in canonical order (by name).
	Budgets []BudgetBase
	// Auto is set if membership is automatic: the members add and remove nodes themselves.
	Auto bool
	// Scales lets each node use its fraction of a higher limit as soon as it has adopted the epoch
	// (rule "own-fraction"). The sum of the rates may then reach that limit before the epoch is
	// activated, and even if it never is.
	Scales bool
	// Body is the canonical encoding of the configuration, from which the other fields were
	// derived.
	Body []byte
}

// Position returns the roster position of id, or -1.
func (e *Epoch) Position(id NodeID) int {
	for i := range e.Roster {
		if e.Roster[i].ID == id {
			return i
		}
	}
	return -1
}

// HasTakeover reports whether any budget of e has takeover.
func (e *Epoch) HasTakeover() bool {
	return slices.ContainsFunc(e.Budgets, func(b BudgetBase) bool { return b.Takeover })
}

// TieBreaker returns the roster position of the member that has two votes, so that exactly one side
// has a majority when a cluster splits into equal halves. The tie-breaker is the first member with
// the largest weight. TieBreaker returns -1 if the number of members is odd.
func (e *Epoch) TieBreaker() int {
	if len(e.Roster)%2 == 1 {
		return -1
	}
	best := 0
	for i, m := range e.Roster {
		if m.Weight > e.Roster[best].Weight {
			best = i
		}
	}
	return best
}

// ErrTooManyForced means that an epoch declares half or more of its parent's members dead.
var ErrTooManyForced = errors.New("fewer than half can be")

// Validate returns all errors that would make e unsafe to read or to adopt, joined: ids
// outside d, members or budgets named twice, bases that do not match the roster or exceed
// MaxRate, and half or more of the parent roster forced out.
func (e *Epoch) Validate(d *Directory) error {
	var errs []error
	known := func(id NodeID) bool { return id >= 0 && int(id) < d.Len() }
	var seen model.Set
	for _, m := range e.Roster {
		switch {
		case !known(m.ID):
			errs = append(errs, fmt.Errorf("member %d is not in the directory", m.ID))
		case seen.Has(int(m.ID)):
			errs = append(errs, fmt.Errorf("member %s is listed twice", d.Name(m.ID)))
		case m.Weight < 0:
			errs = append(errs, fmt.Errorf("member %s has weight %d", d.Name(m.ID), m.Weight))
		default:
			seen.Add(int(m.ID))
		}
	}
	forced := 0
	for _, id := range e.ParentRoster {
		if !known(id) {
			errs = append(errs, fmt.Errorf("parent member %d is not in the directory", id))
		}
		if _, ok := e.Forced[id]; ok {
			forced++
		}
	}
	if forced > 0 && 2*forced >= len(e.ParentRoster) {
		errs = append(errs, fmt.Errorf("%d of %d members are forced out; %w", forced, len(e.ParentRoster), ErrTooManyForced))
	}
	if len(e.Roster) == 0 {
		errs = append(errs, errors.New("the roster is empty"))
	}
	for i := range e.Budgets {
		errs = append(errs, e.validateBudget(i))
	}
	return errors.Join(errs...)
}

func (e *Epoch) validateBudget(i int) error {
	b := &e.Budgets[i]
	for j := range e.Budgets[:i] {
		if e.Budgets[j].Name == b.Name {
			return fmt.Errorf("budget %s is listed twice", b.Name)
		}
	}
	if b.Classes < 1 || b.Classes > 64 {
		return fmt.Errorf("budget %s has %d classes", b.Name, b.Classes)
	}
	if len(b.Base) != len(e.Roster) {
		return fmt.Errorf("budget %s has %d bases for %d members", b.Name, len(b.Base), len(e.Roster))
	}
	outOfRange := b.SoftPPM < 0 || b.SoftPPM > allocator.Whole
	lacksTakeover := b.SoftPPM > 0 && !b.Takeover
	if outOfRange || lacksTakeover {
		return fmt.Errorf("budget %s: a soft part of %d ppm needs takeover and must be 0 to %d", b.Name, b.SoftPPM, allocator.Whole)
	}
	left := MaxRate
	for p, r := range b.Base {
		if r < 0 || r > left {
			return fmt.Errorf("budget %s: base %d of member %d is negative or too large", b.Name, r, p)
		}
		left -= r
	}
	return nil
}

// model converts a valid epoch to the form that the internal components read.
func (e *Epoch) model() *model.Epoch {
	m := &model.Epoch{
		ID: e.ID, Parent: e.Parent, Auto: e.Auto, Scales: e.Scales, Takeover: e.HasTakeover(), Tie: e.TieBreaker(),
		Roster: make([]int, len(e.Roster)), Weights: make([]int64, len(e.Roster)),
		ParentRoster: appendInts(nil, e.ParentRoster), Forced: map[int]uint64{}, Budgets: slices.Clone(e.Budgets),
	}
	for i, member := range e.Roster {
		m.Roster[i], m.Weights[i] = int(member.ID), member.Weight
	}
	for k, inc := range e.Forced {
		m.Forced[int(k)] = inc
	}
	m.Index()
	return m
}
