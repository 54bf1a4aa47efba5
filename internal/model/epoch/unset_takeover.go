package epoch

import "slices"

// A stored budget may have no takeover at all, whereas a file that mentions none asks for 0%. So the same file has
// two contents, and the stored one stays in force until the file is next deployed.

// WithoutZeroTakeover returns d as it is stored if its file mentions no takeover of 0%. The result may be d itself.
func (d *Document) WithoutZeroTakeover() *Document {
	return d.unsettingTakeover(func(Budget) bool { return true })
}

// WithoutTakeoverIn is like WithoutZeroTakeover, but only for the named budgets and their tenants.
func (d *Document) WithoutTakeoverIn(budgets []string) *Document {
	return d.unsettingTakeover(func(b Budget) bool {
		return slices.ContainsFunc(budgets, func(name string) bool { return budgetSubject(name) == b.subject() })
	})
}

// WithUnsetTakeoverOf is like WithoutZeroTakeover, but only for the budgets that have no takeover in present.
func (d *Document) WithUnsetTakeoverOf(present *Document) *Document {
	return d.unsettingTakeover(func(asked Budget) bool {
		b := present.budget(asked.Name)
		return b != nil && b.TakeoverPPM == nil
	})
}

func (d *Document) unsettingTakeover(selected func(Budget) bool) *Document {
	affected := func(b Budget) bool { return b.TakeoverPPM != nil && *b.TakeoverPPM == 0 && selected(b) }
	if !slices.ContainsFunc(d.Budgets, affected) {
		return d
	}
	out := d.Clone()
	for i, b := range out.Budgets {
		if affected(b) {
			out.Budgets[i].TakeoverPPM = nil
		}
	}
	return out
}
