package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

// KeepOverrides returns what reloading a file asks for: a copy of file, with each limit that `subak limit` has
// set in present, if file still has the value that the command replaced. file must be in canonical order.
func KeepOverrides(file, present *epoch.Document) (*epoch.Document, error) {
	next := file.WithSizes(file.Sizes.Raised(nil)).Clone()
	next.KeyLimits = slices.Clone(next.KeyLimits)
	for _, replaced := range present.Notes.Overridden {
		written, _ := file.ValueOf(replaced)
		inForce, exists := present.ValueOf(replaced)
		if !exists || !written.Equivalent(replaced) {
			continue
		}
		if written.Period != replaced.Period { // the period sets the burst, so the file asks for another burst
			inForce.Period = written.Period
		}
		if err := setValue(next, inForce); err != nil {
			return nil, fmt.Errorf("the cells of %s do not fit the %v that subak limit set", inForce.Subject(), inForce)
		}
	}
	keepTenantPeriods(next, file, present)
	next.NoteOverrides(file)
	return next, nil
}

// keepTenantPeriods copies from present the periods of the tenants' limits that follow an overridden limit. A
// budget with an explicit burst of one second stores the period of its limit nowhere else.
func keepTenantPeriods(next, file, present *epoch.Document) {
	for i, b := range next.Budgets {
		if b.Tenant == nil || b.Spec.Budget == file.Budgets[i].Spec.Budget {
			continue
		}
		for _, p := range present.Budgets {
			if p.Name == b.Name && p.Tenant != nil && p.Spec.Budget == b.Spec.Budget {
				b.Tenant.Period = p.Tenant.Period
			}
		}
	}
}

// setValue changes a limit that d has.
func setValue(d *epoch.Document, v epoch.LimitValue) error {
	if i := slices.IndexFunc(d.Budgets, func(b epoch.Budget) bool { return b.Name == v.Budget }); i >= 0 {
		return setBudgetRate(d, &d.Budgets[i], Limit{Amount: Amount{Rate: v.Rate}, Period: v.Period})
	}
	i := slices.IndexFunc(d.KeyLimits, func(l policy.Limit) bool { return l.Name == v.KeyLimit })
	d.KeyLimits[i].Default = policy.Allowed{Amounts: []policy.Amount{v.Amount}}.Keeping(d.KeyLimits[i].Default)
	return nil
}

// partsInFile returns weights in proportion to the reserves of b, a budget of d. If b's limit is overridden, it
// prefers the reserves from which b's were scaled, so that several overrides give the same result as the last alone.
func partsInFile(d *epoch.Document, b *epoch.Budget) []int64 {
	for _, file := range d.Notes.Overridden {
		if file.Budget != b.Name {
			continue
		}
		parts := partsOfClasses(file.Rate, file.Reserves)
		if scaled, err := allocator.LargestRemainder(b.Spec.Budget, parts); err == nil && slices.Equal(scaled, b.Reserves()) {
			return parts
		}
	}
	return partsOfClasses(b.Spec.Budget, b.Reserves())
}

// overridesOver returns the overrides that outlast `subak apply`: those in the sections that c omits.
func (c *Config) overridesOver(present *epoch.Document) (kept []epoch.LimitValue) {
	for _, v := range present.Notes.Overridden {
		if v.Budget != "" && c.keepsBudgets || v.KeyLimit != "" && c.keepsKeyLimits {
			kept = append(kept, v)
		}
	}
	return kept
}
