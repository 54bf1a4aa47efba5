package model

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// EpochID orders config epochs: by version, then by hash. Two epochs are the
// same only if both agree (rule "exact-epoch").
type EpochID struct {
	Version uint64
	Hash    uint64
}

// Less reports whether a comes before b.
func (a EpochID) Less(b EpochID) bool {
	return a.Version < b.Version || a.Version == b.Version && a.Hash < b.Hash
}

// String shows the epoch as version and hash.
func (a EpochID) String() string { return fmt.Sprintf("%d-%016x", a.Version, a.Hash) }

// Epoch holds the fields of a valid ledger.Epoch that the protocol rules read. ledger.Epoch
// explains them.
type Epoch struct {
	ID, Parent           EpochID
	Roster, ParentRoster []int
	Weights              []int64 // by roster position
	Forced               map[int]uint64
	Budgets              []Budget
	Auto, Takeover       bool
	Scales               bool
	Tie                  int // the roster position that has two votes, or -1

	// The following fields are derived from the rosters by [Epoch.Index].
	Members Set
	Former  Set   // the members of the parent epoch, or of this epoch if it is the first
	Removed []int // the nodes in Former that are not in Members
	place   []int32
}

// Budget says how a config epoch divides one budget among the members.
type Budget struct {
	Name    string
	Classes int              // number of classes, 1 to 64
	Base    []allocator.Rate // by roster position: the node's total over classes
	// Takeover lets the other nodes use the base of an absent node: all of it after a planned stop,
	// and otherwise only its soft part, which is SoftPPM parts per million of the base.
	Takeover bool
	SoftPPM  int64
	// Least is set only in the budget that stands for several epochs after a restart. It then decides the
	// limit and the soft parts.
	Least *Least
}

// Index computes the fields that derive from the rosters. The epoch must not change afterwards.
func (e *Epoch) Index() {
	e.Members.Add(e.Roster...)
	e.place = make([]int32, len(e.Members))
	for i, k := range e.Roster {
		e.place[k] = int32(i)
	}
	e.Former.Add(e.ParentRoster...)
	if len(e.ParentRoster) == 0 && e.Parent == (EpochID{}) {
		e.Former = e.Members
	}
	for k, in := range e.Former {
		if in && !e.Members.Has(k) {
			e.Removed = append(e.Removed, k)
		}
	}
}

// Position returns the roster position of k, or -1.
func (e *Epoch) Position(k int) int {
	if !e.Members.Has(k) {
		return -1
	}
	return int(e.place[k])
}

// Joins reports whether e adds k to the roster.
func (e *Epoch) Joins(k int) bool { return e.Members.Has(k) && !e.Former.Has(k) }

// SameMembers reports whether e and o have the same members and weights, and the same kind of
// membership.
func (e *Epoch) SameMembers(o *Epoch) bool {
	return e.Auto == o.Auto && slices.Equal(e.Roster, o.Roster) && slices.Equal(e.Weights, o.Weights)
}

// Limit returns the limit, which the bases of an epoch add up to.
func (b *Budget) Limit() (sum allocator.Rate) {
	if b.Least != nil {
		return b.Least.Limit
	}
	for _, base := range b.Base {
		sum += base // within MaxRate, see ledger.Epoch.Validate
	}
	return sum
}

// Within reports whether no base of b exceeds the base at the same roster position in o.
func (b *Budget) Within(o *Budget) bool {
	return slices.EqualFunc(b.Base, o.Base, func(x, y allocator.Rate) bool { return x <= y })
}

// SameTakeover reports whether b and o let other nodes take over the same amounts. o is nil for a
// budget that does not exist.
func (b *Budget) SameTakeover(o *Budget) bool {
	if o == nil || !o.Takeover {
		return !b.Takeover
	}
	return b.Takeover && b.SoftPPM == o.SoftPPM && slices.Equal(b.Base, o.Base)
}

// SameTakeoverSetting is like SameTakeover, but ignores the bases.
func (b *Budget) SameTakeoverSetting(o *Budget) bool {
	return o != nil && b.Takeover == o.Takeover && b.SoftPPM == o.SoftPPM
}

// Soft returns the soft part of the base at a roster position: the part that other nodes may take
// over if that member fails.
func (b *Budget) Soft(position int) allocator.Rate {
	if b.Least != nil {
		return b.Least.Soft[position]
	}
	return Fraction(b.Base[position], allocator.Rate(b.SoftPPM), allocator.Rate(allocator.Whole))
}
