package change

import (
	"errors"
	"slices"

	"github.com/subak-io/subak/internal/epoch"
)

// ErrTrialUncounted refuses a trial in which the canary would admit what no allowance
// counts. Abandoning it could not take that back.
var ErrTrialUncounted = errors.New("a canary cannot try the removal of an allowance; apply that without a canary")

func dropsAllowance(before, after *epoch.Document) bool {
	for _, b := range before.Budgets {
		i := slices.IndexFunc(after.Budgets, func(x epoch.Budget) bool { return x.Name == b.Name })
		for _, a := range b.Allowances {
			if i < 0 || !slices.ContainsFunc(after.Budgets[i].Allowances, func(x epoch.Allowance) bool { return x.Per == a.Per }) {
				return true
			}
		}
	}
	return false
}
