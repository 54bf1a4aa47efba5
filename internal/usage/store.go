package usage

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Config configures a store.
type Config struct {
	Dir  string // the data directory; empty disables persistence
	Node string
	// Volume gives the access to Dir a deadline.
	Volume *volume.Volume
	// MaxTenants and Names are passed to [New].
	MaxTenants int
	Names      bool
	// Notify is called for problems with the files, and for repairs. It must not call the store.
	Notify func(Notice)
	// Import, if set, durably records counts in the files that no part includes. It must not
	// call the store. Process is a random, non-zero ID of this process.
	Import  func(Import) error
	Process uint64
}

// Store holds a node's usage totals for the current month, and manages the files of each month. It
// is safe for concurrent use. Only Flush, Months and Detach block on the disk.
type Store struct {
	cfg Config

	disk volume.Mutex // serializes file access; acquired before mu
	// lane runs the methods of files, which may outlive their call and so are used nowhere else.
	lane *volume.Lane

	mu      sync.Mutex
	current string
	months  map[string]*month // the current month, and earlier months with unsaved counts

	calendar   calendar.Calendar
	midnight   time.Time // when Advance next checks for a new month
	newestFile string    // the latest month that had a file at startup
}

type month struct {
	totals  *Totals // saved plus unsaved
	unsaved *Totals
	dirty   bool
	own     *Totals // the totals without the effect of handovers to or from other nodes

	// Guarded by Store.disk.
	saved *Totals
	files *files // nil until the files are loaded
}

// NewStore returns an empty store. The first Flush loads the current month's files into it.
func NewStore(cfg Config, now time.Time) *Store {
	s := &Store{cfg: cfg, lane: cfg.Volume.Lane(volume.Background), months: map[string]*month{}}
	if cfg.Dir != "" {
		s.newestFile = slices.Max(append(monthsIn(cfg.Dir), ""))
	}
	s.SetCalendar(calendar.Calendar{}, now)
	return s
}

func (s *Store) monthLocked(name string) *month {
	if s.months[name] == nil {
		b := New(name, s.cfg.MaxTenants, s.cfg.Names)
		s.months[name] = &month{totals: b, unsaved: b.blank(), own: b.blank(), saved: b.blank()}
	}
	return s.months[name]
}

// Add adds usage to the current month; see [Totals.Add].
func (s *Store) Add(c Class, id epoch.TenantID, use Account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.monthLocked(s.current)
	m.totals.Add(c, id, use)
	m.unsaved.Add(c, id, use)
	m.own.Add(c, id, use)
	m.dirty = true
}

// Snapshot returns a copy of the current month's totals.
func (s *Store) Snapshot() *Totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monthLocked(s.current).totals.Clone()
}

// Own returns a tenant's account for the current month, ignoring all handovers between nodes since
// this process started.
func (s *Store) Own(c Class, id epoch.TenantID) Account {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monthLocked(s.current).own.Classes[c][id]
}

// Unsaved returns the number of requests that are not yet saved to a file.
func (s *Store) Unsaved() (requests int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.months {
		requests += m.unsaved.Requests()
	}
	return requests
}

// Flush saves all changes, and switches to a new month if the current one has ended. Failed saves
// are retried by the next call.
func (s *Store) Flush(now time.Time) (err error) {
	s.disk.Lock()
	defer s.disk.Unlock()
	s.mu.Lock()
	s.current = s.monthAtLocked(now)
	s.monthLocked(s.current)
	months := maps.Clone(s.months)
	s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(months)) {
		if s.cfg.Dir != "" {
			err = errors.Join(err, s.save(name, months[name]))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.months, func(name string, m *month) bool { return name < s.current && (!m.dirty || s.cfg.Dir == "") })
	return err
}

func (s *Store) filesOf(month string) *files {
	return &files{dir: s.cfg.Dir, node: s.cfg.Node, month: month, notify: s.cfg.Notify, process: s.cfg.Process}
}

// load adds the counts in a month's files to its totals, unless they were already loaded.
func (s *Store) load(name string, m *month) error {
	if m.files != nil || s.cfg.Dir == "" {
		return nil
	}
	f := s.filesOf(name)
	var found *Totals
	var exist bool
	err := s.lane.Do(func() (err error) {
		found, exist, err = f.load()
		return err
	})
	if err == nil {
		err = s.importFound(f, found)
	}
	if err != nil {
		return err
	}
	m.files = f
	m.saved.Merge(found)
	s.mu.Lock()
	defer s.mu.Unlock()
	m.totals.Merge(m.saved)
	m.own.Merge(m.saved)
	m.dirty = m.dirty || exist // rewrite the files, to repair them or to remove tenant names if the configuration hides those
	return nil
}

func (s *Store) save(name string, m *month) error {
	if err := s.load(name, m); err != nil {
		return err
	}
	f, differs := m.files, false
	// A disk that hangs is an error only if there is something to save.
	changed := s.lane.Do(func() error { differs = f.changed(); return nil }) == nil && differs
	s.mu.Lock()
	if !m.dirty && !changed {
		s.mu.Unlock()
		return nil
	}
	totals, unsaved := m.totals.Clone(), m.unsaved
	m.unsaved, m.dirty = totals.blank(), false
	s.mu.Unlock()
	err := s.lane.Do(func() error { return f.save(totals) })
	if err == nil {
		m.saved = totals
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m.unsaved, m.dirty = unsaved.Merge(m.unsaved), true
	return err
}

// Scope selects either the unsaved counts or all counts of a month.
type Scope uint8

// The scopes. They are equivalent for a store without files.
const (
	UnsavedCounts Scope = iota
	AllCounts
)

// Months lists the months that have counts in the scope, newest first.
func (s *Store) Months(scope Scope) []string {
	s.disk.Lock()
	defer s.disk.Unlock()
	if scope == AllCounts && s.cfg.Dir != "" {
		for _, name := range monthsIn(s.cfg.Dir) {
			s.loaded(name)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var names []string
	for name, m := range s.months {
		if len(m.unsaved.Classes) > 0 || scope == AllCounts && len(m.totals.Classes) > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	slices.Reverse(names)
	return names
}

// loaded returns a month after trying to load its files. It ignores read errors, which Flush
// reports.
func (s *Store) loaded(name string) *month {
	s.mu.Lock()
	m := s.monthLocked(name)
	s.mu.Unlock()
	_ = s.load(name, m)
	return m
}

// Detach removes a month's counts from the store, and returns them. scope selects all counts or
// only the unsaved ones.
func (s *Store) Detach(name string, scope Scope) *Totals {
	s.disk.Lock()
	defer s.disk.Unlock()
	m := s.loaded(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	out := m.unsaved
	if scope == AllCounts {
		m.saved = out.blank()
		out = m.totals
		m.dirty = true
	}
	m.totals, m.unsaved = m.saved.Clone(), out.blank()
	return out
}

// Attach adds counts that Detach returned on this node or another.
func (s *Store) Attach(b *Totals) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.monthLocked(b.Month)
	m.totals.Merge(b)
	m.unsaved.Merge(b)
	m.dirty = true
}

// AcceptsMonth reports whether the store accepts a handover of a month's counts. A store without
// files rejects past months, because it could not show them. A month that starts within 24 hours is
// accepted, since it may already have begun on another node.
func (s *Store) AcceptsMonth(name string, now time.Time) bool {
	first, err := time.Parse(monthLayout, name)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || !first.Before(now.Add(24*time.Hour)) {
		return false
	}
	hasFiles := s.cfg.Dir != ""
	return hasFiles || name >= s.monthAtLocked(now)
}
