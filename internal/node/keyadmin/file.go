package keyadmin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/overrides"
)

// Each line of the overrides file is a checksum, a space and a JSON value. The first line is a
// header, and the others are records in any order. Changes are appended. Corruption loses only the
// affected lines.
const (
	fileName = "overrides.log"
	format   = 1
	// The file is compacted when its lines exceed twice the number of records by this margin.
	spareLines = 1000
)

type header struct {
	Format int `json:"format"`
	// Empty if a standalone ratelimit replica wrote the file, so that any cluster may adopt it.
	Cluster string `json:"cluster"`
	ID      uint64 `json:"id,omitempty,string"` // see durable.Extent; may be absent
}

type file struct {
	path        string // "" if saving is disabled; constant after load
	cluster     string
	writes      *volume.Lane
	id          uint64
	intactLines int  // the number of records known to be stored intact
	lines       int  // the number of lines after the header
	appendable  bool // false if the next save must rewrite the file
}

func newFile(v *volume.Volume, dir, cluster string) file {
	if dir == "" {
		return file{}
	}
	return file{path: filepath.Join(dir, fileName), cluster: cluster, writes: v.Lane(volume.Background)}
}

func (f *file) enabled() bool { return f.path != "" }

func (f *file) extent() *durable.Extent {
	if f.id == 0 {
		return &durable.Extent{}
	}
	return &durable.Extent{File: f.id, Length: f.intactLines}
}

func appendLine(to []byte, v any) []byte {
	text, _ := json.Marshal(v) // encoding numbers and strings cannot fail
	return fmt.Appendf(to, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

func parseLine(line []byte, v any) bool {
	sum, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
	return string(sum) == fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) && json.Unmarshal(text, v) == nil
}

// load calls take for each intact record. If the file is unreadable, or belongs to another format
// or cluster, load leaves it untouched and disables saving until the next restart.
func (f *file) load(take func(*overrides.Record)) (found bool, err error) {
	path := f.path
	data, err := os.ReadFile(path)
	if !f.enabled() || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	first, rest, _ := bytes.Cut(data, []byte("\n"))
	var h header
	headed := parseLine(first, &h)
	// A standalone replica has no cluster name, and its file is compatible with any cluster.
	ofOtherCluster := h.Cluster != "" && f.cluster != "" && h.Cluster != f.cluster
	if headed && (h.Format != format || ofOtherCluster) {
		err = fmt.Errorf("it has format %d and is of cluster %q; this node knows format %d", h.Format, h.Cluster, format)
	}
	if err != nil {
		f.path = ""
		return true, fmt.Errorf("the overrides of keys in %s are not read, and none are saved: %w; fix: move the file away, and restart", path, err)
	}
	left, _ := filepath.Glob(path + ".[0-9]*") // temporary files of saves that a crash interrupted
	for _, name := range left {
		_ = os.Remove(name)
	}
	f.id = h.ID
	damaged := 0
	for line := range bytes.Lines(rest) {
		var r overrides.Record
		f.lines++
		if parseLine(line, &r) && r.Valid() {
			f.intactLines++
			take(&r)
		} else if bytes.HasSuffix(line, []byte("\n")) { // an unterminated last line was cut by a crash, and was never reported as saved
			damaged++
		}
	}
	f.appendable = headed && h.Cluster == f.cluster && h.ID != 0 && damaged == 0 && bytes.HasSuffix(data, []byte("\n"))
	if headed && damaged == 0 {
		return true, nil
	}
	f.lines++ // forces a rewrite even if the file has no records
	return true, errors.Join(fmt.Errorf("%s is damaged, and is kept as %s.damaged", path, fileName),
		atomicfile.Replace(atomicfile.File{Path: path + ".damaged", Data: data}))
}

func (f *file) add(records []*overrides.Record) error {
	lines := appendLines(nil, records)
	err := f.writes.Do(func() error {
		out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		_, err = out.Write(lines)
		return errors.Join(err, out.Sync(), out.Close())
	})
	f.lines += len(records)
	if err == nil {
		f.intactLines += len(records)
	}
	return err
}

func (f *file) replace(records []*overrides.Record) error {
	id := rand.Uint64() | 1
	whole := atomicfile.File{Path: f.path, Data: appendLines(appendLine(nil, header{format, f.cluster, id}), records)}
	err := f.writes.Do(func() error { return atomicfile.Replace(whole) })
	f.lines, f.appendable = len(records), err == nil
	if err == nil {
		f.id, f.intactLines = id, len(records)
	}
	return err
}

func appendLines(to []byte, records []*overrides.Record) []byte {
	for _, r := range records {
		to = appendLine(to, r)
	}
	return to
}

// saveLoop saves each change immediately, because the admin command waits for the save.
func (mgr *Manager) saveLoop(ctx context.Context) {
	for {
		_ = mgr.save() // save logs its own errors
		select {
		case <-ctx.Done():
			return
		case <-mgr.dirty:
		}
	}
}

// updateAlarm raises or clears the alarm, given the result of a save.
func (mgr *Manager) updateAlarm(err error) {
	if err != nil {
		f := fault.New("the overrides of keys cannot be saved in %s, so a restart of all nodes may lose changes", mgr.deps.DataDir).
			WithFix("make room there, or repair the disk").WithID("overrides")
		if mgr.problem.Swap(&f) == nil {
			mgr.deps.Log.Error(f.String(), "err", err)
		}
	} else if mgr.file.enabled() {
		mgr.problem.Store(nil)
	}
}

// DiskProblem says why the overrides are not being saved, or is zero.
func (mgr *Manager) DiskProblem() fault.Fault {
	if f := mgr.problem.Load(); f != nil {
		return *f
	}
	return fault.Fault{}
}

// save makes all changes so far durable, or raises an alarm.
func (mgr *Manager) save() (err error) {
	mgr.saving.Lock()
	defer mgr.saving.Unlock()
	mgr.mu.Lock()
	batch := mgr.unsaved
	changes := mgr.changes
	known := mgr.set.Retained()
	behind := mgr.saved < mgr.changes
	mgr.unsaved = nil
	mgr.mu.Unlock()
	f := &mgr.file
	needsRewrite := !f.appendable && f.lines != 0
	upToDate := !behind && !needsRewrite
	if !f.enabled() || upToDate {
		mgr.updateAlarm(nil)
		return nil
	}
	if !f.appendable || f.lines > 2*known+spareLines || f.add(batch) != nil {
		mgr.mu.Lock()
		all := slices.Collect(mgr.set.From(0))
		mgr.mu.Unlock()
		err = f.replace(all)
	}
	mgr.updateAlarm(err) // before the waiting command returns, so that the next status agrees with it
	mgr.withLock(func() {
		mgr.tried = changes
		if err == nil {
			mgr.saved = changes
			mgr.stored.Store(f.extent())
		}
	})
	return err
}
