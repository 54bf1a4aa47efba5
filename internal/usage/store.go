package usage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/state"
)

const (
	monthLayout = "2006-01"
	monthsKept  = 13
)

// Store keeps the present month's book, and a file for each month. Add and Snapshot are
// safe for concurrent use and never wait for the disk. One goroutine calls Flush.
type Store struct {
	dir, node string // dir is empty for no files

	mu      sync.Mutex
	book    *Book
	changed bool

	loaded  bool    // the book includes its month's file
	unsaved []*Book // oldest first
}

// NewStore returns a store with an empty book. The first Flush adds the month's file to it.
func NewStore(dir, node string, most int, names bool, now time.Time) *Store {
	return &Store{dir: dir, node: node, book: New(now.UTC().Format(monthLayout), most, names)}
}

// Add is [Book.Add].
func (s *Store) Add(c Class, id epoch.TenantID, use Account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.book.Add(c, id, use)
	s.changed = true
}

// Snapshot returns a copy of the book.
func (s *Store) Snapshot() *Book {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.book.Clone()
}

// Flush saves what has changed, and begins a new book if the month has. What it cannot
// save, it tries again at the next call.
func (s *Store) Flush(now time.Time) error {
	if err := s.load(); err != nil {
		return err
	}
	s.mu.Lock()
	if s.changed && s.dir != "" {
		if n := len(s.unsaved); n > 0 && s.unsaved[n-1].Month == s.book.Month {
			s.unsaved = s.unsaved[:n-1]
		}
		s.unsaved, s.changed = append(s.unsaved, s.book.Clone()), false
	}
	if month := now.UTC().Format(monthLayout); month != s.book.Month {
		s.book, s.loaded = New(month, s.book.most, s.book.names), false
	}
	s.mu.Unlock()
	for ; len(s.unsaved) > 0; s.unsaved = s.unsaved[1:] {
		if err := s.write(s.unsaved[0]); err != nil {
			return err
		}
	}
	return s.load()
}

func (s *Store) path(month string) string { return filepath.Join(s.dir, month+".csv") }

// load adds the month's file to the book, once. A damaged file is set aside, because the
// next save would replace what an operator may still repair.
func (s *Store) load() error {
	if s.loaded || s.dir == "" {
		return nil
	}
	path, saved := s.path(s.book.Month), New(s.book.Month, s.book.most, s.book.names)
	data, err := os.ReadFile(path)
	if err != nil {
		if s.loaded = errors.Is(err, fs.ErrNotExist); s.loaded {
			return nil
		}
		return err
	}
	if err := saved.Read(bytes.NewReader(data)); err != nil {
		aside := filepath.Join(s.dir, saved.Month+".damaged")
		return errors.Join(fmt.Errorf("%s: %w; it is kept as %s, and counting starts from 0", path, err, aside), os.Rename(path, aside))
	}
	for c, accounts := range saved.Classes {
		for id, a := range accounts {
			s.Add(c, id, a)
		}
	}
	s.loaded = true
	return nil
}

// write saves a book, and removes the oldest months and what interrupted saves have left.
func (s *Store) write(b *Book) error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	if err := state.ReplaceFiles(state.File{Path: s.path(b.Month), Data: b.CSV(s.node)}); err != nil {
		return err
	}
	files, err := os.ReadDir(s.dir)
	kept := 0
	for i := len(files) - 1; i >= 0; i-- {
		month, suffix, isCSV := strings.Cut(files[i].Name(), ".csv")
		if _, bad := time.Parse(monthLayout, month); bad != nil || !isCSV || strings.Trim(suffix, ".0123456789") != "" {
			continue
		}
		if suffix == "" && (kept < monthsKept || month == b.Month) {
			kept++
		} else {
			err = errors.Join(err, os.Remove(filepath.Join(s.dir, files[i].Name())))
		}
	}
	return err
}
