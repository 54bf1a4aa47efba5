package ledger

import (
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
	"github.com/subak-io/subak/allocator/ledger/internal/takeover"
)

// Stored is what a node remembers over a restart. It must be on disk before the next row
// is sent (rule "save-first").
type Stored struct {
	// Incarnation is the highest that this name ever used.
	Incarnation uint64 `json:"incarnation"`
	// Term of the loans that may still be out.
	Term time.Duration `json:"term_ns"`
	// Epoch is the adopted one and Body its canonical encoding.
	Epoch EpochID `json:"epoch"`
	Body  []byte  `json:"body"`
	// Active is the last activated epoch, zero if none.
	Active EpochID `json:"active"`
	// Strayed: epochs were adopted since that were not children of Active or did
	// not list this node, so that it may not declare others dead.
	Strayed bool `json:"strayed,omitempty"`
	// Replaceable: Epoch changes the roster, and not all who stayed are known to have
	// activated it.
	Replaceable bool `json:"replaceable,omitempty"`
	// Recovering: the memory was lost once and is not proved since. It lasts
	// over restarts, else an unproved node would count as one that remembers.
	Recovering bool `json:"recovering"`
	// Ceilings by budget.
	Ceilings []StoredCeiling `json:"ceilings"`
	// Wait is the wait set.
	Wait []string `json:"wait"`
	// Floors are the highest incarnations known of other nodes.
	Floors []StoredFloor `json:"floors"`
	// LentTo are the nodes that may be using loans. LentUnknown says that there may be
	// others, because the quarantine is not over.
	LentTo      []string `json:"lent_to"`
	LentUnknown bool     `json:"lent_unknown"`
	// Votes is nil without takeover. A version that does not know it must not use the state.
	Votes *StoredVotes `json:"votes,omitempty"`
}

// StoredCeiling is one budget's ceiling.
type StoredCeiling struct {
	Budget  string         `json:"budget"`
	Ceiling allocator.Rate `json:"ceiling"`
}

// StoredFloor is the highest known incarnation of a node.
type StoredFloor struct {
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
}

// StoredVotes is the part of [Stored] for takeover (rule "votes-remembered").
type StoredVotes struct {
	// Term is the longest of the votes that may still count.
	Term time.Duration `json:"term_ns"`
	// Gone are the nodes last voted gone or left, and Left those that have handed over.
	Gone []string `json:"gone,omitempty"`
	Left []string `json:"left,omitempty"`
	// Forgotten: the lists may be incomplete, because an earlier life lost its memory.
	Forgotten bool `json:"forgotten,omitempty"`
	// InForce: the ceilings have soft parts.
	InForce bool `json:"in_force,omitempty"`
	// Returning: the others may be using the whole base.
	Returning bool `json:"returning,omitempty"`
}

func (s *Stored) validate() error {
	var errs []error
	if s.Term < 0 || s.Term > MaxTerm {
		errs = append(errs, fmt.Errorf("stored term %v is outside 0 to %v", s.Term, MaxTerm))
	}
	if v := s.Votes; v != nil && (v.Term < 0 || v.Term > MaxTerm) {
		errs = append(errs, fmt.Errorf("stored term of votes %v is outside 0 to %v", v.Term, MaxTerm))
	}
	for _, c := range s.Ceilings {
		if c.Ceiling < 0 || c.Ceiling > MaxRate {
			errs = append(errs, fmt.Errorf("stored ceiling %d of budget %s is negative or too large", c.Ceiling, c.Budget))
		}
	}
	for _, f := range s.Floors {
		if f.Incarnation > MaxIncarnation {
			errs = append(errs, fmt.Errorf("stored incarnation %d of node %s is too large", f.Incarnation, f.Node))
		}
	}
	return errors.Join(errs...)
}

// StoredVersion rises whenever Stored changed in a way that must be on disk
// before the next row leaves. It is 1 at the start of a life, before anything is
// on disk: the incarnation itself must be remembered.
func (l *Ledger) StoredVersion() uint64 { return l.disk.Version() }

// Stored returns what must be remembered now. The lists are sorted by name.
func (l *Ledger) Stored() Stored {
	d, c := l.cfg.Directory, l.chain.Persisted()
	s := Stored{
		Incarnation: l.incarnation.Highest(), Term: l.cfg.Term, Epoch: l.epoch.ID, Body: l.epoch.Body,
		Active: EpochID(c.Active), Strayed: c.Strayed, Replaceable: c.Replaceable, Recovering: l.incarnation.Recovering(),
		Wait: d.sortedNames(c.Wait), LentTo: d.sortedNames(l.disk.Borrowers()), LentUnknown: l.incarnation.LentUnknown(),
	}
	if l.incarnation.Quarantined() {
		s.Term = l.incarnation.FormerTerm() // the former life's loans may still be out
	}
	if v := l.voter.Persisted(); v != nil {
		s.Votes = &StoredVotes{v.Term, d.sortedNames(v.Gone), d.sortedNames(v.Left), v.Forgotten, v.InForce, v.Returning}
	}
	for _, b := range l.books.All() {
		s.Ceilings = append(s.Ceilings, StoredCeiling{b.Name(), b.Ceiling()})
	}
	sort.Slice(s.Ceilings, func(i, j int) bool { return s.Ceilings[i].Budget < s.Ceilings[j].Budget })
	for k := range l.peers.Len() {
		if f := l.peers.Floor(k); f > 0 && !l.chain.LongGone(k) {
			s.Floors = append(s.Floors, StoredFloor{d.Name(NodeID(k)), f})
		}
	}
	sort.Slice(s.Floors, func(i, j int) bool { return s.Floors[i].Node < s.Floors[j].Node })
	return s
}

// resume hands each part what it remembers of the former life.
func (l *Ledger) resume(now int64, s *Stored) {
	d := l.cfg.Directory
	wait, lent := d.internAll(s.Wait), d.internAll(s.LentTo)
	for _, f := range s.Floors {
		k := d.Intern(f.Node)
		l.grow()
		l.peers.SetFloor(int(k), f.Incarnation)
	}
	var votes *takeover.Persisted
	if v := s.Votes; v != nil {
		votes = &takeover.Persisted{
			Term: v.Term, Gone: d.internAll(v.Gone), Left: d.internAll(v.Left),
			Forgotten: v.Forgotten, InForce: v.InForce, Returning: v.Returning,
		}
	}
	l.grow()
	l.chain.Resume(epochchain.Persisted{Active: model.EpochID(s.Active), Strayed: s.Strayed, Replaceable: s.Replaceable, Wait: wait})
	l.disk.Resume(lent)
	if l.incarnation.Resume(now, &restart.Persisted{
		Incarnation: s.Incarnation, Term: s.Term, Epoch: model.EpochID(s.Epoch),
		Recovering: s.Recovering, LentUnknown: s.LentUnknown, LentTo: lent,
	}) {
		for _, c := range s.Ceilings {
			l.books.Restore(c.Budget, c.Ceiling)
		}
	}
	l.voter.Start(now, votes)
}

// ErrHeld says that an epoch was not adopted because it could not be remembered.
// It can be read all the same.
var ErrHeld = errors.New("the memory cannot be saved")

// Hold says whether the memory cannot be saved at present. While it is on, Merge
// refuses rows of new lives with [Unsaved], Adopt returns [ErrHeld], loans go
// only to names that are on disk already, and Control neither proves this node
// nor ends its quarantine nor activates an epoch.
func (l *Ledger) Hold(on bool) { l.disk.SetSavesFailing(on) }

// NewLife reports whether merging r would add a life to Stored.
func (l *Ledger) NewLife(r *Row) bool {
	return r.Node != l.cfg.Self && int(r.Node) < l.peers.Len() && r.Inc > l.peers.Floor(int(r.Node))
}

// Remember adds the borrowers and votes of the next row to Stored, and reports whether one
// is not on disk yet. If so, save, call [Ledger.Saved] or [Ledger.Hold], then publish.
// Without Remember, StoredVersion changes in Publish.
func (l *Ledger) Remember(now int64) (save bool) {
	votes, borrowers := l.voter.RecordVotes(now), l.lending.RecordBorrowers(now)
	return votes || borrowers
}

// Saved says that Stored, as it is now, is on disk.
func (l *Ledger) Saved() {
	l.disk.Saved()
	l.voter.Saved()
}
