package parts

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
)

const (
	// savedAtOnce limits the number of files that a save has open.
	savedAtOnce = 16
	partSuffix  = ".part"
	// indexFile has a line MONTH/ID for each part file that was saved, so that a deleted file is
	// noticed.
	indexFile = "index"
	// noCountsLine is in the index while all parts are empty.
	noCountsLine = "no-counts"
)

func (s *storage) path(month string, id uint64) string {
	return filepath.Join(s.dir, month, fmt.Sprintf("%016x%s", id, partSuffix))
}

// Load finds the part files (monthly counts) that earlier processes have saved, and checks their
// checksums.
func (b *Store) Load() error {
	s := &b.storage
	if s.dir == "" {
		return nil
	}
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.IsDir() && IsMonth(e.Name()) {
			err = errors.Join(err, s.load(e.Name()))
		} else if isTemporary(e.Name(), indexFile) {
			_ = os.Remove(filepath.Join(s.dir, e.Name()))
		}
	}
	s.loadIndex(b.monthsKept())
	if len(b.Months()) > 0 {
		s.indexDue = true // rewrite the index, since the directory may have parts that it lacks
		b.begin()
	}
	return err
}

// isTemporary reports whether name is a temporary file left by an interrupted save of the file
// named of.
func isTemporary(name, of string) bool {
	after, ok := strings.CutPrefix(name, of+".")
	return ok && strings.Trim(after, ".0123456789") == ""
}

func (s *storage) load(month string) error {
	files, err := os.ReadDir(filepath.Join(s.dir, month))
	for _, f := range files {
		digits, _, _ := strings.Cut(f.Name(), partSuffix)
		id, notOurs := strconv.ParseUint(digits, 16, 64)
		switch path := filepath.Join(s.dir, month, f.Name()); {
		case notOurs != nil:
		case path == s.path(month, id):
			data, _ := os.ReadFile(path) // an unreadable file counts as damaged
			if h, _, err := s.split(data); err == nil && h.ID == id && h.Month == month {
				s.put(&encodedPart{Head: h}, true)
			} else {
				s.noteMissing(month, id)
			}
		case isTemporary(f.Name(), digits+partSuffix):
			_ = os.Remove(path)
		}
	}
	return err
}

// noteMissing records that the file with one process's counts for a month is missing or damaged,
// unless a valid version of those counts is stored.
func (s *storage) noteMissing(month string, id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.monthLocked(month); r.parts[id] == nil {
		r.damaged[id] = true
	}
}

// loadIndex marks as damaged the parts that the index lists but that were not loaded. It skips
// unreadable lines, since the index holds no counts and the next save rewrites it.
func (s *storage) loadIndex(monthsKept int) {
	index, _ := os.ReadFile(filepath.Join(s.dir, indexFile))
	// Ignore index entries for months past retention, because those months may have been deleted
	// without an update of the index.
	oldest := ""
	if newest, err := time.Parse(monthLayout, slices.Max(append(slices.Collect(maps.Keys(s.months)), ""))); err == nil {
		oldest = newest.AddDate(0, 1-monthsKept, 0).Format(monthLayout)
	}
	for line := range strings.FieldsSeq(string(index)) {
		s.noCounts = s.noCounts || line == noCountsLine
		month, digits, _ := strings.Cut(line, "/")
		if id, err := strconv.ParseUint(digits, 16, 64); err == nil && len(digits) == 16 && IsMonth(month) && month >= oldest {
			s.noteMissing(month, id)
		}
	}
}

// Damage returns an error that names a missing or unreadable file which no peer has replaced yet,
// or nil. It ignores the files of a store that had no counts, since they held nothing to lose.
func (b *Store) Damage() error {
	if b.storage.isEmpty() {
		return nil
	}
	var paths []string
	for _, month := range b.Months() {
		ids, _ := b.storage.lacks(month)
		for _, id := range ids {
			paths = append(paths, b.storage.path(month, id))
		}
	}
	switch len(paths) {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("%s is missing or damaged", paths[0])
	}
	return fmt.Errorf("%s and %d more are missing or damaged", paths[0], len(paths)-1)
}

// isEmpty reports whether all parts are empty, including those whose files are damaged.
func (s *storage) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.months {
		if r.counted || len(r.damaged) > 0 && !s.noCounts {
			return false
		}
	}
	return true
}

// Save writes the new versions of parts, and deletes the months that are past retention. Parts that
// cannot be written stay in memory for the next call.
func (b *Store) Save(now time.Time) error {
	s := &b.storage
	s.saving.Lock()
	defer s.saving.Unlock()
	pruned := s.prune(b.Oldest(now), b.monthsKept())
	if s.dir == "" {
		return nil
	}
	s.indexDue = s.indexDue || pruned
	for batch := range slices.Chunk(s.unsaved(), savedAtOnce) {
		var files []atomicfile.File
		for _, p := range batch {
			files = append(files, atomicfile.File{Path: s.path(p.Month, p.ID), Data: p.data})
		}
		if err := s.writes.Do(func() error { return replaceWithDirs(files) }); err != nil {
			return err
		}
		s.mu.Lock()
		for _, p := range batch {
			p.data = nil
			if r := s.months[p.Month]; !r.saved[p.ID] {
				r.saved[p.ID] = true
				s.indexDue = true
			}
		}
		s.mu.Unlock()
	}
	return s.saveIndex()
}

func replaceWithDirs(files []atomicfile.File) error {
	for _, f := range files {
		if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
			return err
		}
	}
	return atomicfile.Replace(files...)
}

// saveIndex writes the index. Call it after writing the parts, so that a crash cannot leave an
// index entry without its file.
func (s *storage) saveIndex() error {
	empty := s.isEmpty()
	var lines []string
	s.mu.Lock()
	s.indexDue, s.noCounts = s.indexDue || s.noCounts && !empty, empty
	if !s.indexDue {
		s.mu.Unlock()
		return nil
	}
	if empty {
		lines = append(lines, noCountsLine+"\n")
	}
	for month, r := range s.months {
		for _, ids := range []map[uint64]bool{r.saved, r.damaged} {
			for id := range ids {
				lines = append(lines, fmt.Sprintf("%s/%016x\n", month, id))
			}
		}
	}
	s.mu.Unlock()
	slices.Sort(lines)
	index := []byte(strings.Join(slices.Compact(lines), ""))
	err := s.writes.Do(func() error {
		return atomicfile.Replace(atomicfile.File{Path: filepath.Join(s.dir, indexFile), Data: index})
	})
	s.indexDue = err != nil
	return err
}

func (s *storage) unsaved() (parts []*encodedPart) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.months {
		for _, p := range r.parts {
			if p.data != nil {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

// prune deletes the months before oldest. It always retains the newest months, whose number is
// kept, so that a clock that jumps ahead by years does not erase everything. Failures to delete are
// harmless.
func (s *storage) prune(oldest string, kept int) (pruned bool) {
	s.mu.Lock()
	months := slices.Sorted(maps.Keys(s.months))
	gone := slices.DeleteFunc(months[:max(len(months)-kept, 0)], func(month string) bool { return month >= oldest })
	for _, month := range gone {
		delete(s.months, month)
	}
	s.mu.Unlock()
	for _, month := range gone {
		if s.dir != "" {
			_ = s.writes.Do(func() error { return os.RemoveAll(filepath.Join(s.dir, month)) })
		}
	}
	return len(gone) > 0
}

// Stored reports whether any counts have been saved to disk.
func (b *Store) Stored() bool {
	b.storage.mu.Lock()
	defer b.storage.mu.Unlock()
	for _, r := range b.storage.months {
		if r.counted && len(r.saved) > 0 {
			return true
		}
	}
	return false
}
