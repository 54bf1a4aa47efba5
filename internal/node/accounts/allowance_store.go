package accounts

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/state"
)

// allowanceStore stores the allowance counts on disk. The main loop owns it.
type allowanceStore struct {
	cfg     *config.Config
	volume  *volume.Volume
	dir     *state.Dir // nil until something is saved
	stored  *allowance.Stored
	saveErr error

	// These fields may be read from other goroutines.
	onDisk atomic.Bool
	until  atomic.Int64 // Unix time at which the last day or month with a nonzero count ends, or 0
	// granted is set while the node has units to spend, which proves that it has the cluster's counts.
	granted atomic.Bool
}

// outdatedFile is the name to which the allowance state file is renamed when the node keeps
// spending although it cannot save, so that the stale counts are not mistaken for current ones.
const outdatedFile = "outdated.json"

func (c *allowanceStore) path() string { return filepath.Join(c.cfg.Cluster.DataDir, "allowances") }

func (c *allowanceStore) open() (err error) {
	if c.dir == nil {
		c.dir, err = state.OpenOn(c.volume, c.path(), c.cfg.Cluster.Name, c.cfg.Node.Name)
	}
	return err
}

func (c *allowanceStore) load(log *slog.Logger) (found durable.Loaded, err error) {
	if _, err := os.Stat(c.path()); errors.Is(err, os.ErrNotExist) {
		return found, nil
	}
	if err = c.open(); err == nil {
		_, err = c.dir.Load(&c.stored)
	}
	if errors.Is(err, state.ErrTorn) {
		c.stored = nil
	} else if err != nil {
		return found, config.DataDirError(err)
	}
	if s := (&allowance.Stored{Outdated: true}); c.stored == nil && c.dir.LoadAside(outdatedFile, s) {
		c.stored = s
	}
	switch fault := c.dir.Fault().Err; {
	case c.stored != nil && c.stored.Outdated:
		found.Damage = errors.New("the node could not save them before it stopped, and has lost the count of what was spent since")
	case c.stored == nil && fault != nil:
		found.Damage = fmt.Errorf("%w, and no intact backup copy is left", fault)
	case fault != nil:
		log.Warn("cluster.data_dir: a file was torn or missing; nothing is lost, because its backup copy was used", "err", fault)
	}
	found.Found = c.stored != nil
	c.onDisk.Store(found.Found)
	return found, nil
}

// save implements [allowance.Config].Save.
func (c *allowanceStore) save(s allowance.Stored) error {
	if c.saveErr = c.open(); c.saveErr == nil {
		c.saveErr = c.dir.Save(s)
	}
	if c.saveErr == nil {
		c.onDisk.Store(true)
	}
	c.stored = &s
	s.Outdated = c.saveErr != nil // the next core must not assume that this state is on disk
	return c.saveErr
}

// setAside implements [allowance.Config].SetAside. It works on a full disk.
func (c *allowanceStore) setAside() error {
	if c.dir == nil {
		return nil // nothing was ever saved
	}
	if err := c.dir.SetAside(outdatedFile); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (c *allowanceStore) close() (err error) {
	if c.saveErr != nil {
		err = config.DataDirError(fmt.Errorf("the allowances were not saved, so a restart loses as much as after a crash: %w", c.saveErr))
	}
	if c.dir == nil {
		return err
	}
	return errors.Join(err, c.dir.Close())
}
