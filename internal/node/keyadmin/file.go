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
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/overrides"
)

// The file is lines of a checksum, a space and JSON: a header, and then records in any order. A
// change is appended. Damage costs only the lines that it touches.
const (
	fileName = "overrides.log"
	format   = 1
	// The file is written anew when it has this many lines more than twice the records.
	spareLines = 1000
)

type header struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`             // empty at a replica of ratelimit, whose file any cluster may take over
	ID      uint64 `json:"id,omitempty,string"` // see durable.Extent; v0.3.0 writes none
}

type file struct {
	path        string // "" if nothing is saved; fixed after load
	cluster     string
	id          uint64
	intactLines int  // the lines that are known to be whole
	lines       int  // of records
	appendable  bool // it may be appended to
}

func newFile(dir, cluster string) file {
	if dir == "" {
		return file{}
	}
	return file{path: filepath.Join(dir, fileName), cluster: cluster}
}

func (f *file) enabled() bool { return f.path != "" }

func (f *file) extent() *durable.Extent {
	if f.id == 0 {
		return &durable.Extent{}
	}
	return &durable.Extent{File: f.id, Length: f.intactLines}
}

func appendLine(to []byte, v any) []byte {
	text, _ := json.Marshal(v) // numbers and strings
	return fmt.Appendf(to, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

func parseLine(line []byte, v any) bool {
	sum, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
	return string(sum) == fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) && json.Unmarshal(text, v) == nil
}

// load hands over the records that are whole. A file that it cannot judge is left as it is, and
// nothing is saved in this life.
func (f *file) load(take func(*overrides.Record)) (found bool, err error) {
	path := f.path
	data, err := os.ReadFile(path)
	if !f.enabled() || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	first, rest, _ := bytes.Cut(data, []byte("\n"))
	var h header
	headed := parseLine(first, &h)
	if headed && (h.Format != format || h.Cluster != f.cluster && h.Cluster != "" && f.cluster != "") {
		err = fmt.Errorf("it has format %d and is of cluster %q; this node knows format %d", h.Format, h.Cluster, format)
	}
	if err != nil {
		f.path = ""
		return true, fmt.Errorf("the overrides of keys in %s are not read, and none are saved: %w; fix: move the file away, and restart", path, err)
	}
	left, _ := filepath.Glob(path + ".[0-9]*") // of saves that a crash interrupted
	for _, name := range left {
		_ = os.Remove(name)
	}
	f.id = h.ID
	damaged := 0
	for line := range bytes.Lines(rest) {
		var r overrides.Record
		if f.lines++; parseLine(line, &r) && r.Valid() {
			f.intactLines++
			take(&r)
		} else if bytes.HasSuffix(line, []byte("\n")) { // else a crash cut it, before anybody was told that it is saved
			damaged++
		}
	}
	if f.appendable = headed && h.Cluster == f.cluster && h.ID != 0 && damaged == 0 && bytes.HasSuffix(data, []byte("\n")); headed && damaged == 0 {
		return true, nil
	}
	f.lines++ // so that even an empty file is replaced
	return true, errors.Join(fmt.Errorf("%s is damaged, and is kept as %s.damaged", path, fileName),
		atomicfile.Replace(atomicfile.File{Path: path + ".damaged", Data: data}))
}

func (f *file) add(records []*overrides.Record) error {
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = out.Write(appendLines(nil, records))
	f.lines += len(records)
	if err = errors.Join(err, out.Sync(), out.Close()); err == nil {
		f.intactLines += len(records)
	}
	return err
}

func (f *file) replace(records []*overrides.Record) error {
	id := rand.Uint64() | 1
	err := atomicfile.Replace(atomicfile.File{Path: f.path, Data: appendLines(appendLine(nil, header{format, f.cluster, id}), records)})
	if f.lines, f.appendable = len(records), err == nil; err == nil {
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

// saveLoop writes each change at once, because its command waits for that.
func (d *Manager) saveLoop(ctx context.Context) {
	for {
		_ = d.save() // it has reported the failure
		select {
		case <-ctx.Done():
			return
		case <-d.dirty:
		}
	}
}

// save makes all changes so far durable, or raises an alarm.
func (d *Manager) save() error {
	d.saving.Lock()
	defer d.saving.Unlock()
	err := d.saveLocked()
	if err != nil {
		text := fmt.Sprintf("the overrides of keys cannot be saved in %s, so a restart of all nodes may lose changes; fix: make room there, or repair the disk", d.deps.DataDir)
		if d.problem.Swap(&text) == nil {
			d.deps.Log.Error(text, "err", err)
		}
	} else if d.file.enabled() {
		d.problem.Store(nil)
	}
	return err
}

// DiskProblem says why the overrides are not being saved, with the fix, or is empty.
func (d *Manager) DiskProblem() string {
	if text := d.problem.Load(); text != nil {
		return *text
	}
	return ""
}

func (d *Manager) saveLocked() (err error) {
	d.mu.Lock()
	batch, changes, known, behind := d.unsaved, d.changes, d.set.Retained(), d.saved < d.changes
	d.unsaved = nil
	d.mu.Unlock()
	f := &d.file
	if !f.enabled() || !behind && (f.appendable || f.lines == 0) {
		return nil
	}
	if !f.appendable || f.lines > 2*known+spareLines || f.add(batch) != nil {
		d.mu.Lock()
		all := slices.Collect(d.set.From(0))
		d.mu.Unlock()
		err = f.replace(all)
	}
	d.withLock(func() {
		if d.tried = changes; err == nil {
			d.saved = changes
			d.stored.Store(f.extent())
		}
	})
	return err
}
