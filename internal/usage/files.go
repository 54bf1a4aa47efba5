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
)

// The files of a month, in the data directory.
const (
	recordPath = "records/%s.usage"
	exportPath = "usage/%s.csv"
	// The baseline is the last record that parts account for (older.go).
	baselinePath = "usage-baselines/%s.usage"
	// The seal is an empty file. Versions that keep no record count on in the CSV, and remove
	// this name as a temporary file when they do. So while it is there, the record is newer.
	sealPath = "usage/%s.csv.0"
	// Those versions move a CSV that they cannot read here, and count from 0.
	damagedPath = "usage/%s.damaged"

	monthLayout = "2006-01"
	monthsKept  = 13
)

// Notice is something that happened to the files.
type Notice struct {
	Month string
	Text  string
	Loss  bool // counts may be missing
}

// files is one month on disk.
type files struct {
	dir, node, month string
	notify           func(Notice)
	export           string // digest of the CSV that may be replaced without keeping it
	torn             []byte // a record that is yet to be set aside
	process          uint64 // see record

	// What load has found: its book is that of the record, parts account for that, or the record is gone.
	fromRecord, inParts, recordLost bool
}

func (f *files) path(pattern string) string {
	return filepath.Join(f.dir, fmt.Sprintf(pattern, f.month))
}

func (f *files) notifyf(loss bool, format string, args ...any) {
	f.notify(Notice{f.month, fmt.Sprintf(format, args...), loss})
}

// load returns what the files have counted, and whether there are any. It changes none.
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
	if b != nil && (sealed || export == nil || digest(export) == f.export) {
		f.fromRecord = true
		return b, true, nil
	}
	if f.inParts = false; b == nil {
		b, f.recordLost = unbounded(f.month), export != nil && sealed
		if _, err := os.Lstat(f.path(baselinePath)); export == nil && (sealed || f.torn != nil || err == nil) {
			f.notifyf(true, "neither %s nor %s is left, so this node counts %s from 0", f.path(recordPath), f.path(exportPath), f.month)
		}
	}
	return f.migrate(b, export, found[damagedPath]), len(found) > 0, nil
}

func (f *files) readRecord(data []byte, sealed bool) *Totals {
	if data == nil {
		if sealed {
			f.notifyf(false, "%s is missing; the CSV stands in", f.path(recordPath))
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
		f.notifyf(false, "%s: %v; the CSV stands in", f.path(recordPath), err)
		return nil
	}
	f.export, f.inParts = r.Export, r.Process != 0
	return b
}

// migrate brings known up to date with the CSVs, either of which may be nil.
func (f *files) migrate(known *Totals, export, damaged []byte) *Totals {
	newest := unbounded(f.month)
	if export != nil {
		b, warning, err := readSheet(f.month, export)
		switch {
		case err != nil:
			f.notifyf(true, "%s: %v; what only this file has counted is missing from the totals", f.path(exportPath), err)
			return known
		case warning != nil:
			f.notifyf(true, "%s: %v; its lines are counted", f.path(exportPath), warning)
		case bytes.Equal(b.CSV(f.node), export) && b.covers(known):
			f.export = digest(export) // it has nothing that the next export will lack
		}
		newest = b
	}
	if damaged != nil {
		if b, _, err := readSheet(f.month, damaged); err == nil && b.covers(known) {
			known = b
		}
		if !newest.covers(known) {
			f.notifyf(true, "an older version could not read %s and counted on from 0; what can be read of it is added again", f.path(damagedPath))
			return known.merge(newest)
		}
		f.notifyf(true, "an older version could not read %s and counted on from 0; unless you have merged that file, it is missing from the totals", f.path(damagedPath))
	}
	if !newest.covers(known) {
		f.notifyf(true, "%s has less than before an older version ran; what that version has counted is missing from the totals", f.path(exportPath))
		return known
	}
	return newest
}

// changed reports whether the CSV is not the one that was written.
func (f *files) changed() bool {
	data, err := os.ReadFile(f.path(exportPath))
	return f.export != "" && (err != nil || digest(data) != f.export)
}

// save writes the record and the CSV, or neither if the disk is full. It keeps whatever it
// would overwrite and has not written itself.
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
	if to := unusedName(f.path(damagedPath)); os.Rename(f.path(damagedPath), to) == nil { // an older version would overwrite it
		f.notifyf(false, "%s is now %s", f.path(damagedPath), to)
	}
	f.prune()
	return nil
}

// unusedName returns an unused name beside path. It does not end in .csv, or a bill might add it.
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

// prune removes the oldest months, and what interrupted saves have left. What it cannot
// remove does no harm.
func (f *files) prune() {
	for i, month := range monthsIn(f.dir) {
		if old := (files{dir: f.dir, month: month}); i >= monthsKept && month != f.month {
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
