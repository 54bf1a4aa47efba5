package epoch

import "slices"

// RenamedIn returns the names in d of the budgets that a source's file has under another name, by their names in the
// file. While a new name is being deployed, either side may have the newer one.
//
// A file cannot state a rename. So a budget that only the file has is paired with one that only d has, if the two
// have the same limit or else the same unit, and neither has another such match.
func (d *Document) RenamedIn(source Source, file *Document) map[string]string {
	onlyInFile := file.budgetsMissingIn(d)
	onlyHere := slices.DeleteFunc(d.budgetsMissingIn(file), func(b *Budget) bool { return !d.isOnlyOf(source, b) })
	sameUnit := func(a, b *Budget) bool { return a.Unit == b.Unit }
	sameLimit := func(a, b *Budget) bool { return sameUnit(a, b) && a.Spec.Budget == b.Spec.Budget }
	names := map[string]string{}
	for _, alike := range []func(a, b *Budget) bool{sameLimit, sameUnit} {
		matches := func(b *Budget, among []*Budget) []*Budget {
			return slices.DeleteFunc(slices.Clone(among), func(other *Budget) bool { return !alike(b, other) })
		}
		for _, b := range slices.Clone(onlyInFile) {
			if here := matches(b, onlyHere); len(here) == 1 && len(matches(here[0], onlyInFile)) == 1 {
				names[b.Name] = here[0].Name
				onlyInFile = slices.DeleteFunc(onlyInFile, func(x *Budget) bool { return x == b })
				onlyHere = slices.DeleteFunc(onlyHere, func(x *Budget) bool { return x == here[0] })
			}
		}
	}
	return names
}

// budgetsMissingIn returns the budgets whose names other lacks. It omits the limits of tenants.
func (d *Document) budgetsMissingIn(other *Document) (budgets []*Budget) {
	names := map[string]bool{}
	for i := range other.Budgets {
		names[other.Budgets[i].Name] = true
	}
	for i := range d.Budgets {
		if b := &d.Budgets[i]; b.Tenant == nil && !names[b.Name] {
			budgets = append(budgets, b)
		}
	}
	return budgets
}

// isOnlyOf reports whether no other source has declared a budget. One of unknown source counts as the operators'.
func (d *Document) isOnlyOf(source Source, b *Budget) bool {
	declaring := d.Notes.Sources.Declaring(b.subject())
	if len(declaring) == 0 {
		return !source.IsProgram()
	}
	return slices.Equal(declaring, []Source{source})
}
