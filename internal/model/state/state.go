// Package state persists the small amount of protocol state that a node needs after a restart.
//
// The state is one file, replaced atomically by rename. A hash detects a torn file, and an OS lock
// on the directory excludes a second process of the same node. An outdated copy of the file looks
// valid here; the ledger detects it by comparing with what peers have received.
//
// A spare copy is used if the file is torn or missing. The spare holds the same state, never the
// previous one, because an older state could lend capacity that a newer one has already promised.
// Save returns only when both copies are durable, and Load makes them equal. A third file reserves
// disk space, so that a node whose disk is full can still restart and adopt a lower limit.
// The reserve does not help if the disk was full before the first save, or if the file system withholds
// freed space, as it does for snapshots or for the root user.
//
// The first line is a JSON header with the format, the owner and a SHA-256 of the entire file. The
// state follows as JSON. Unknown fields in the state are ignored, so a field that a reader
// must not ignore needs a new format. The header's fields must never change, or the file would seem
// torn after a rollback.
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
	"github.com/subak-io/subak/internal/base/volume"
)

// Errors of Load. After ErrTorn a node starts without persisted state, which is safe but slower.
// After the other errors it refuses to start.
var (
	ErrTorn    = errors.New("the state file is torn or was changed by hand")
	ErrForeign = errors.New("the state file belongs to another node or cluster")
	// ErrFormat means that the file is intact but has a format that this version cannot read.
	ErrFormat = errors.New("the state file is of a later version")
)

// ErrTooLarge means that the state exceeds the file size that Load accepts.
var ErrTooLarge = errors.New("the state is too large to be saved")

// ErrLocked says that another process of this node is running.
var ErrLocked = errors.New("another process holds this data directory")

const (
	fileName = "state.json"
	lockName = "lock"
	// spareName is the spare copy of the state file.
	spareName = fileName + ".spare"
	// reserveName holds disk space for saves on a full disk.
	reserveName = fileName + ".reserve"
	sizeMax     = 8 << 20
	// format is the version of the files written. The hash covers the header too.
	format = 2
	// formatVotes is format 2 plus the node's votes on taking over absent nodes' capacity.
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
	volume        *volume.Volume
	saves, marks  *volume.Lane // for the state files, and for the file of [Alive]
	lock          *os.File
	used          bool // the lock file is not empty, which records that state was saved here before
	anyOwner      bool
	fault         Fault
}

// Fault describes damage that Load found in the state files.
type Fault struct {
	Err  error // nil if there was no damage
	Lost bool  // false if the spare copy was used
}

// Open makes the directory if need be and locks it. The error wraps [ErrLocked]
// when another process holds it.
func Open(path, cluster, node string) (*Dir, error) { return OpenOn(nil, path, cluster, node) }

// OpenOn is like Open, but the writes of the Dir have the deadlines of v.
func OpenOn(v *volume.Volume, path, cluster, node string) (*Dir, error) {
	d := &Dir{path: path, cluster: cluster, node: node, volume: v, saves: v.Lane(volume.Prompt), marks: v.Lane(volume.Prompt)}
	err := d.saves.Do(d.open)
	if errors.Is(err, volume.ErrOverdue) {
		_ = d.Close() // the lock may still be acquired
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Dir) open() error {
	path := d.path
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("state: make data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(path, lockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("state: open lock: %w", err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return fmt.Errorf("state: %s: %w", path, ErrLocked)
		}
		return fmt.Errorf("state: lock %s: %w", path, err)
	}
	d.lock = lock
	if info, err := lock.Stat(); err == nil {
		d.used = info.Size() > 0
	}
	d.sweep()
	return nil
}

// sweep removes temporary files left by saves that a crash interrupted. The directory lock
// guarantees that no save is in progress. A file that cannot be removed is harmless.
func (d *Dir) sweep() {
	left, _ := filepath.Glob(filepath.Join(d.path, fileName+".*"))
	for _, f := range left {
		if name := filepath.Base(f); name != spareName && name != reserveName {
			_ = os.Remove(f)
		}
	}
}

// AcceptAnyOwner makes Load accept a file of any node and cluster. Use it only for state that
// grants no capacity.
func (d *Dir) AcceptAnyOwner() { d.anyOwner = true }

// Close releases the lock, but only once no write can land any more.
func (d *Dir) Close() error {
	return d.volume.Release(func() error { return d.lock.Close() })
}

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
	d.markUsed()
	return true, d.overwrite(other, raw)
}

// SetAside renames the state file to name, so that Load finds no state, even after a machine crash.
func (d *Dir) SetAside(name string) error {
	return d.saves.Do(func() error { return d.setAside(name) })
}

func (d *Dir) setAside(name string) error {
	if err := os.Remove(d.file(spareName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// If the file is gone, an earlier call may have renamed it and failed to sync.
	if err := os.Rename(d.file(fileName), d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(d.path)
}

// LoadAside reads a file saved by SetAside into v, and reports whether it exists and is intact.
func (d *Dir) LoadAside(name string, v any) bool {
	raw, err := d.read(name)
	_, payload, _ := bytes.Cut(raw, []byte("\n"))
	return err == nil && json.Unmarshal(payload, v) == nil
}

// Fault returns the damage that Load found, if any.
func (d *Dir) Fault() Fault { return d.fault }

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }

func damaged(err error) bool { return errors.Is(err, ErrTorn) || errors.Is(err, fs.ErrNotExist) }

// recordLoss records that neither copy is usable. It returns the first of errs that is ErrTorn, or
// nil.
func (d *Dir) recordLoss(errs ...error) error {
	for _, err := range errs {
		if errors.Is(err, ErrTorn) {
			d.fault = Fault{Err: err, Lost: true}
			return err
		}
	}
	d.fault = (Fault{})
	if d.used {
		d.fault = Fault{Err: fmt.Errorf("state: %s was deleted", d.file(fileName)), Lost: true}
	}
	return nil
}

// markUsed marks the lock file, so that a later start can distinguish deleted state from a first
// start. Only an alarm depends on the mark, so errors are ignored.
func (d *Dir) markUsed() {
	if !d.used {
		_, err := d.lock.WriteAt([]byte("used\n"), 0)
		d.used = err == nil
	}
}

// overwrite makes the named file contain data. If writing fails, as on a full disk, it removes the
// file so that no stale copy remains.
func (d *Dir) overwrite(name string, data []byte) error {
	if has, _ := d.read(name); bytes.Equal(has, data) || atomicfile.Replace(atomicfile.File{Path: d.file(name), Data: data}) == nil {
		return nil
	}
	if err := os.Remove(d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state: %w", err)
	}
	return nil
}

// read returns a file's content if it is intact, has a known format and belongs to this node.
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
	// The hash covers the header exactly as Save encodes it, so any other encoding counts as torn.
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
	return d.saves.Do(func() error { return d.write(data) })
}

func (d *Dir) write(data []byte) error {
	copies := []atomicfile.File{{Path: d.file(fileName), Data: data}, {Path: d.file(spareName), Data: data}}
	if err := atomicfile.ReplaceWithReserve(d.file(reserveName), copies...); err != nil {
		return fmt.Errorf("state: save: %w", err)
	}
	d.markUsed()
	return nil
}

// line returns the first line of the file, without its end.
func (h header) line() []byte {
	b, err := json.Marshal(h)
	if err != nil {
		panic(err) // marshalling strings and an integer cannot fail
	}
	return b
}

// sum hashes the header, with its SHA256 field empty, and the payload.
func (h header) sum(payload []byte) string {
	h.SHA256 = ""
	s := sha256.New()
	s.Write(h.line())
	s.Write(payload)
	return hex.EncodeToString(s.Sum(nil))
}
