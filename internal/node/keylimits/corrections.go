package keylimits

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"reflect"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/keylimit"
)

// correctionsFile exists while corrections of jobs' estimates have no result. They are no durable.Kind,
// because they arise when this node cannot reach the peers that would keep a copy.
const (
	correctionsFile    = "corrections.json"
	correctionsVersion = 1

	// correctionsDelay is the time from a change to its save. Without a failure, a correction ends sooner,
	// and nothing is written.
	correctionsDelay = 200 * time.Millisecond
)

type savedCorrections struct {
	Version     int                   `json:"version"`
	Corrections []keylimit.Correction `json:"corrections"`
}

// correctionsStore is the state of the file of corrections.
type correctionsStore struct {
	failure atomic.Pointer[error] // the error of the last save

	mu     volume.Mutex          // guards the field below
	onDisk []keylimit.Correction // unless the last save failed
}

// loadCorrections makes the counter of the given limits repeat the saved corrections.
func (d *disk) loadCorrections(limits *keylimit.Limits) error {
	if d.deps.DataDir == "" {
		return nil
	}
	d.corrections.mu.Lock()
	defer d.corrections.mu.Unlock()
	data, err := os.ReadFile(d.path(correctionsFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	if err != nil {
		return err
	}
	var saved savedCorrections
	if json.Unmarshal(data, &saved) != nil || saved.Version != correctionsVersion {
		return fmt.Errorf("%w, or of a later version", errDamaged)
	}
	d.corrections.onDisk = saved.Corrections
	if !limits.ResumeCorrections(saved.Corrections) {
		return errDamaged
	}
	return nil
}

// saveCorrections writes the counter's corrections if they have changed.
func (d *disk) saveCorrections(counter *keylimit.Counter) {
	if d.deps.DataDir == "" {
		return
	}
	s := &d.corrections
	s.mu.Lock()
	defer s.mu.Unlock()
	current := counter.Corrections()
	if s.failed() == nil && reflect.DeepEqual(current, s.onDisk) {
		return
	}
	err := d.writeCorrections(current)
	s.onDisk = current
	s.failure.Store(&err)
}

func (d *disk) writeCorrections(corrections []keylimit.Correction) error {
	if len(corrections) == 0 {
		return d.writes.Do(func() error { return os.RemoveAll(d.path(correctionsFile)) })
	}
	return d.stream(correctionsFile, func(file io.Writer, _ func()) error {
		return json.NewEncoder(file).Encode(savedCorrections{correctionsVersion, corrections})
	})
}

func (s *correctionsStore) failed() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// saveChangedCorrections saves the corrections soon after each change, since no other node has a copy.
func (k *Keys) saveChangedCorrections(ctx context.Context, r *run) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.counter.CorrectionsChanged():
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(correctionsDelay):
		}
		k.disk.saveCorrections(r.counter)
	}
}
