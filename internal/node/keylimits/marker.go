package keylimits

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// markerFile stores the clean-stop marker (see [replication.Marker]): a line of JSON, followed by
// all strict counts in the format of the counts file. The counts file itself is not enough, since
// its last save may have failed.
const markerFile = countsFile + ".vote"

type markerHeader struct {
	fileOrigin
	replication.Marker
}

// fileOrigin identifies a file that must not be used by another node, or from a backup.
type fileOrigin struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	Lineage uint64 `json:"lineage"`
	// Inode is the inode of the file itself. A copy restored from a backup usually has a
	// different inode, so the copy is detected even if no peer knows that the node has run since.
	Inode uint64 `json:"inode"`
}

// originOf returns the origin that a file has if this node has written it.
func (d *disk) originOf(w io.Writer, lineage uint64) (fileOrigin, error) {
	origin := fileOrigin{Cluster: d.deps.Cluster, Node: d.deps.Name, Lineage: lineage}
	file, ok := w.(*os.File)
	if !ok {
		return origin, nil
	}
	info, err := file.Stat()
	if err == nil {
		origin.Inode = info.Sys().(*syscall.Stat_t).Ino
	}
	return origin, err
}

// saveMarker writes the clean-stop marker if this node is a caught-up voter. The counter must have
// stopped.
func (d *disk) saveMarker(counter *keylimit.Counter, lineage uint64) error {
	var h markerHeader
	var voted bool
	counter.With(func(core *replication.Core, now int64) { h.Marker, voted = core.Marker(now) })
	if d.deps.DataDir == "" || !voted {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stream(markerFile, func(w io.Writer, progress func()) (err error) {
		if h.fileOrigin, err = d.originOf(w, lineage); err != nil {
			return err
		}
		out := bufio.NewWriterSize(w, 1<<16) // Flush returns the first error
		_ = json.NewEncoder(out).Encode(h)
		_, _ = out.WriteString(firstLine)
		var saved []replication.Saved
		for slot := range table.Slots {
			counter.With(func(core *replication.Core, now int64) { saved = core.ExportStrict(now, slot, saved[:0]) })
			if len(saved) > 0 {
				_, _ = out.Write(appendBlock(out.AvailableBuffer(), time.Now(), saved))
				progress()
			}
		}
		_, _ = out.Write(appendBlock(nil, time.Now(), nil))
		return out.Flush()
	})
}

// consumeMarker deletes the clean-stop marker from the disk, and only then passes it to the
// counter, which must not have run yet. After an error, the node catches up from its peers, as it
// does after a crash.
func (d *disk) consumeMarker(counter *keylimit.Counter, lineage uint64) error {
	if d.deps.DataDir == "" {
		return nil
	}
	file, err := os.Open(d.path(markerFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	if err != nil {
		return err
	}
	h, err := d.readMarker(file, counter)
	remove := func() error { return errors.Join(os.Remove(file.Name()), atomicfile.SyncDir(d.path(""))) }
	if err := errors.Join(err, file.Close(), d.writes.Do(remove)); err != nil {
		return err
	}
	if h.Lineage == lineage {
		counter.With(func(core *replication.Core, _ int64) { core.UseMarker(h.Marker) })
	}
	return nil
}

// readMarker reads the file that was saved at the last clean shutdown, and merges its strict
// counts. Merging is safe even if the file turns out to be outdated or a copy, since the counted
// requests did occur.
func (d *disk) readMarker(file *os.File, counter *keylimit.Counter) (h markerHeader, err error) {
	in := bufio.NewReader(file)
	if line, err := in.ReadBytes('\n'); err != nil || json.Unmarshal(line, &h) != nil {
		return h, errDamaged
	}
	if h.Cluster != d.deps.Cluster || h.Node != d.deps.Name {
		return h, errors.New("it belongs to another node or cluster")
	}
	fits := true
	damage := readCounts(in, time.Now, func(saved []replication.Saved) {
		counter.With(func(core *replication.Core, now int64) {
			for _, s := range saved {
				fits = core.Restore(now, s) && fits
			}
		})
	})
	switch origin, err := d.originOf(file, h.Lineage); {
	case damage != nil || err != nil:
		return h, errors.Join(damage, err)
	case !fits:
		return h, errors.New("its counts do not fit node.key_table")
	case origin.Inode != h.Inode:
		return h, errors.New("it is a copy, so the original may have been used")
	}
	return h, nil
}
