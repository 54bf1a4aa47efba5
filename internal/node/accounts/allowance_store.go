package accounts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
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

// correctionTimeout is how long Correct waits for a majority of nodes to confirm a correction.
const correctionTimeout = 3 * time.Second

// Correct implements web.Backend.
func (a *Accounts) Correct(ctx context.Context, c api.Correction) (api.Corrected, error) {
	var budget string
	done, err := loop.Query(a.deps.Calls, func(t loop.Turn) (api.Corrected, error) {
		fits := slices.DeleteFunc(a.allowances(t), func(x api.Allowance) bool {
			// The operator may omit the budget and the period, and may give the tenant's ID or its name.
			budgetFits := c.Budget == "" || x.Budget == c.Budget
			periodFits := c.Per == "" || x.Per == c.Per
			tenantFits := x.Tenant == c.Tenant || c.Tenant != "" && x.Tenant == epoch.IDOf(c.Tenant).String()
			return !budgetFits || !periodFits || !tenantFits
		})
		switch {
		case len(fits) == 0 || t.Provisional:
			return api.Corrected{}, fmt.Errorf("%w: no such allowance; `subak top` lists them", web.ErrInvalid)
		case len(fits) > 1:
			return api.Corrected{}, fmt.Errorf("%w: %d allowances fit; name the budget, and day or month", web.ErrInvalid, len(fits))
		}
		x := fits[0]
		budget = budgetOfAllowance(t, &x)
		before, err := t.Core.Accounts().Correct(t.Now, budget, calendar.Period(x.Per), c.Used)
		if errors.Is(err, allowance.ErrOutOfRange) {
			return api.Corrected{}, fmt.Errorf("%w: %w", web.ErrInvalid, err)
		} else if err != nil {
			return api.Corrected{}, fmt.Errorf("%w: %w", web.ErrConflict, err)
		}
		a.deps.Log.Warn("an operator corrected the count of an allowance", "budget", x.Budget, "tenant", x.Tenant, "per", x.Per, "before", before, "now", c.Used)
		return api.Corrected{Budget: x.Budget, Unit: x.Unit, Per: x.Per, Amount: x.Amount, Before: before, Used: c.Used}, nil
	})
	for start := time.Now(); err == nil && !done.Confirmed && ctx.Err() == nil && time.Since(start) < correctionTimeout; time.Sleep(loop.PollEvery) {
		done.Confirmed = a.deps.Calls.Is(func(t loop.Turn) bool { return !t.Core.Accounts().Correcting(budget, calendar.Period(done.Per)) })
	}
	return done, err
}

// budgetOfAllowance returns the name under which the core holds the budget of an allowance. A
// tenant's allowance has an internal budget of its own, whose name differs from x.Budget.
func budgetOfAllowance(t loop.Turn, x *api.Allowance) string {
	for _, b := range t.Core.Budgets() {
		if of := b.Doc.Tenant; of != nil && of.Budget == x.Budget && epoch.IDOf(of.Name).String() == x.Tenant {
			return b.Name
		}
	}
	return x.Budget
}
