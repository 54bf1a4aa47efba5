package allowance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Stored is a book's durable state.
type Stored struct {
	// Root is the lineage. Files of older versions have none, and count as the book's.
	Root   uint64        `json:"root,omitempty"`
	Since  time.Time     `json:"since"`
	Roster uint64        `json:"roster"`
	Tables []StoredTable `json:"tables"`
	// Calendar is the one that was in force.
	Calendar calendar.Spec `json:"calendar,omitzero"`
	// Outdated says that the node may have gone on after it saved this. Then the claims
	// count, its own as spent, and the node has the standing of one without a disk.
	Outdated bool `json:"-"`
}

// StoredTable is the durable state of one window of one allowance.
type StoredTable struct {
	Budget string          `json:"budget"`
	Per    calendar.Period `json:"per"`
	Start  time.Time       `json:"start"`
	Amount int64           `json:"amount"` // 0 until an epoch that has it is in force
	Claims []Claim         `json:"claims"` // sorted by node
	// End is zero for a day or a month of UTC.
	End time.Time `json:"end,omitzero"`
	// Shared is about when a peer last spoke of the window; zero if that is unknown.
	Shared time.Time `json:"shared,omitzero"`
	// Complete says that the node has forgotten no claim, so it counts towards a majority.
	Complete bool `json:"complete"`
	// Granted is the confirmed part of the node's own claim. It has spent at most Mark.
	Granted int64 `json:"granted"`
	Mark    int64 `json:"mark"`
}

// Disk says what has become of the attempts to save.
type Disk uint8

// The states of the disk.
const (
	Working  Disk = iota // or the node has none
	Bypassed             // saving fails, and the node goes on like one without a disk
	Blocking             // saving fails, and the node spends only up to its saved marks
)

// retryEvery is the time between two attempts to use a bypassed disk.
const retryEvery = int64(time.Second)

func (b *Tracker) restore(s Stored) {
	b.unsaved = s.Root != b.cfg.Root
	if s.Root = cmp.Or(s.Root, b.cfg.Root); s.Outdated || s.Root != b.cfg.Root {
		b.cfg.First = false
		b.join(&s)
		return
	}
	b.since, b.sinceUnder = s.Since, s.Roster
	if c, err := s.Calendar.Load(); err == nil { // otherwise the epoch's counts at once
		b.SetCalendar(c)
	}
	for _, t := range s.Tables {
		t.Claims = slices.Clone(t.Claims)
		b.tables[t.key()] = newTable(t)
	}
}

// durable reports whether a restart would remember what the node has spent.
func (b *Tracker) durable() bool { return b.cfg.Save != nil && b.disk != Bypassed }

// saveIfDue is save, but spares a bypassed disk.
func (b *Tracker) saveIfDue(now int64) bool {
	if b.disk == Bypassed && now < b.retryAt {
		return true
	}
	b.retryAt = now + retryEvery
	return b.save()
}

// save reports whether the node may act on its state: it is durable, or no restart will
// trust an older one (rule "set-aside-first"). A node without peers never goes on unsaved,
// because nobody else would remember what it spends.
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
	//mutant:set-aside-first set true at 2
	//mutant:set-aside-first/alone set true at 1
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

// Close empties the purses and saves exactly what was spent, so that a restart loses nothing.
func (b *Tracker) Close() {
	for _, t := range b.open {
		t.issued -= t.purse.Trim(0)
		t.Mark, b.unsaved = t.spent(), true
	}
	b.save()
}
