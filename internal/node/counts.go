package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/calendar"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/web"
)

// This file is the shell's part of keeping the allowances' counts; package allowance decides.

// handOverAllowances waits until the members have this node's last claims, or until a deadline.
func (n *Node) handOverAllowances(deadline time.Time) {
	for !n.askCore(func(int64) bool { return n.core.CountsHandedOver() }) {
		if time.Now().After(deadline) {
			n.log.Warn("leaving: the members have not confirmed what this node spent of the allowances; its reserves may count as spent")
			return
		}
		time.Sleep(handoverPoll)
	}
}

// outdatedFile is the last saved state of the allowances, once the node has gone on without
// saving. Older versions do not find it, and start like a node without a disk.
const outdatedFile = "outdated.json"

// setAllowancesAside is [allowance.Config].SetAside. It needs no free space.
func (n *Node) setAllowancesAside() error {
	if n.accounts.allowances == nil {
		return nil // nothing was ever saved
	}
	if err := n.accounts.allowances.SetAside(outdatedFile); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// correctionPatience bounds the wait for a majority to have a correction.
const correctionPatience = 3 * time.Second

// Correct implements web.Corrector.
func (n *Node) Correct(ctx context.Context, c api.Correction) (api.Corrected, error) {
	var budget string
	done, err := answered(n, func(now int64) (api.Corrected, error) {
		fits := slices.DeleteFunc(n.allowances(now), func(a api.Allowance) bool {
			return c.Budget != "" && a.Budget != c.Budget || c.Per != "" && a.Per != c.Per ||
				a.Tenant != c.Tenant && (c.Tenant == "" || a.Tenant != epoch.IDOf(c.Tenant).String())
		})
		switch {
		case len(fits) == 0 || n.joiner != nil:
			return api.Corrected{}, fmt.Errorf("%w: no such allowance; `subak top` lists them", web.ErrInvalid)
		case len(fits) > 1:
			return api.Corrected{}, fmt.Errorf("%w: %d allowances fit; name the budget, and day or month", web.ErrInvalid, len(fits))
		}
		a := fits[0]
		budget = n.budgetOfAllowance(&a)
		before, err := n.core.CorrectCount(now, budget, calendar.Period(a.Per), c.Used)
		if errors.Is(err, allowance.ErrOutOfRange) {
			return api.Corrected{}, fmt.Errorf("%w: %w", web.ErrInvalid, err)
		} else if err != nil {
			return api.Corrected{}, fmt.Errorf("%w: %w", web.ErrConflict, err)
		}
		n.log.Warn("an operator corrected the count of an allowance", "budget", a.Budget, "tenant", a.Tenant, "per", a.Per, "before", before, "now", c.Used)
		return api.Corrected{Budget: a.Budget, Unit: a.Unit, Per: a.Per, Amount: a.Amount, Before: before, Used: c.Used}, nil
	})
	for start := time.Now(); err == nil && !done.Confirmed && ctx.Err() == nil && time.Since(start) < correctionPatience; time.Sleep(pollEvery) {
		done.Confirmed = n.askCore(func(int64) bool { return !n.core.CorrectingCount(budget, calendar.Period(done.Per)) })
	}
	return done, err
}

// budgetOfAllowance returns the core's name for the budget of an allowance. Loop only.
func (n *Node) budgetOfAllowance(a *api.Allowance) string {
	for _, b := range n.core.Budgets() {
		if of := b.Doc.Tenant; of != nil && of.Budget == a.Budget && epoch.IDOf(of.Name).String() == a.Tenant {
			return b.Name
		}
	}
	return a.Budget
}
