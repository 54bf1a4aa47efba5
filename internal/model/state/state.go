// Package state stores what a node must remember across a restart in one small file. The
// file is written beside the old one and renamed into place. A hash detects a torn file,
// and an OS lock on the directory keeps out a second process of the same node. An old copy
// of the file looks valid here; the ledger detects it from what peers have heard.
//
// The file has a spare, which stands in if it is torn or missing. An older state could give
// away what a newer one has promised, so the spare is not the state before but the same:
// a save returns only when both are durable, and a start makes them equal.
//
// The first line is a JSON header with the format, the owner and a SHA-256 of the whole
// file. The memory follows as JSON. Unknown fields of the memory are ignored, so a field
// that an older version must not ignore needs a new format. The header's fields must never
// change: an older version would take the file for torn.
//
// A Dir is not safe for concurrent use.
package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/atomicfile"
)

// Errors of Load. After ErrTorn a node starts without memory, which is safe but slower.
// After the others it refuses to start.
var (
	ErrTorn    = errors.New("the state file is torn or was changed by hand")
	ErrForeign = errors.New("the state file belongs to another node or cluster")
	// ErrFormat means that the file is intact but has a format that this version cannot read.
	ErrFormat = errors.New("the state file is of a later version")
)

// ErrTooLarge says that a memory does not fit into a file that Load would read.
var ErrTooLarge = errors.New("the memory is too large to be saved")

// ErrLocked says that another process of this node is running.
var ErrLocked = errors.New("another process holds this data directory")

const (
	fileName = "state.json"
	// Versions that keep no spare remove this name at their start, as they do temporary
	// files. So they leave no stale spare behind.
	spareName = fileName + ".spare"
	sizeMax   = 8 << 20
	// format of the files written. From 2 on the hash covers the first line too.
	format = 2
	// formatVotes is format 2 with the votes of takeover, which an older version would forget.
	formatVotes = 3
)

type header struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	SHA256  string `json:"sha256"`
}

// Dir is an open, locked data directory.
type Dir struct {
	path          string
	cluster, node string
	lock          *os.File
	used          bool // the lock file is not empty, which says that there has been a state
	anyOwner      bool
	found         bool
	fault         Fault
}

// Fault is what Load found wrong with the files.
type Fault struct {
	Err  error // nil if nothing
	Lost bool  // false if the spare stood in
}

// Open makes the directory if need be and locks it. The error wraps [ErrLocked]
// when another process holds it.
func Open(path, cluster, node string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("state: make data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("state: open lock: %w", err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("state: %s: %w", path, ErrLocked)
		}
		return nil, fmt.Errorf("state: lock %s: %w", path, err)
	}
	d := &Dir{path: path, cluster: cluster, node: node, lock: lock}
	if info, err := lock.Stat(); err == nil {
		d.used = info.Size() > 0
	}
	d.sweep()
	return d, nil
}

// sweep removes the temporary files of saves that a crash interrupted. The lock rules out
// a save in progress. A file that cannot be removed does no harm.
func (d *Dir) sweep() {
	left, _ := filepath.Glob(filepath.Join(d.path, fileName+".*"))
	for _, f := range left {
		if filepath.Base(f) != spareName {
			_ = os.Remove(f)
		}
	}
}

// AcceptAnyOwner makes Load take the file of any node and cluster. It is for a state that grants nothing.
func (d *Dir) AcceptAnyOwner() { d.anyOwner = true }

// Close releases the lock.
func (d *Dir) Close() error { return d.lock.Close() }

// Load reads what was saved last into v. It returns false without an error if
// there is neither file nor spare.
func (d *Dir) Load(v any) (bool, error) {
	good, other := fileName, spareName
	raw, err := d.read(good)
	if damaged(err) {
		d.fault = Fault{Err: err}
		good, other = other, good
		if raw, err = d.read(good); damaged(err) {
			return false, d.recordLoss(d.fault.Err, err)
		}
	}
	if err != nil {
		return false, err
	}
	_, payload, _ := bytes.Cut(raw, []byte("\n"))
	if err := json.Unmarshal(payload, v); err != nil {
		return false, d.recordLoss(fmt.Errorf("state: %s: %w: %w", d.file(good), ErrTorn, err))
	}
	d.found = true
	d.markUsed()
	return true, d.overwrite(other, raw)
}

// SetAside renames the state, so that Load finds none, even after a crash of the machine.
func (d *Dir) SetAside(name string) error {
	if err := os.Remove(d.file(spareName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// If the file is gone, an earlier call may have renamed it and failed to sync.
	if err := os.Rename(d.file(fileName), d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(d.path)
}

// LoadAside reads what SetAside has kept into v, and reports whether that is there and whole.
func (d *Dir) LoadAside(name string, v any) bool {
	raw, err := d.read(name)
	_, payload, _ := bytes.Cut(raw, []byte("\n"))
	return err == nil && json.Unmarshal(payload, v) == nil
}

// Found reports whether Load found a state.
func (d *Dir) Found() bool { return d.found }

// Fault says whether Load found the file torn or missing.
func (d *Dir) Fault() Fault { return d.fault }

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }

func damaged(err error) bool { return errors.Is(err, ErrTorn) || errors.Is(err, fs.ErrNotExist) }

// recordLoss notes that no state is left, and returns the first error that is about a torn file.
func (d *Dir) recordLoss(errs ...error) error {
	for _, err := range errs {
		if errors.Is(err, ErrTorn) {
			d.fault = Fault{Err: err, Lost: true}
			return err
		}
	}
	if d.fault = (Fault{}); d.used {
		d.fault = Fault{Err: fmt.Errorf("state: %s was deleted", d.file(fileName)), Lost: true}
	}
	return nil
}

// markUsed lets a later start tell a deleted state from none. Only an alarm depends on it.
func (d *Dir) markUsed() {
	if !d.used {
		_, err := d.lock.WriteAt([]byte("used\n"), 0)
		d.used = err == nil
	}
}

// overwrite gives a file this content. If the disk is full, it removes the file instead.
func (d *Dir) overwrite(name string, data []byte) error {
	if has, _ := d.read(name); bytes.Equal(has, data) || atomicfile.Replace(atomicfile.File{Path: d.file(name), Data: data}) == nil {
		return nil
	}
	if err := os.Remove(d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state: %w", err)
	}
	return nil
}

// read returns a file that is whole, of a known format, and this node's.
func (d *Dir) read(name string) ([]byte, error) {
	f, err := os.Open(d.file(name))
	if err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, sizeMax+1))
	if err != nil {
		return nil, fmt.Errorf("state: read: %w", err)
	}
	first, payload, ok := bytes.Cut(raw, []byte("\n"))
	var h header
	// The hash covers the header as Save writes it, so any other spelling counts as torn.
	if !ok || len(raw) > sizeMax || json.Unmarshal(first, &h) != nil || !bytes.Equal(first, h.line()) || h.SHA256 != h.sum(payload) {
		return nil, fmt.Errorf("state: %s: %w", f.Name(), ErrTorn)
	}
	if h.Format != format && h.Format != formatVotes {
		return nil, fmt.Errorf("state: %s has format %d, this version knows %d and %d: %w", f.Name(), h.Format, format, formatVotes, ErrFormat)
	}
	if !d.anyOwner && (h.Cluster != d.cluster || h.Node != d.node) {
		return nil, fmt.Errorf("state: %s is of node %q in cluster %q: %w", f.Name(), h.Node, h.Cluster, ErrForeign)
	}
	return raw, nil
}

// Save makes v durable: when it returns nil, v survives a crash of the machine.
// After an error, Load gives v or what was saved before.
func (d *Dir) Save(v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("state: encode: %w", err)
	}
	h := header{Format: format, Cluster: d.cluster, Node: d.node}
	if s, ok := v.(ledger.Stored); ok && s.Votes != nil {
		h.Format = formatVotes
	}
	h.SHA256 = h.sum(payload)
	data := append(append(h.line(), '\n'), payload...)
	if len(data) > sizeMax {
		return fmt.Errorf("state: save %d bytes: %w", len(data), ErrTooLarge)
	}
	if err := atomicfile.Replace(atomicfile.File{Path: d.file(fileName), Data: data}, atomicfile.File{Path: d.file(spareName), Data: data}); err != nil {
		return fmt.Errorf("state: save: %w", err)
	}
	d.markUsed()
	return nil
}

// line returns the first line of the file, without its end.
func (h header) line() []byte {
	b, err := json.Marshal(h)
	if err != nil {
		panic(err) // strings and a number
	}
	return b
}

// sum hashes the line with an empty sum, and the payload.
func (h header) sum(payload []byte) string {
	h.SHA256 = ""
	s := sha256.New()
	s.Write(h.line())
	s.Write(payload)
	return hex.EncodeToString(s.Sum(nil))
}
