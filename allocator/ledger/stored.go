package ledger

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
	"github.com/subak-io/subak/allocator/ledger/internal/takeover"
)

// Stored is the state that a node persists across restarts. It must be on disk before the next row
// is sent (rule "save-first").
type Stored struct {
	// Incarnation is the highest incarnation number ever used under this node name.
	Incarnation uint64 `json:"incarnation"`
	// Term is the duration of the loans that may still be outstanding.
	Term time.Duration `json:"term_ns"`
	// Epoch is the adopted config epoch, and Body is its canonical encoding.
	Epoch EpochID `json:"epoch"`
	Body  []byte  `json:"body"`
	// Active is the last activated epoch, zero if none.
	Active EpochID `json:"active"`
	// ActiveBody is the canonical encoding of Active, if that differs from Epoch. It may be missing.
	ActiveBody []byte `json:"active_body,omitempty"`
	// Strayed is set if, since activating Active, the node has adopted a config epoch that is not a
	// child of Active or does not list this node. The node may then have missed an epoch, so it may
	// not declare other nodes dead.
	Strayed bool `json:"strayed,omitempty"`
	// Replaceable is set if Epoch changes the membership, and not all remaining members are known
	// to have activated it. Such a member could still replace Epoch with an epoch that forcibly
	// removes dead nodes.
	Replaceable bool `json:"replaceable,omitempty"`
	// OtherRoster is set if Epoch is not active, and a lower epoch may be in force whose roster has
	// nodes that Active lacks: a rival of Active, or a change that Epoch has replaced.
	OtherRoster bool `json:"other_roster,omitempty"`
	// Pending is set if Epoch is not active and the node is steady.
	Pending *Pending `json:"pending,omitempty"`
	// Recovering is set if the node once lost its persisted state and has not been proved
	// (confirmed by peers) since. The flag is persisted, because otherwise the next incarnation
	// would treat this incomplete state as complete.
	Recovering bool `json:"recovering"`
	// Ceilings by budget.
	Ceilings []StoredCeiling `json:"ceilings"`
	// Fractions has, while Epoch is not active, the node's fraction of each budget's limit (rule
	// "own-fraction"). If a budget has no entry, its ceiling rises only with an activation.
	Fractions []StoredFraction `json:"fractions,omitempty"`
	// Parked has, while the node is steady, its fractions of the budgets that a pending epoch has removed (rule
	// "restored-by-majority").
	Parked []StoredFraction `json:"parked,omitempty"`
	// HardPPM has, while a change of listed nodes is pending, the part of each ceiling that a quick
	// restart resumes, in parts per million and in the order of Epoch's budgets (rule "quick-hard-part").
	HardPPM []int64 `json:"hard_ppm,omitempty"`
	// Wait is the wait set: the nodes that must acknowledge Epoch before it is activated.
	Wait []string `json:"wait"`
	// Floors are the highest incarnations known of other nodes.
	Floors []StoredFloor `json:"floors"`
	// LentTo lists the nodes that may be using loans from this node. LentUnknown is set if there
	// may be others, because the restart quarantine is not over.
	LentTo      []string `json:"lent_to"`
	LentUnknown bool     `json:"lent_unknown"`
	// Votes is the takeover state, or nil without takeover.
	Votes *StoredVotes `json:"votes,omitempty"`
}

// StoredCeiling is one budget's ceiling.
type StoredCeiling struct {
	Budget  string         `json:"budget"`
	Ceiling allocator.Rate `json:"ceiling"`
}

// StoredFraction is a node's fraction of one budget: Base divided by Limit.
type StoredFraction struct {
	Budget string         `json:"budget"`
	Base   allocator.Rate `json:"base"`
	Limit  allocator.Rate `json:"limit"`
}

// StoredFloor is the highest known incarnation of a node.
type StoredFloor struct {
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
}

// StoredVotes is the part of [Stored] for takeover (rule "votes-saved").
type StoredVotes struct {
	// Term is the longest duration of any vote by this node that may still count.
	Term time.Duration `json:"term_ns"`
	// Gone lists the nodes on which this node's latest takeover vote was [Gone] or [Left]. The
	// field Left lists the nodes that have handed over their base in a planned stop.
	Gone []string `json:"gone,omitempty"`
	Left []string `json:"left,omitempty"`
	// Forgotten is set if Gone and Left may be incomplete, because an earlier incarnation lost its
	// persisted state.
	Forgotten bool `json:"forgotten,omitempty"`
	// InForce is set if takeover applies to the stored ceilings. The node may then use the soft
	// part of each ceiling only while a majority votes it alive.
	InForce bool `json:"in_force,omitempty"`
	// Returning is set if other nodes may be using this node's entire base, as after a planned
	// stop.
	Returning bool `json:"returning,omitempty"`
	// Final lists those of Left that have ruled out a quick restart (rule "retire-after-handover").
	Final []string `json:"final,omitempty"`
}

func (s *Stored) validate() error {
	var errs []error
	if s.Term < 0 || s.Term > MaxTerm {
		errs = append(errs, fmt.Errorf("stored term %v is outside 0 to %v", s.Term, MaxTerm))
	}
	if v := s.Votes; v != nil && (v.Term < 0 || v.Term > MaxTerm) {
		errs = append(errs, fmt.Errorf("stored term of votes %v is outside 0 to %v", v.Term, MaxTerm))
	}
	if s.Pending != nil && (s.Active == s.Epoch || s.Active == EpochID{}) {
		errs = append(errs, errors.New("stored pending change does not follow an active epoch"))
	}
	for _, c := range s.Ceilings {
		if c.Ceiling < 0 || c.Ceiling > MaxRate {
			errs = append(errs, fmt.Errorf("stored ceiling %d of budget %s is negative or too large", c.Ceiling, c.Budget))
		}
	}
	for _, f := range slices.Concat(s.Fractions, s.Parked) {
		if f.Base < 0 || f.Base > f.Limit {
			errs = append(errs, fmt.Errorf("stored fraction %d/%d of budget %s is outside 0 to 1", f.Base, f.Limit, f.Budget))
		}
	}
	for _, ppm := range s.HardPPM {
		if ppm < 0 || ppm > allocator.Whole {
			errs = append(errs, fmt.Errorf("stored hard part of %d ppm is outside 0 to 1", ppm))
		}
	}
	for _, f := range s.Floors {
		if f.Incarnation > MaxIncarnation {
			errs = append(errs, fmt.Errorf("stored incarnation %d of node %s is too large", f.Incarnation, f.Node))
		}
	}
	return errors.Join(errs...)
}

// fits returns an error unless s can be the state of a node that has adopted e.
func (s *Stored) fits(e *Epoch) error {
	if s.Epoch != e.ID {
		return fmt.Errorf("ledger: started under epoch %v, stored is %v", e.ID, s.Epoch)
	}
	if s.HardPPM != nil && len(s.HardPPM) != len(e.Budgets) {
		return fmt.Errorf("ledger: the stored hard parts do not fit epoch %v", e.ID)
	}
	if s.Pending == nil {
		return nil
	}
	for _, least := range s.Pending.Least {
		if !least.Valid(len(e.Roster)) {
			return fmt.Errorf("ledger: the stored bases of budget %s do not fit epoch %v", least.Budget, e.ID)
		}
	}
	return nil
}

// StoredVersion increases whenever Stored has a change that must be on disk before the next row is
// sent. It starts at 1, because the new incarnation number itself must be saved.
func (l *Ledger) StoredVersion() uint64 { return l.disk.Version() }

// Stored returns the state to persist. Its lists are sorted by name.
func (l *Ledger) Stored() Stored {
	d, c := l.cfg.Directory, l.chain.Persisted()
	s := Stored{
		Incarnation: l.incarnation.Highest(), Term: l.cfg.Term, Epoch: l.epoch.ID, Body: l.epoch.Body,
		Active: c.Active, Strayed: c.Strayed, Replaceable: c.Replaceable, Recovering: l.incarnation.Recovering(),
		Wait: d.sortedNames(c.Wait), LentTo: d.sortedNames(l.disk.Borrowers()), LentUnknown: l.incarnation.LentUnknown(),
		OtherRoster: c.OtherRoster, Pending: c.Steady,
	}
	if l.incarnation.Quarantined() {
		s.Term = l.incarnation.FormerTerm() // the previous incarnation's loans may still be outstanding
	}
	if v := l.voter.Persisted(); v != nil {
		s.Votes = &StoredVotes{v.Term, d.sortedNames(v.Gone), d.sortedNames(v.Left), v.Forgotten, v.InForce, v.Returning, d.sortedNames(v.Final)}
	}
	if c.Steady != nil {
		s.Parked = slices.Clone(l.parked)
	}
	for _, b := range l.books.All() {
		s.Ceilings = append(s.Ceilings, StoredCeiling{b.Name(), b.Kept()})
	}
	sort.Slice(s.Ceilings, func(i, j int) bool { return s.Ceilings[i].Budget < s.Ceilings[j].Budget })
	if !l.chain.IsActive() && s.Active != (EpochID{}) {
		s.ActiveBody = l.activeBody
		s.Fractions = l.storedFractions()
		s.HardPPM = l.storedHardParts()
	}
	for k := range l.peers.Len() {
		if f := l.peers.Floor(k); f > 0 && !l.chain.LongGone(k) {
			s.Floors = append(s.Floors, StoredFloor{d.Name(NodeID(k)), f})
		}
	}
	sort.Slice(s.Floors, func(i, j int) bool { return s.Floors[i].Node < s.Floors[j].Node })
	return s
}

func (l *Ledger) storedFractions() (list []StoredFraction) {
	for _, b := range l.books.Listed() {
		if f := b.Fraction(); f.Base > 0 {
			list = append(list, StoredFraction{b.Name(), f.Base, f.Limit})
		}
	}
	return list
}

// restoreCeilings sets the ceilings and fractions to those that the previous incarnation persisted.
func (l *Ledger) restoreCeilings(s *Stored) {
	fractions := map[string]loanbook.Fraction{}
	for _, f := range s.Fractions {
		fractions[f.Budget] = loanbook.Fraction{Base: f.Base, Limit: f.Limit}
	}
	if l.chain.IsActive() {
		for _, b := range l.books.Listed() {
			fractions[b.Name()] = b.CurrentFraction()
		}
	}
	l.parked = slices.Clone(s.Parked)
	for _, c := range s.Ceilings {
		l.books.Restore(c.Budget, c.Ceiling, fractions[c.Budget])
	}
}

// resume restores each component from the state that the previous incarnation persisted. quick is
// [Config].QuickRestart.
func (l *Ledger) resume(now int64, s *Stored, quick bool) {
	l.activeBody = s.ActiveBody
	l.hardUnder = EpochID{}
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
			Term: v.Term, Gone: d.internAll(v.Gone), Left: d.internAll(v.Left), Final: d.internAll(v.Final),
			Forgotten: v.Forgotten, InForce: v.InForce, Returning: v.Returning,
		}
		//mutant:retire-after-handover/quick drop
		quick = quick && !v.Returning
	}
	l.grow()
	l.chain.Resume(epochchain.Persisted{
		Active: s.Active, Strayed: s.Strayed, Replaceable: s.Replaceable, OtherRoster: s.OtherRoster,
		Wait: wait, Steady: s.Pending,
	})
	l.disk.Resume(lent)
	carried := l.incarnation.Resume(now, &restart.Persisted{
		Incarnation: s.Incarnation, Term: s.Term, Epoch: s.Epoch,
		Recovering: s.Recovering, LentUnknown: s.LentUnknown, LentTo: lent, Quick: quick,
	})
	if carried || s.Pending != nil {
		l.restoreCeilings(s)
	}
	if !carried {
		l.books.Withhold()
	} else {
		l.books.Resume() // New has adopted the epoch as an unproved node
	}
	l.voter.Start(now, votes)
	// During a change, the state has a summary of the pending epochs only if the node was steady, and
	// hard parts only if all those epochs listed their nodes.
	pendingKnown := s.Pending != nil || s.HardPPM != nil
	l.listed = !l.epoch.Auto && (l.chain.IsActive() || pendingKnown)
	//mutant:quick-hard-part/slow set true at 1
	if quick && s.HardPPM != nil {
		l.resumeHardParts(s)
	}
}

// ErrHeld means that an epoch was not adopted because the state cannot be saved. Rows published
// under the epoch can still be read.
var ErrHeld = errors.New("the node's state cannot be saved")

// Hold sets whether saving the state currently fails. While on is true, the ledger avoids every
// change that it would have to persist: Merge rejects rows of new incarnations with [Unsaved],
// Adopt returns [ErrHeld], and loans go only to borrowers that are already on disk. Control neither
// completes the recovery from a restart (proof and quarantine) nor activates an epoch.
func (l *Ledger) Hold(on bool) { l.disk.SetSavesFailing(on) }

// NewLife reports whether r is from a new incarnation of a peer, so that merging it would change
// Stored.
func (l *Ledger) NewLife(r *Row) bool {
	newName := int(r.Node) >= l.peers.Len()
	return r.Node != l.cfg.Self && (newName || r.Inc > l.peers.Floor(int(r.Node)))
}

// Remember adds the borrowers and takeover votes of the next row to Stored, and reports whether any
// of them is not yet on disk. If so, the caller saves Stored, calls [Ledger.Saved] on success or
// [Ledger.Hold] on failure, and then publishes. If Remember is not called, Publish adds them and
// changes StoredVersion.
func (l *Ledger) Remember(now int64) (save bool) {
	votes, borrowers := l.voter.RecordVotes(now), l.lending.RecordBorrowers(now)
	return votes || borrowers
}

// Saved records that the current value of Stored is on disk.
func (l *Ledger) Saved() {
	l.disk.Saved()
	l.voter.Saved()
}
