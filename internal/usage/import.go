package usage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/atomicfile"
)

// Every request is counted in two places: in the process's part (its replicated record), and in the
// node's local totals. The cluster's usage is the sum of the parts alone. The files may have counts
// that no part includes: a record without a process ID, or a CSV that is ahead of its record. Those
// are recorded as a separate part, called an import.
//
// The import is the difference between the files and their baseline, a copy of the last record that
// the parts include. It is negative if the totals have moved to the files of another node, which then
// imports them. A handover (handover.go) changes no part.

// Import is a change to a node's usage totals that the cluster's replicated usage does not include
// yet.
type Import struct {
	// ID is derived from the event, so that repeating an import after a crash is idempotent. Of two
	// imports with the same ID, the one with the higher Version replaces the other.
	ID, Version uint64
	Counts      *Totals
}

// subtract subtracts the counts of o, drops the accounts that become empty, and returns b.
func (b *Totals) subtract(o *Totals) *Totals {
	for c, accounts := range o.Classes {
		for id, a := range accounts {
			b.Add(c, id, Account{"", -a.Requests, -a.Used, -a.Refusals, -a.Refused})
		}
	}
	for c, accounts := range b.Classes {
		for id, a := range accounts {
			if a.Empty() {
				delete(accounts, id)
			}
		}
		if len(accounts) == 0 {
			delete(b.Classes, c)
		}
	}
	return b
}

// Empty reports whether all counts of the account are zero.
func (a Account) Empty() bool { return a == Account{Name: a.Name} }

// ImportFiles finds the counts in this node's files that no part includes, in any month, and
// passes them to [Config].Import. It does not modify the record files or the CSVs.
func (s *Store) ImportFiles() (err error) {
	s.disk.Lock()
	defer s.disk.Unlock()
	for _, month := range monthsIn(s.cfg.Dir) {
		f := s.filesOf(month)
		f.notify = func(Notice) {}
		if f.unchanged() {
			continue
		}
		found, _, loadErr := f.load()
		err = errors.Join(err, loadErr)
		if loadErr == nil {
			f.notify = s.cfg.Notify
			err = errors.Join(err, s.importFound(f, found))
		}
	}
	return err
}

// unchanged reports whether the month's files show no sign of counts that the parts lack:
// the seal file exists, and the record equals its baseline copy. This check avoids decoding every
// month at startup.
func (f *files) unchanged() bool {
	record, err := os.ReadFile(f.path(recordPath))
	baseline, _ := os.ReadFile(f.path(baselinePath))
	_, unsealed := os.Lstat(f.path(sealPath))
	return err == nil && unsealed == nil && string(record) == string(baseline)
}

// importFound imports the counts in the files that no part includes. They are the difference
// between found, the totals just loaded, and the baseline, the totals that are already replicated.
// It then saves found as the new baseline.
func (s *Store) importFound(f *files, found *Totals) error {
	if f.inParts || s.cfg.Import == nil {
		return nil
	}
	data, err := os.ReadFile(f.path(baselinePath))
	absent := errors.Is(err, fs.ErrNotExist)
	if err != nil && !absent {
		return err
	}
	before := unbounded(f.month)
	err = nil
	if !absent {
		var r record
		if r, err = decodeRecord(data); err == nil {
			before, err = r.unpack()
		}
	}
	switch {
	case err != nil || absent && f.recordLost:
		f.notifyf(true, "%s is missing or damaged, so `subak usage` may lack some of what this node has counted in %s", f.path(baselinePath), f.month)
	case !f.fromRecord && !found.Covers(before):
		return nil // files were lost, but their counts are already replicated
	default:
		difference := found.Clone().subtract(before)
		if len(difference.Classes) == 0 && (absent || !f.fromRecord) {
			return nil
		}
		if len(difference.Classes) > 0 {
			id := xxhash.Sum64String(f.node + " " + f.month + " " + digest(data))
			if err := s.cfg.Import(Import{ID: id, Version: 1 + uint64(max(found.Requests(), 0)), Counts: difference}); err != nil {
				return err
			}
		}
	}
	baseline := atomicfile.File{Path: f.path(baselinePath), Data: record{packed: found.pack(), Process: f.process}.encode()}
	return s.lane.Do(func() error {
		if err := os.MkdirAll(filepath.Dir(baseline.Path), 0o700); err != nil {
			return err
		}
		return atomicfile.Replace(baseline)
	})
}
