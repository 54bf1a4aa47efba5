package model

import "github.com/subak-io/subak/allocator"

// EpochID orders epochs: by version, then by hash.
type EpochID struct{ Version, Hash uint64 }

// Less reports whether a comes before b.
func (a EpochID) Less(b EpochID) bool {
	return a.Version < b.Version || a.Version == b.Version && a.Hash < b.Hash
}

// Epoch holds the fields of a valid ledger.Epoch that the protocol rules read. ledger.Epoch
// explains them.
type Epoch struct {
	ID, Parent           EpochID
	Roster, ParentRoster []int
	Forced               map[int]uint64
	Budgets              []Budget
	Auto, Takeover       bool
	Tie                  int // the roster position that has two votes, or -1

	// The following fields are derived from the rosters by [Epoch.Index].
	Members Set
	Former  Set   // the members of the parent epoch, or of this epoch if it is the first
	Removed []int // the nodes in Former that are not in Members
	place   []int32
}

// Budget is one budget's part of an epoch, as in ledger.BudgetBase.
type Budget struct {
	Name     string
	Classes  int
	Base     []allocator.Rate
	Takeover bool
	SoftPPM  int64
}

// Index computes the fields that derive from the rosters. The epoch must not change afterwards.
func (e *Epoch) Index() {
	e.Members.Add(e.Roster...)
	e.place = make([]int32, len(e.Members))
	for i, k := range e.Roster {
		e.place[k] = int32(i)
	}
	if e.Former.Add(e.ParentRoster...); len(e.ParentRoster) == 0 && e.Parent == (EpochID{}) {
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

// Soft returns the soft part of the base at a roster position: the part that other nodes may take
// over if that member fails.
func (b *Budget) Soft(position int) allocator.Rate {
	return Fraction(b.Base[position], allocator.Rate(b.SoftPPM), allocator.Rate(allocator.Whole))
}
