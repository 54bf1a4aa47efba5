package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// RequestOf returns what a source asks for with its file: the file's limits, but with each value in present that
// [epoch.Document.KeepsValue] keeps. file must be in canonical order. The overrides in its notes stay as they are.
func RequestOf(source epoch.Source, file, present *epoch.Document) (epoch.Request, error) {
	next := file.WithSizes(file.Sizes.Raised(nil)).Clone()
	overridden, values := slices.Clone(file.Notes.Overridden), present.LimitValues()
	for _, written := range file.LimitValues() {
		inForce, exists := epoch.FindLimit(values, written)
		earlier, keeps := present.KeepsValue(source, written)
		if !exists || !keeps || inForce.Unit != written.Unit {
			continue
		}
		if len(earlier) == 0 && inForce.Equivalent(written) { // not overridden, and the file already has the value in force
			continue
		}
		if i := slices.IndexFunc(present.Notes.Overridden, written.Equivalent); i >= 0 && present.Notes.Overridden[i].Period != written.Period {
			inForce.Period = written.Period // the period sets the burst, so the file asks for another burst
		}
		if err := next.SetValue(inForce); err != nil {
			return epoch.Request{}, fmt.Errorf("the cells of %s do not fit the %v that subak limit or another source has set", inForce.Subject(), inForce)
		}
		if _, noted := epoch.FindLimit(file.Notes.Overridden, written); !noted && len(earlier) > 0 && !earlier[0].Equal(inForce) {
			overridden = append(overridden, earlier...)
		}
	}
	keepTenantPeriods(next, file, present)
	next.Notes.Overridden = overridden
	return epoch.Request{Source: source, Declared: file.Declarations(), Asked: next}, nil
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

// overridesOver returns the overrides that outlast `subak apply`: those in the sections that c omits.
func (c *Config) overridesOver(present *epoch.Document) (kept []epoch.LimitValue) {
	for _, v := range present.Notes.Overridden {
		ofOmittedBudget := v.Budget != "" && c.keepsBudgets
		ofOmittedKeyLimit := v.KeyLimit != "" && c.keepsKeyLimits
		if ofOmittedBudget || ofOmittedKeyLimit {
			kept = append(kept, v)
		}
	}
	return kept
}
