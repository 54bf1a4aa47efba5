package keylimits

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

const (
	// partsFile stores the [replication.PartRecord].
	partsFile    = countsFile + ".parts"
	partsVersion = 1
	// retrySaveEvery is the interval between attempts to save the record on a failing disk.
	retrySaveEvery = time.Second
)

type savedParts struct {
	Version int `json:"version"`
	fileOrigin
	replication.PartRecord
}

// loadParts returns the zero record if there is none for this node and lineage.
func (d *disk) loadParts(lineage uint64) (replication.PartRecord, error) {
	if d.deps.DataDir == "" {
		return replication.PartRecord{}, nil
	}
	file, err := os.Open(d.path(partsFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return replication.PartRecord{}, nil
	}
	if err != nil {
		return replication.PartRecord{}, err
	}
	defer file.Close()
	var saved savedParts
	if json.NewDecoder(file).Decode(&saved) != nil || saved.Version != partsVersion {
		return replication.PartRecord{}, errDamaged
	}
	origin, err := d.originOf(file, lineage)
	if err != nil || origin != saved.fileOrigin {
		return replication.PartRecord{}, err
	}
	return saved.PartRecord, nil
}

// saveParts returns the record that the disk now has. If it cannot write the given one, it deletes the file, which is
// always safe and needs no free space.
func (d *disk) saveParts(r replication.PartRecord, lineage uint64) (replication.PartRecord, error) {
	if r.HasPart || len(r.Stopped) > 0 {
		err := d.stream(partsFile, func(w io.Writer, _ func()) error {
			origin, err := d.originOf(w, lineage)
			return errors.Join(err, json.NewEncoder(w).Encode(savedParts{partsVersion, origin, r}))
		})
		if err == nil {
			return r, nil
		}
	}
	return replication.PartRecord{}, d.writes.Do(func() error {
		err := errors.Join(os.RemoveAll(d.path(partsFile)), atomicfile.SyncDir(d.path("")))
		if errors.Is(err, fs.ErrNotExist) { // the directory was never created
			return nil
		}
		return err
	})
}

// saveChangedParts keeps the record on disk up to date. Peers wait for some of its changes, so there is no delay.
func (k *Keys) saveChangedParts(ctx context.Context, r *run) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.counter.PartRecordChanged():
		case <-retry:
		}
		retry = nil
		if !k.savePartsOnce(r) {
			retry = time.After(retrySaveEvery)
		}
	}
}

// savePartsOnce reports whether the disk has the wanted record.
func (k *Keys) savePartsOnce(r *run) (upToDate bool) {
	var wanted replication.PartRecord
	var differs bool
	r.counter.With(func(core *replication.Core, _ int64) { wanted, differs = core.PartRecordToSave() })
	if !differs {
		return true
	}
	k.mu.Lock()
	lineage := k.setting.Lineage
	k.mu.Unlock()
	saved, err := k.disk.saveParts(wanted, lineage)
	if err != nil {
		return false
	}
	r.counter.With(func(core *replication.Core, now int64) { core.PartRecordSaved(now, saved) })
	return saved.Equal(wanted)
}
