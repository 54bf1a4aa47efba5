// Package persist tracks whether the ledger's state has been saved (rule "save-first"), and keeps
// the list of borrowers that is part of that state. It does no I/O: the ledger's caller writes the
// file. A State is not safe for concurrent use.
//
// A full disk must not stop a node from sending its periodic gossip messages (rows). A message may
// be sent if all state that it depends on is saved, so while saves fail, the ledger takes no step
// that it would have to save. That delays progress but is safe, because lost messages could delay
// the same steps.
//
// The first failed save is a special case: the ledger has already made that change, so the next
// message depends on it. For a new borrower, this is avoided by saving the borrower's name before
// the loan is made. After any other change (a peer has restarted, the configuration has changed, or
// peers have confirmed this node's restart), the node sends nothing until a save succeeds.
package persist

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
)

// State tracks which of a node's state is on disk.
type State struct {
	incarnation *restart.Incarnation
	books       *loanbook.Books

	version uint64
	failing bool      // saves currently fail
	lent    model.Set // nodes that may be using loans from this node
	saved   model.Set // the value of lent at the last save
}

// New returns the State of an incarnation that has saved nothing yet.
func New(l *restart.Incarnation, s *loanbook.Books) *State {
	return &State{incarnation: l, books: s, version: 1}
}

// Resume adds the borrowers of the previous incarnation.
func (s *State) Resume(lent model.Set) {
	for k, in := range lent {
		if in {
			s.lent.Add(k)
		}
	}
}

// Version rises with each call of Changed.
func (s *State) Version() uint64 { return s.version }

// Changed records that the state must be saved before the next row is sent. It also removes from
// the state the borrowers whose loans have ended. That cleanup waits for such a save and never
// causes one, because listing too many borrowers is safe.
func (s *State) Changed() {
	s.version++
	if s.incarnation.Quarantined() {
		return // the previous incarnation's borrowers may still be using loans
	}
	for k, in := range s.lent {
		s.lent[k] = in && s.books.LendsTo(k)
	}
}

// Saved records that the current state is on disk.
func (s *State) Saved() { s.saved = slices.Clone(s.lent) }

// SetSavesFailing sets whether saves currently fail.
func (s *State) SetSavesFailing(on bool) { s.failing = on }

// SavesFailing reports whether saves currently fail.
func (s *State) SavesFailing() bool { return s.failing }

// Borrowers returns the nodes that may be using loans. The set must not be changed.
func (s *State) Borrowers() model.Set { return s.lent }

// AddBorrower adds k to the nodes that may be using loans.
func (s *State) AddBorrower(k int) { s.lent.Add(k) }

// HasSavedBorrower reports whether the borrowers on disk include k.
func (s *State) HasSavedBorrower(k int) bool { return s.saved.Has(k) }
