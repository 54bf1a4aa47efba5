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
// node's local totals, which are the only counts that v0.3.0 supports. The cluster's usage is the
// sum of the parts alone. So every change that an older release makes to the totals must be
// recorded as a separate part, called an import. There are three cases:
//
//   - The older release has counted in this node's files. The import is the difference between the
//     files and their baseline, a copy of the last record that the parts include. The difference is
//     negative if the older release handed the totals over to another node, which then imports
//     them.
//   - A node with the older release hands its totals over to this node. The import is those totals.
//   - A node with the older release receives this node's totals. The import is their negation,
//     since that node may hand them back later.
//
// A handover between two nodes of this release changes no part.

// Import is a change that an older release made to a node's usage totals, and that the cluster's
// replicated usage does not include yet.
type Import struct {
	// ID is derived from the event, so that repeating an import after a crash is idempotent. Of two
	// imports with the same ID, the one with the higher Version replaces the other.
	ID, Version uint64
	Counts      *Totals
}

// ImportOfReceived returns a change that adds b to the cluster's replicated usage. Use it for
// totals received from a node whose older release does not replicate usage.
func ImportOfReceived(handover uint64, b *Totals) Import {
	return Import{ID: handover, Version: 1, Counts: b}
}

// ImportOfSent returns a change that subtracts b from the cluster's replicated usage. Use it for
// totals handed over to a node with an older release.
func ImportOfSent(handover uint64, b *Totals) Import {
	return Import{ID: handover, Version: 1, Counts: unbounded(b.Month).subtract(b)}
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

// ImportFiles finds the counts that an older release added to this node's files, in any month, and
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

// unchanged reports whether the month's files show no sign that an older release has modified them:
// the seal file exists, and the record equals its baseline copy. This check avoids decoding every
// month at startup.
func (f *files) unchanged() bool {
	record, err := os.ReadFile(f.path(recordPath))
	baseline, _ := os.ReadFile(f.path(baselinePath))
	_, unsealed := os.Lstat(f.path(sealPath))
	return err == nil && unsealed == nil && string(record) == string(baseline)
}

// importFound imports the counts that an older release added to the files. They are the difference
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
		f.notifyf(true, "%s is missing or damaged, so `subak usage` lacks what an older release may have counted at this node in %s", f.path(baselinePath), f.month)
	case !f.fromRecord && !found.covers(before):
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
