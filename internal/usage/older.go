package usage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/atomicfile"
)

// Every request is counted twice, for two purposes: in the process's part, which is replicated, and in
// the node's totals, which are all that v0.3.0 knows. The cluster's usage is the sum of the parts alone.
// So whatever an older release does to the totals must be entered as a part of its own, an import:
//
//   - It has counted in this node's files. The import is the difference between the files and their
//     baseline, which is a copy of the last record that the parts account for. The difference is negative
//     if the older release has given the totals away, and the node that took them imports them.
//   - It gives its totals to this node. They are the import.
//   - It takes this node's totals. The import is their negative, since it may bring them back.
//
// Totals that move between two nodes of this release change no part.

// Import is a change of the totals that no part has counted.
type Import struct {
	// ID is derived from the event, so that repeating it after a crash adds nothing. Of two imports with
	// one ID, the one with the higher Version replaces the other.
	ID, Version uint64
	Counts      *Totals
}

// ImportOfReceived returns the import for totals that an older release has handed over.
func ImportOfReceived(handover uint64, b *Totals) Import {
	return Import{ID: handover, Version: 1, Counts: b}
}

// ImportOfSent returns the import for totals that were handed over to an older release.
func ImportOfSent(handover uint64, b *Totals) Import {
	return Import{ID: handover, Version: 1, Counts: unbounded(b.Month).subtract(b)}
}

// subtract removes the counts of o, drops the accounts that leaves empty, and returns b.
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

// Empty reports whether the account counts nothing.
func (a Account) Empty() bool { return a == Account{Name: a.Name} }

// ImportFiles passes what an older release has counted in any month's files to [Config].Import. It
// leaves the records and the CSVs as they are.
func (s *Store) ImportFiles() (err error) {
	s.disk.Lock()
	defer s.disk.Unlock()
	for _, month := range monthsIn(s.cfg.Dir) {
		f := s.filesOf(month)
		if f.notify = func(Notice) {}; f.unchanged() {
			continue
		}
		found, _, loadErr := f.load()
		if err = errors.Join(err, loadErr); loadErr == nil {
			f.notify = s.cfg.Notify
			err = errors.Join(err, s.importFound(f, found))
		}
	}
	return err
}

// unchanged spares a start the decoding of every month.
func (f *files) unchanged() bool {
	record, err := os.ReadFile(f.path(recordPath))
	baseline, _ := os.ReadFile(f.path(baselinePath))
	_, unsealed := os.Lstat(f.path(sealPath))
	return err == nil && unsealed == nil && string(record) == string(baseline)
}

// importFound imports what f.load has found beyond the baseline, and makes it the new baseline.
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
	if err = nil; !absent {
		var r record
		if r, err = decodeRecord(data); err == nil {
			before, err = r.unpack()
		}
	}
	switch {
	case err != nil || absent && f.recordLost:
		f.notifyf(true, "%s is missing or damaged, so `subak usage` lacks what an older release may have counted at this node in %s", f.path(baselinePath), f.month)
	case !f.fromRecord && !found.covers(before):
		return nil // files are lost, but the parts still have their counts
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
	if err := os.MkdirAll(filepath.Dir(f.path(baselinePath)), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(atomicfile.File{Path: f.path(baselinePath), Data: record{packed: found.pack(), Process: f.process}.encode()})
}
