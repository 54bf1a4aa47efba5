package durable

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/volume"
)

const (
	manifestFile   = "manifest.json"
	manifestFormat = 1
	// writtenFile is an empty file that tells a deleted manifest from one that was never written.
	writtenFile = "manifest.written"
	// manifestSpare is the least number of spaces that follow the manifest in its file. They let the
	// node overwrite the file in place on a full disk, unless the file system copies on write.
	manifestSpare = 4096
)

// manifest is the node's record of what durable state exists, here and at its peers.
type manifest struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	// Version rises with each save. It is the wall clock in ms, unless that has stepped back.
	Version int64 `json:"version"`
	// Since is the value of [Driver.Since], in Unix milliseconds.
	Since int64                   `json:"since,omitempty"`
	Kinds map[string]manifestKind `json:"kinds"`
	Gaps  gapLog                  `json:"gaps,omitempty"`
}

type manifestKind struct {
	Generation uint64    `json:"generation,string"`
	Stored     bool      `json:"stored,omitempty"` // the kind has files that the next start must find
	Extent     Extent    `json:"extent,omitzero"`
	Until      time.Time `json:"until,omitzero"` // when the last fact at any node expires
	Holders    []holder  `json:"holders,omitempty"`
	// HandedOver is true if Holders lists this node's successors. See trackedKind for Whole.
	HandedOver bool      `json:"handed_over,omitempty"`
	Whole      time.Time `json:"whole,omitzero"`
	// Unsaved is set while the files may lack the facts since that time. A final save clears it.
	// Copied is set with it if the process is a writer; see crashes.go.
	Unsaved time.Time `json:"unsaved,omitzero"`
	Copied  time.Time `json:"copied,omitzero"`
	Writers []writer  `json:"writers,omitempty"`
	// See history for these two.
	Origin   int64    `json:"origin,omitempty"`
	Reported []string `json:"reported,omitempty"`
}

// readManifest reads the manifest in dir. It returns an empty one if the file belongs to another
// cluster, or was never written.
func readManifest(dir, cluster string) (manifest, error) {
	if dir == "" {
		return manifest{}, nil
	}
	path := filepath.Join(dir, manifestFile)
	interrupted, _ := filepath.Glob(path + ".[0-9]*")
	for _, name := range interrupted {
		_ = os.Remove(name)
	}
	text, err := os.ReadFile(path)
	var m manifest
	switch {
	case errors.Is(err, fs.ErrNotExist) && wasWritten(dir):
		return m, fmt.Errorf("%s has vanished", path)
	case errors.Is(err, fs.ErrNotExist):
		return m, nil
	case err != nil:
		return m, err
	case json.Unmarshal(text, &m) != nil || m.Format != manifestFormat:
		return manifest{}, fmt.Errorf("%s is damaged, or of a later version", path)
	case m.Cluster != cluster:
		return manifest{}, nil
	}
	return m, nil
}

func wasWritten(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, writtenFile))
	return err == nil
}

// writeManifest replaces the manifest. On a full disk it overwrites the file instead, which needs no
// new space because of the padding. The manifest must then record that the other files are behind.
// A write that is torn by a crash is reported as damage at the next start.
func writeManifest(lane *volume.Lane, dir string, m *manifest) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return lane.Do(func() error { return writeManifestText(dir, text) })
}

func writeManifestText(dir string, text []byte) error {
	err := os.MkdirAll(dir, 0o700)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, manifestFile)
	if err = atomicfile.Replace(atomicfile.File{Path: path, Data: padded(text, len(text)+manifestSpare)}); err != nil && overwrite(path, text) != nil {
		return err
	}
	if !wasWritten(dir) {
		_ = os.WriteFile(filepath.Join(dir, writtenFile), nil, 0o600) // the next save tries again
	}
	return nil
}

func padded(text []byte, size int) []byte {
	return slices.Concat(text, bytes.Repeat([]byte{' '}, size-len(text)-1), []byte{'\n'})
}

func overwrite(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() <= int64(len(text)) {
		return io.ErrShortWrite
	}
	_, err = file.Write(padded(text, int(info.Size())))
	return errors.Join(err, file.Sync())
}

// manifestEvery is the interval at which even an unchanged manifest is saved again. Each save
// raises the version, which lets peers detect a restart from an old disk. That is needed only while
// the node has or expects files of a kind that is not replicated to all nodes.
const manifestEvery = 10 * time.Second

// savedManifest describes the driver's last attempt to save the manifest.
type savedManifest struct {
	fingerprint string
	at          time.Time
	failed      bool
}

// fingerprint summarizes the manifest fields whose changes must be saved immediately.
func (m *manifest) fingerprint() string {
	text := fmt.Appendln(nil, m.Gaps.digest(), m.Since)
	for _, name := range slices.Sorted(maps.Keys(m.Kinds)) {
		k := m.Kinds[name]
		text = fmt.Appendln(text, name, k.Generation, k.Stored, k.Extent, k.Until.Truncate(time.Hour).Unix())
		text = fmt.Appendln(text, k.HandedOver, k.Unsaved.UnixMilli(), k.Copied.IsZero(), k.Origin, k.Reported)
		for _, x := range k.Holders {
			text = fmt.Appendln(text, x.Generation, x.Unsaved.IsZero())
		}
		for _, w := range k.Writers {
			text = fmt.Appendln(text, w.Generation)
		}
	}
	return string(text)
}

func (d *Driver) keepManifest(ctx context.Context, dirty <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-dirty:
			_ = d.saveManifest(false)
		}
	}
}

// saveManifest writes the manifest if it has changed or force is set, and logs a failure. Most
// callers ignore the error, because the data files are on the same disk, and a failure to save
// those raises its own alarm.
func (d *Driver) saveManifest(force bool) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	now := time.Now()
	var m *manifest
	var refresh bool
	d.update(func(t *tracker) {
		if d.cfg.Dir == "" || !t.active(now) && t.version == 0 {
			return
		}
		m = t.manifest(now, d.cfg.Cluster)
		m.Version = max(now.UnixMilli(), t.started, t.version+1)
		refresh = d.saved.failed || slices.ContainsFunc(t.kinds, func(k *trackedKind) bool {
			hasPartialCopy := k.Copies > 0 && k.progress.Stored && now.Before(k.progress.Until) // unexpired files that not all nodes have
			return k.writes() || hasPartialCopy
		})
	})
	if m == nil {
		return nil
	}
	fingerprint := m.fingerprint()
	refreshDue := refresh && now.Sub(d.saved.at) >= manifestEvery
	if !force && fingerprint == d.saved.fingerprint && !refreshDue {
		return nil
	}
	err := writeManifest(d.writes, d.cfg.Dir, m)
	if err == nil {
		d.update(func(t *tracker) { t.version = m.Version })
	} else if !d.saved.failed {
		d.cfg.Log.Error("cannot save the manifest; after a restart, this node may not notice a loss; fix: free or replace the disk of cluster.data_dir", "err", err)
	}
	d.saved = savedManifest{fingerprint, now, err != nil}
	return err
}
