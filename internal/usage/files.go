package usage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/migrate"
)

// Path patterns of a month's files, relative to the data directory.
const (
	recordPath = "records/%s.usage"
	exportPath = "usage/%s.csv"
	// The baseline is a copy of the last record file whose counts are all included in the cluster's
	// replicated usage. Comparing the two shows what that usage lacks (import.go).
	baselinePath = "usage-baselines/%s.usage"
	// The seal is an empty marker file whose presence shows that the record file is up to date.
	// Without it, a CSV that differs from the record's export may have later counts.
	sealPath    = "usage/%s.csv.0"
	damagedPath = migrate.UsageSetAsidePath

	monthLayout = "2006-01"
	monthsKept  = 13
)

// Notice reports a problem with the usage files, or a repair of them.
type Notice struct {
	Month string
	Text  string
	Loss  bool // counts may be missing
}

// files reads and writes the files of one month.
type files struct {
	dir, node, month string
	notify           func(Notice)
	export           string // digest of the CSV that may be overwritten without a backup
	torn             []byte // content of a corrupt record, which the next save backs up
	process          uint64 // see record.Process

	// load sets these fields. fromRecord means that the totals came from the record file rather
	// than the CSV. inParts means that the cluster's replicated usage already includes the totals.
	// recordLost means that the record file is missing or corrupt.
	fromRecord, inParts, recordLost bool
}

func (f *files) path(pattern string) string {
	return filepath.Join(f.dir, fmt.Sprintf(pattern, f.month))
}

func (f *files) notifyf(loss bool, format string, args ...any) {
	f.notify(Notice{f.month, fmt.Sprintf(format, args...), loss})
}

// load returns the totals stored in the month's files, and whether any file exists. It modifies no
// file.
func (f *files) load() (b *Totals, exist bool, err error) {
	found := map[string][]byte{}
	for _, pattern := range []string{recordPath, exportPath, sealPath, damagedPath} {
		if data, err := os.ReadFile(f.path(pattern)); err == nil {
			found[pattern] = append([]byte{}, data...)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, false, err
		}
	}
	export, sealed := found[exportPath], found[sealPath] != nil
	b = f.readRecord(found[recordPath], sealed)
	if b != nil && f.recordIsCurrent(export, sealed) {
		f.fromRecord = true
		return b, true, nil
	}
	f.inParts = false
	if b == nil {
		b = unbounded(f.month)
		f.recordLost = export != nil && sealed
		_, baselineErr := os.Lstat(f.path(baselinePath))
		hadCounts := sealed || f.torn != nil || baselineErr == nil // each of these shows that a record once existed
		if export == nil && hadCounts {
			f.notifyf(true, "neither %s nor %s is left, so this node counts %s from 0", f.path(recordPath), f.path(exportPath), f.month)
		}
	}
	return f.loadFromCSV(b, export, found[damagedPath]), len(found) > 0, nil
}

// recordIsCurrent reports whether the record that was just read has all the counts in export, the
// CSV.
func (f *files) recordIsCurrent(export []byte, sealed bool) bool {
	return sealed || export == nil || digest(export) == f.export
}

func (f *files) readRecord(data []byte, sealed bool) *Totals {
	if data == nil {
		if sealed {
			f.notifyf(false, "%s is missing; the CSV is used instead", f.path(recordPath))
		}
		return nil
	}
	r, err := decodeRecord(data)
	var b *Totals
	if err == nil {
		b, err = r.unpack()
	}
	if err == nil && b.Month != f.month {
		err = fmt.Errorf("it is of %s", b.Month)
	}
	if err != nil {
		f.torn = data
		f.notifyf(false, "%s: %v; the CSV is used instead", f.path(recordPath), err)
		return nil
	}
	f.export, f.inParts = r.Export, r.Process != 0
	return b
}

// loadFromCSV combines known, the totals from the record file, with the counts that only CSV files
// have. export and damaged are the contents of exportPath and damagedPath. Either may be nil.
func (f *files) loadFromCSV(known *Totals, export, damaged []byte) *Totals {
	found := migrate.UsageFiles[*Totals]{Record: known, CSV: unbounded(f.month), SetAside: unbounded(f.month), CSVPath: f.path(exportPath)}
	if export != nil {
		b, warning, err := readSheet(f.month, export)
		switch {
		case err != nil:
			f.notifyf(true, "%s: %v; what only this file has counted is missing from the totals", f.path(exportPath), err)
			return known
		case warning != nil:
			f.notifyf(true, "%s: %v; its lines are counted", f.path(exportPath), warning)
		case bytes.Equal(b.CSV(f.node), export) && b.Covers(known):
			f.export = digest(export) // safe to overwrite: the next export contains everything in this file
		}
		found.CSV = b
	}
	if damaged != nil {
		found.SetAsidePath = f.path(damagedPath)
		if b, _, err := readSheet(f.month, damaged); err == nil {
			found.SetAside = b
		}
	}
	totals, loss := migrate.Usage(found)
	if loss != "" {
		f.notifyf(true, "%s", loss)
	}
	return totals
}

// changed reports whether another program has modified or removed the CSV since it was written.
func (f *files) changed() bool {
	data, err := os.ReadFile(f.path(exportPath))
	return f.export != "" && (err != nil || digest(data) != f.export)
}

// save writes both the record and the CSV, or neither if the disk is full. Before it overwrites a
// file that it did not write itself, it makes a backup.
func (f *files) save(b *Totals) error {
	for _, pattern := range []string{recordPath, exportPath, baselinePath} {
		if err := os.MkdirAll(filepath.Dir(f.path(pattern)), 0o700); err != nil {
			return err
		}
	}
	var list []atomicfile.File
	if f.torn != nil {
		list = append(list, atomicfile.File{Path: unusedName(f.path(recordPath)), Data: f.torn})
	}
	var kept string
	if data, err := os.ReadFile(f.path(exportPath)); err == nil && digest(data) != f.export {
		kept = unusedName(f.path(exportPath))
		list = append(list, atomicfile.File{Path: kept, Data: data})
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	export := b.CSV(f.node)
	r := record{b.pack(), digest(export), f.process}
	data := r.encode()
	list = append(list, atomicfile.File{Path: f.path(exportPath), Data: export}, atomicfile.File{Path: f.path(recordPath), Data: data},
		atomicfile.File{Path: f.path(baselinePath), Data: data})
	if _, err := os.Lstat(f.path(sealPath)); err != nil {
		list = append(list, atomicfile.File{Path: f.path(sealPath)})
	}
	if err := atomicfile.Replace(list...); err != nil {
		return err
	}
	f.export, f.torn = r.Export, nil
	if kept != "" {
		f.notifyf(false, "%s was changed by another program; it is kept as %s, and written again", f.path(exportPath), kept)
	}
	if to := unusedName(f.path(damagedPath)); os.Rename(f.path(damagedPath), to) == nil { // its counts are saved, and must not be added again
		f.notifyf(false, "%s is now %s", f.path(damagedPath), to)
	}
	f.prune()
	return nil
}

// unusedName returns an unused backup name next to path. The name does not end in .csv, so that
// billing scripts do not count the file twice.
func unusedName(path string) string {
	for n := 1; ; n++ {
		name := fmt.Sprintf("%s.kept-%d", strings.TrimSuffix(path, filepath.Ext(path)), n)
		if _, err := os.Lstat(name); err != nil {
			return name
		}
	}
}

// monthsIn lists the months that have a record or a CSV, newest first.
func monthsIn(dir string) (months []string) {
	for _, pattern := range []string{recordPath, exportPath} {
		entries, _ := os.ReadDir(filepath.Join(dir, filepath.Dir(pattern)))
		for _, e := range entries {
			month, ok := strings.CutSuffix(e.Name(), filepath.Ext(pattern))
			if _, err := time.Parse(monthLayout, month); ok && err == nil {
				months = append(months, month)
			}
		}
	}
	slices.Sort(months)
	slices.Reverse(months)
	return slices.Compact(months)
}

// prune removes the files of the oldest months, and temporary files left by interrupted saves.
// Errors are ignored, because leftover files are harmless.
func (f *files) prune() {
	for i, month := range monthsIn(f.dir) {
		old := (files{dir: f.dir, month: month})
		if i >= monthsKept && month != f.month {
			for _, pattern := range []string{sealPath, exportPath, recordPath, baselinePath} {
				_ = os.Remove(old.path(pattern))
			}
		}
	}
	for _, pattern := range []string{recordPath, exportPath, baselinePath} {
		dir := filepath.Dir(f.path(pattern))
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			month, number, ok := strings.Cut(e.Name(), filepath.Ext(pattern)+".")
			if _, err := time.Parse(monthLayout, month); ok && err == nil && number != "0" && strings.Trim(number, ".0123456789") == "" {
				_ = os.Remove(filepath.Join(dir, e.Name()))
			}
		}
	}
}
