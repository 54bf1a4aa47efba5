package accounts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// correctionTimeout is how long Correct waits for the members' counts, and again for a majority's confirmation.
// Both waits must fit in the command's default timeout.
const correctionTimeout = 2 * time.Second

// Correct implements web.Backend.
func (a *Accounts) Correct(ctx context.Context, c api.Correction) (done api.Corrected, err error) {
	var budget string
	awaitPeers(ctx, func() bool {
		done, err = loop.Query(a.deps.Calls, func(t loop.Turn) (api.Corrected, error) {
			x, err := a.allowanceOf(t, c)
			if err != nil {
				return api.Corrected{}, err
			}
			budget = budgetOfAllowance(t, &x)
			return a.setUsed(t, &x, budget, c.Used)
		})
		return !errors.Is(err, allowance.ErrUnreported) && !errors.Is(err, allowance.ErrNoMajority)
	})
	if err != nil {
		return done, err
	}
	done.Confirmed = awaitPeers(ctx, func() bool {
		return a.deps.Calls.Is(func(t loop.Turn) bool { return !t.Core.Accounts().Correcting(budget, calendar.Period(done.Per)) })
	})
	return done, nil
}

// awaitPeers calls try until it succeeds, for at most correctionTimeout.
func awaitPeers(ctx context.Context, try func() bool) bool {
	for start := time.Now(); !try(); time.Sleep(loop.PollEvery) {
		if ctx.Err() != nil || time.Since(start) >= correctionTimeout {
			return false
		}
	}
	return true
}

// allowanceOf returns the one allowance that a correction names.
func (a *Accounts) allowanceOf(t loop.Turn, c api.Correction) (api.Allowance, error) {
	fits := slices.DeleteFunc(a.allowances(t), func(x api.Allowance) bool {
		// The operator may omit the budget and the period, and may give the tenant's ID or its name.
		budgetFits := c.Budget == "" || x.Budget == c.Budget
		periodFits := c.Per == "" || x.Per == c.Per
		tenantFits := x.Tenant == c.Tenant || c.Tenant != "" && x.Tenant == epoch.IDOf(c.Tenant).String()
		return !budgetFits || !periodFits || !tenantFits
	})
	switch {
	case len(fits) == 0 || t.Provisional:
		return api.Allowance{}, fmt.Errorf("%w: no such allowance; `subak top` lists them", web.ErrInvalid)
	case len(fits) > 1:
		return api.Allowance{}, fmt.Errorf("%w: %d allowances fit; name the budget, and day or month", web.ErrInvalid, len(fits))
	}
	return fits[0], nil
}

func (a *Accounts) setUsed(t loop.Turn, x *api.Allowance, budget string, used int64) (api.Corrected, error) {
	before, err := t.Core.Accounts().Correct(t.Now, budget, calendar.Period(x.Per), used)
	if errors.Is(err, allowance.ErrOutOfRange) {
		return api.Corrected{}, fmt.Errorf("%w: %w", web.ErrInvalid, err)
	} else if err != nil {
		return api.Corrected{}, fmt.Errorf("%w: %w", web.ErrConflict, err)
	}
	a.deps.Log.Warn("an operator corrected the count of an allowance", "budget", x.Budget, "tenant", x.Tenant, "per", x.Per, "before", before, "now", used)
	return api.Corrected{Budget: x.Budget, Unit: x.Unit, Per: x.Per, Amount: x.Amount, Before: before, Used: used}, nil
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
