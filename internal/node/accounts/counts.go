package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/calendar"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/node/loop"
	"github.com/subak-io/subak/internal/remedy"
	"github.com/subak-io/subak/internal/state"
	"github.com/subak-io/subak/internal/web"
)

// counts keeps the allowances' counts on disk. The loop owns it.
type counts struct {
	cfg     *config.Config
	dir     *state.Dir // nil until something is saved
	stored  *allowance.Stored
	saveErr error
}

// outdatedFile is the last saved state of the allowances, once the node has gone on without
// saving. Older versions do not find it, and start like a node without a disk.
const outdatedFile = "outdated.json"

func (c *counts) path() string { return filepath.Join(c.cfg.Cluster.DataDir, "allowances") }

func (c *counts) open() (err error) {
	if c.dir == nil {
		c.dir, err = state.Open(c.path(), c.cfg.Cluster.Name, c.cfg.Node.Name)
	}
	return err
}

func (c *counts) load() error {
	if _, err := os.Stat(c.path()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	err := c.open()
	if err == nil {
		_, err = c.dir.Load(&c.stored)
	}
	if errors.Is(err, state.ErrTorn) {
		c.stored = nil // NoteFaults raises the alarm
	} else if err != nil {
		return remedy.DataDir(err)
	}
	if s := (&allowance.Stored{Outdated: true}); c.stored == nil && c.dir.LoadAside(outdatedFile, s) {
		c.stored = s
	}
	return nil
}

// save is [allowance.Config].Save.
func (c *counts) save(s allowance.Stored) error {
	if c.saveErr = c.open(); c.saveErr == nil {
		c.saveErr = c.dir.Save(s)
	}
	c.stored, s.Outdated = &s, c.saveErr != nil // the next core must not take it for saved
	return c.saveErr
}

// setAside is [allowance.Config].SetAside. It needs no free space.
func (c *counts) setAside() error {
	if c.dir == nil {
		return nil // nothing was ever saved
	}
	if err := c.dir.SetAside(outdatedFile); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (c *counts) close() (err error) {
	if c.saveErr != nil {
		err = remedy.DataDir(fmt.Errorf("the allowances were not saved, so a restart loses as much as after a crash: %w", c.saveErr))
	}
	if c.dir == nil {
		return err
	}
	return errors.Join(err, c.dir.Close())
}

// NoteFaults reports the files that were torn or missing at the start: those of the counts, and
// those of the node's own state in dir.
func (a *Accounts) NoteFaults(t loop.Turn, dir *state.Dir) {
	const mended = "cluster.data_dir: a file was torn or missing; nothing is lost, because its spare stood in"
	ledger := dir.Fault()
	switch {
	case ledger.Lost:
		a.deps.Mishaps.Loss(fmt.Sprintf("%v, and no spare is left: this node has forgotten the configuration in force. "+
			"Without peers that remember it, what `subak apply` had changed is undone; fix: check `subak status`, and apply it again", ledger.Err))
	case ledger.Err != nil:
		a.deps.Log.Warn(mended, "err", ledger.Err)
	}
	var err error
	if a.counts.dir != nil {
		err = a.counts.dir.Fault().Err
	}
	// The allowances of a remembered epoch have been saved, even if their whole directory is gone.
	remembered := dir.Found() && slices.ContainsFunc(t.Core.Budgets(), func(b *core.Budget) bool { return b.Allowance() != nil })
	switch {
	case a.counts.stored != nil && a.counts.stored.Outdated:
		a.deps.Mishaps.Loss("this node could not save the allowances before it stopped, and has forgotten what was spent since. " +
			"Without peers that remember it, that can be spent again; fix: check the counts in `subak top`")
	case a.counts.stored == nil && (err != nil || remembered):
		a.deps.Mishaps.Loss(fmt.Sprintf("%v, and no spare is left: this node has forgotten what was spent of the allowances. "+
			"Without peers that remember it, they can be spent again; fix: check the counts in `subak top`",
			cmp.Or(err, fmt.Errorf("the state in %s is missing", a.counts.path()))))
	case err != nil:
		a.deps.Log.Warn(mended, "err", err)
	}
}

// CountsMax bounds one handover of the counts.
const CountsMax = time.Second

// HandOverCounts waits until the members know what this node has spent, for at most CountsMax.
func (a *Accounts) HandOverCounts() {
	deadline := time.Now().Add(CountsMax)
	for !a.deps.Calls.Is(func(t loop.Turn) bool { return t.Core.Accounts().HandedOver() }) {
		if time.Now().After(deadline) {
			a.deps.Log.Warn("leaving: the members have not confirmed what this node spent of the allowances; its reserves may count as spent")
			return
		}
		time.Sleep(loop.HandoverPoll)
	}
}

// correctionPatience bounds the wait for a majority to have a correction.
const correctionPatience = 3 * time.Second

// Correct implements web.Backend.
func (a *Accounts) Correct(ctx context.Context, c api.Correction) (api.Corrected, error) {
	var budget string
	done, err := loop.Answer(a.deps.Calls, func(t loop.Turn) (api.Corrected, error) {
		fits := slices.DeleteFunc(a.allowances(t), func(x api.Allowance) bool {
			return c.Budget != "" && x.Budget != c.Budget || c.Per != "" && x.Per != c.Per ||
				x.Tenant != c.Tenant && (c.Tenant == "" || x.Tenant != epoch.IDOf(c.Tenant).String())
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
	for start := time.Now(); err == nil && !done.Confirmed && ctx.Err() == nil && time.Since(start) < correctionPatience; time.Sleep(loop.PollEvery) {
		done.Confirmed = a.deps.Calls.Is(func(t loop.Turn) bool { return !t.Core.Accounts().Correcting(budget, calendar.Period(done.Per)) })
	}
	return done, err
}

// budgetOfAllowance returns the core's name for the budget of an allowance.
func budgetOfAllowance(t loop.Turn, x *api.Allowance) string {
	for _, b := range t.Core.Budgets() {
		if of := b.Doc.Tenant; of != nil && of.Budget == x.Budget && epoch.IDOf(of.Name).String() == x.Tenant {
			return b.Name
		}
	}
	return x.Budget
}
