package keylimits

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

const (
	// saveEvery is the interval between saves. It bounds the counts that are lost if all nodes
	// crash at once.
	saveEvery = 10 * time.Second

	countsFile = "counts"
)

// disk manages the counts file in the directory "keys" under cluster.data_dir, which is created on
// first use. The counts are also replicated to other nodes, so a disk failure never stops the node.
type disk struct {
	deps    Deps
	writes  *volume.Lane
	failure atomic.Pointer[error] // the error of the last save
	stored  atomic.Bool           // the counts file exists

	corrections correctionsStore

	mu        volume.Mutex // guards the fields below
	hasCounts bool         // the file may contain counts
}

func (d *disk) path(name string) string { return filepath.Join(d.deps.DataDir, "keys", name) }

// checkCounts validates the counts file without loading it. The counter loads the file when it
// starts, which may be much later.
func (d *disk) checkCounts() (found bool, damage error) {
	if d.deps.DataDir == "" {
		return false, nil
	}
	file, err := os.Open(d.path(countsFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil
	}
	d.stored.Store(true)
	if err == nil {
		err = errors.Join(readCounts(file, time.Now, func([]replication.Saved) {}), file.Close())
	}
	if err != nil {
		return true, fmt.Errorf("%s cannot be read whole (%w)", d.path(countsFile), err)
	}
	return true, nil
}

func (d *disk) loadCounts(counter *keylimit.Counter) {
	if d.deps.DataDir == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	entries, _ := os.ReadDir(d.path(""))
	for _, e := range entries {
		temporary := strings.HasPrefix(e.Name(), countsFile+".") || strings.HasPrefix(e.Name(), correctionsFile+".") // of a save that a crash has interrupted
		if temporary && e.Name() != partsFile {
			_ = d.writes.Do(func() error { return os.Remove(d.path(e.Name())) })
		}
	}
	file, err := os.Open(d.path(countsFile))
	d.hasCounts = !errors.Is(err, fs.ErrNotExist)
	if err != nil {
		return
	}
	defer file.Close()
	info, err := file.Stat()
	withoutTotals := err != nil || !hasTotals(file, info.Size())
	_ = readAllCounts(file, time.Now, func(saved []replication.Saved) { // checkCounts has reported any damage
		counter.With(func(core *replication.Core, now int64) {
			for _, s := range saved {
				s.WithoutTotals = withoutTotals
				core.Import(now, s)
			}
		})
	})
}

// exporter selects the counts of one slot that a save writes.
type exporter func(core *replication.Core, now int64, slot int, to []replication.Saved) []replication.Saved

// saveCounts writes counts to the file, holding the counter's lock for one slot at a time. It writes
// nothing if there are none, and the file has none either.
func (d *disk) saveCounts(counter *keylimit.Counter, export exporter) {
	if d.deps.DataDir == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var saved []replication.Saved
	slot := 0
	next := func() bool {
		for saved = saved[:0]; len(saved) == 0 && slot < table.Slots; slot++ {
			counter.With(func(core *replication.Core, now int64) { saved = export(core, now, slot, saved) })
		}
		return len(saved) > 0
	}
	some := next()
	if !some && !d.hasCounts {
		return
	}
	err := d.stream(countsFile, func(file io.Writer, progress func()) error {
		out := bufio.NewWriterSize(file, 1<<16)
		_, err := out.WriteString(firstLine)
		for more := some; more && err == nil; more = next() {
			_, err = out.Write(appendBlock(out.AvailableBuffer(), time.Now(), saved))
			progress()
		}
		_, _ = out.Write(appendEnd(nil)) // Flush returns the first error
		return out.Flush()
	})
	if err == nil {
		d.stored.Store(true)
	}
	d.hasCounts = some || err != nil
	d.failure.Store(&err)
}

// stream replaces a file of any size. write must call progress regularly, and may outlive the call.
func (d *disk) stream(name string, write func(file io.Writer, progress func()) error) error {
	return d.writes.Stream(func(progress func()) error {
		if err := os.MkdirAll(d.path(""), 0o700); err != nil {
			return err
		}
		return atomicfile.Stream(d.path(name), func(file io.Writer) error { return write(file, progress) })
	})
}

func (d *disk) failed() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}
