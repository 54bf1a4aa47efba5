// Package persist tracks whether what a node must remember is saved (rule "save-first"), and
// keeps the list of its borrowers. It writes nothing itself. A State has one owner.
//
// A full disk must not silence a node: a row may be sent if everything that it depends on
// is saved. While the state is held, the ledger takes no step that it would have to save.
// Lost messages could delay the same steps, so this costs liveness and never safety.
//
// The change whose save failed first may already be in a row. New borrowers are therefore
// recorded in advance. After other changes (a peer's new life, an epoch, the proof) no row
// is sent until a save succeeds.
package persist

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
)

// State is how the memory of one node stands to its disk.
type State struct {
	incarnation *restart.Incarnation
	books       *loanbook.Books

	version uint64
	held    bool      // nothing can be saved at present
	lent    model.Set // nodes that may be using loans of this life
	saved   model.Set // those of them that are on disk
}

// New returns the state of a life of which nothing is saved yet.
func New(l *restart.Incarnation, s *loanbook.Books) *State {
	return &State{incarnation: l, books: s, version: 1}
}

// Resume adds the borrowers of the former life.
func (s *State) Resume(lent model.Set) {
	for k, in := range lent {
		if in {
			s.lent.Add(k)
		}
	}
}

// Version rises with each call of Changed.
func (s *State) Version() uint64 { return s.version }

// Changed says that the memory must be saved before the next row is sent, and drops
// borrowers whose loans have ended. Dropping them is not worth a write by itself, since a
// longer list is safe.
func (s *State) Changed() {
	s.version++
	if s.incarnation.Quarantined() {
		return // the former life's names still count
	}
	for k, in := range s.lent {
		s.lent[k] = in && s.books.LendsTo(k)
	}
}

// Saved says that the memory, as it is now, is on disk.
func (s *State) Saved() { s.saved = slices.Clone(s.lent) }

// SetSavesFailing says whether saves fail at present.
func (s *State) SetSavesFailing(on bool) { s.held = on }

// SavesFailing reports what Hold was told.
func (s *State) SavesFailing() bool { return s.held }

// Borrowers returns the nodes that may be using loans. The set must not be changed.
func (s *State) Borrowers() model.Set { return s.lent }

// AddBorrower adds k to them.
func (s *State) AddBorrower(k int) { s.lent.Add(k) }

// HasSavedBorrower reports whether the borrowers on disk include k.
func (s *State) HasSavedBorrower(k int) bool { return s.saved.Has(k) }
