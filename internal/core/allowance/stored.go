package allowance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Stored is the persisted state of a Tracker.
type Stored struct {
	// Root identifies the lineage (the bootstrap of the cluster) that saved the state. A file
	// without a Root is assumed to belong to the Tracker's lineage.
	Root   uint64        `json:"root,omitempty"`
	Since  time.Time     `json:"since"`
	Roster uint64        `json:"roster"`
	Tables []StoredTable `json:"tables"`
	// Calendar is the calendar that was in force.
	Calendar calendar.Spec `json:"calendar,omitzero"`
	// Outdated means that the node may have kept spending after it saved this state. A restart then
	// merges the claims, counts the node's own claim as fully spent, and otherwise proceeds as for
	// a node without a disk.
	Outdated bool `json:"-"`
}

// StoredTable is the durable state of one window of one allowance.
type StoredTable struct {
	Budget string          `json:"budget"`
	Per    calendar.Period `json:"per"`
	Start  time.Time       `json:"start"`
	Amount int64           `json:"amount"` // 0 until an epoch with this allowance is in force
	Claims []Claim         `json:"claims"` // sorted by node
	// End is zero for a day or a month of UTC.
	End time.Time `json:"end,omitzero"`
	// Shared is roughly when a peer last voted on this window; zero if unknown.
	Shared time.Time `json:"shared,omitzero"`
	// Complete means that this node has lost none of the entries that it ever had in this table.
	// Only then does its vote count towards a majority.
	Complete bool `json:"complete"`
	// Granted is how many units peers have confirmed that this node may spend. Mark is an upper
	// bound on the units that the node has spent.
	Granted int64 `json:"granted"`
	Mark    int64 `json:"mark"`
}

// Disk is the outcome of the attempts to save the state.
type Disk uint8

// The states of the disk.
const (
	Working  Disk = iota // saving works, or the node has no disk
	Bypassed             // saving fails, and the node goes on like one without a disk
	Blocking             // saving fails, and the node spends only up to the bounds already on disk
)

// retryEvery is the interval between attempts to save while the disk is failing and the node
// continues without it.
const retryEvery = int64(time.Second)

func (b *Tracker) restore(s Stored) {
	b.unsaved = s.Root != b.cfg.Root
	if s.Root = cmp.Or(s.Root, b.cfg.Root); s.Outdated || s.Root != b.cfg.Root {
		b.cfg.First = false
		b.join(&s)
		return
	}
	b.since, b.sinceUnder = s.Since, s.Roster
	if c, err := s.Calendar.Load(); err == nil { // on an error, the epoch's calendar applies immediately
		b.SetCalendar(c)
	}
	for _, t := range s.Tables {
		t.Claims = slices.Clone(t.Claims)
		b.tables[t.key()] = newTable(t)
	}
}

// durable reports whether the node's count of spent units would survive a restart.
func (b *Tracker) durable() bool { return b.cfg.Save != nil && b.disk != Bypassed }

// saveIfDue calls save. While the node is continuing without its failing disk, it tries only every
// retryEvery.
func (b *Tracker) saveIfDue(now int64) bool {
	if b.disk == Bypassed && now < b.retryAt {
		return true
	}
	b.retryAt = now + retryEvery
	return b.save()
}

// save persists the state, and reports whether the node may spend according to it. That is so if
// the state is durable, or if saving failed but the older state on disk has been invalidated (rule
// "invalidate-file-first"). A node without peers never continues unsaved, because no other node would
// have its count.
func (b *Tracker) save() bool {
	if !b.unsaved || b.cfg.Save == nil {
		return true
	}
	s := Stored{Root: b.cfg.Root, Since: b.since, Roster: b.sinceUnder, Calendar: b.calendar.Spec()}
	for _, key := range slices.Sorted(maps.Keys(b.tables)) {
		t := b.tables[key].StoredTable
		t.Claims = slices.Clone(t.Claims)
		s.Tables = append(s.Tables, t)
	}
	switch {
	case b.cfg.Save(s) == nil:
		b.disk, b.unsaved = Working, false
	//mutant:invalidate-file-first set true at 2
	//mutant:invalidate-file-first/alone set true at 1
	case b.peers.others(b.self) > 0 && b.setAside():
		b.disk = Bypassed
	default:
		b.disk = Blocking
	}
	return b.disk != Blocking
}

func (b *Tracker) setAside() bool { return b.cfg.SetAside != nil && b.cfg.SetAside() == nil }

// Disk returns the state of the disk.
func (b *Tracker) Disk() Disk { return b.disk }

// Close stops all spending from the allowances and saves the exact number of spent units, so that a
// restart wastes none.
func (b *Tracker) Close() {
	for _, t := range b.open {
		t.issued -= t.purse.Trim(0)
		t.Mark = t.spent()
		b.unsaved = true
	}
	b.save()
}
