package parts

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/base/volume"
)

// maxPartsPerMonth limits the number of parts in a month. Each process adds one part, so the limit
// allows for a hundred nodes that each restart six times a day.
const maxPartsPerMonth = 20_000

// storage holds the newest known version of each part, either in a file MONTH/ID.part or in memory.
type storage struct {
	dir, format string
	writes      *volume.Lane
	monthBytes  int
	valid       func(body []byte) bool

	saving   volume.Mutex // taken before mu; guards indexDue
	indexDue bool

	mu      sync.Mutex // guards the fields below
	months  map[string]*monthParts
	changes uint64
	// noCounts is set if all parts were empty when the index was last read or due to be written.
	noCounts bool
}

// monthParts holds the parts of one month.
type monthParts struct {
	parts   map[uint64]*encodedPart
	damaged map[uint64]bool // parts with unreadable files that no peer has replaced yet
	saved   map[uint64]bool // parts of which some version has a file
	full    bool            // a part was refused because the month reached its size limit
	counted bool            // some part is not empty
	bytes   int
}

type encodedPart struct {
	Head
	data []byte // nil once the part is saved to disk
}

func (s *storage) monthLocked(month string) *monthParts {
	if s.months[month] == nil {
		s.months[month] = &monthParts{parts: map[uint64]*encodedPart{}, damaged: map[uint64]bool{}, saved: map[uint64]bool{}}
	}
	return s.months[month]
}

// put stores the part p, unless the same or a newer version is present. It returns false if p is a
// new part and its month has reached the storage limit. If the parameter always is set, the limit
// is ignored.
func (s *storage) put(p *encodedPart, always bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.monthLocked(p.Month)
	atLimit := len(r.parts) >= maxPartsPerMonth || s.monthBytes > 0 && r.bytes >= s.monthBytes
	switch have := r.parts[p.ID]; {
	case have == nil && !always && atLimit:
		r.full = true
		return false
	case have == nil || have.Version < p.Version:
		if have != nil {
			r.bytes -= have.Size
		}
		if p.data == nil {
			r.saved[p.ID] = true
		}
		r.parts[p.ID] = p
		r.bytes = r.bytes + p.Size
		r.counted = r.counted || !p.Empty
		delete(r.damaged, p.ID)
		s.changes++
	}
	return true
}

// heads returns the metadata of a month's stored counts, one entry per process, sorted by ID.
func (s *storage) heads(month string) (all []Head) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range cmp.Or(s.months[month], &monthParts{}).parts {
		all = append(all, p.Head)
	}
	slices.SortFunc(all, func(a, b Head) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// read returns the validated bytes of a part, or nil. If the file is damaged, it removes the part,
// so that the next exchange fetches it again.
func (s *storage) read(month string, id uint64) (data []byte, err error) {
	s.mu.Lock()
	p := cmp.Or(s.months[month], &monthParts{}).parts[id]
	if p != nil {
		data = p.data
	}
	s.mu.Unlock()
	if p == nil || data != nil {
		return data, nil
	}
	if data, err = os.ReadFile(s.path(month, id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if h, err := s.decode(data); err == nil && h.ID == id && h.Month == month && h.Version >= p.Version {
		return data, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.monthLocked(month); r.parts[id] == p {
		delete(r.parts, id)
		r.damaged[id], r.bytes = true, r.bytes-p.Size
		s.changes++
	}
	return nil, nil
}

// Months lists the months that have a part, newest first.
func (b *Store) Months() []string {
	b.storage.mu.Lock()
	defer b.storage.mu.Unlock()
	return slices.SortedFunc(maps.Keys(b.storage.months), func(x, y string) int { return cmp.Compare(y, x) })
}

// Changes returns a number that grows with every new version of any part.
func (b *Store) Changes() uint64 {
	b.storage.mu.Lock()
	defer b.storage.mu.Unlock()
	return b.storage.changes
}

// lacks reports what is missing from a month's counts: the IDs of the damaged files, and whether
// any counts were refused because the month had reached its storage limit.
func (s *storage) lacks(month string) (damaged []uint64, full bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := cmp.Or(s.months[month], &monthParts{})
	return slices.Sorted(maps.Keys(r.damaged)), r.full
}

// Lacks returns how many files of a month are missing or damaged, and whether any part was refused
// because the month is full.
func (b *Store) Lacks(month string) (damaged int, full bool) {
	ids, full := b.storage.lacks(month)
	return len(ids), full
}

// counted adds the months that have any counts to the given list, and sorts the list newest first.
func (s *storage) counted(months []string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for month, r := range s.months {
		if r.counted {
			months = append(months, month)
		}
	}
	slices.Sort(months)
	slices.Reverse(months)
	return slices.Compact(months)
}
