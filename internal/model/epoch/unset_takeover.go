package epoch

import "slices"

// A budget has either a takeover or none, and a file that mentions none asks for 0%. The two differ in whether a
// stopping node hands its base over. A budget has none in two cases:
//
//   - With nodes: auto. A stopping node leaves the roster there, and votes would only slow the replacement of machines.
//   - It was stored so. It stays so until its file is next deployed.

// WithoutZeroTakeover returns d with no takeover in place of 0%. Like all functions here, it may return d itself.
func (d *Document) WithoutZeroTakeover() *Document {
	return d.withHandovers(func(*Budget) bool { return false })
}

func (d *Document) withZeroTakeover() *Document {
	return d.withHandovers(func(*Budget) bool { return true })
}

// WithZeroTakeoverExcept returns d with no takeover in the named budgets and their tenants, and 0% in the others. Like
// all functions here, it leaves higher values alone.
func (d *Document) WithZeroTakeoverExcept(budgets []string) *Document {
	return d.withHandovers(func(b *Budget) bool {
		return !slices.ContainsFunc(budgets, func(name string) bool { return budgetSubject(name) == b.subject() })
	})
}

// WithUnsetTakeoverOf returns d with present's choice between 0% and none, in the budgets that both have.
func (d *Document) WithUnsetTakeoverOf(present *Document) *Document {
	return d.withHandovers(func(b *Budget) bool {
		if stored := present.budget(b.Name); stored != nil && !stored.hasSoftPart() {
			b = stored
		}
		return b.TakeoverPPM != nil
	})
}

// WithoutNewHandovers returns d, which has nodes: auto, with 0% only in the budgets that have it so in present.
func (d *Document) WithoutNewHandovers(present *Document) *Document {
	return d.withHandovers(func(b *Budget) bool {
		stored := present.budget(b.Name)
		hadZero := present.Auto != nil && stored != nil && stored.TakeoverPPM != nil && !stored.hasSoftPart()
		return hadZero && b.TakeoverPPM != nil
	})
}

func (b *Budget) hasSoftPart() bool { return b.TakeoverPPM != nil && *b.TakeoverPPM > 0 }

// withHandovers gives each budget without a soft part a takeover of 0% if wanted says so, and otherwise none.
func (d *Document) withHandovers(wanted func(*Budget) bool) *Document {
	out := d
	for i := range d.Budgets {
		b := &d.Budgets[i]
		if b.hasSoftPart() || wanted(b) == (b.TakeoverPPM != nil) {
			continue
		}
		if out == d {
			out = d.Clone()
		}
		out.Budgets[i].TakeoverPPM = nil
		if b.TakeoverPPM == nil {
			out.Budgets[i].TakeoverPPM = new(int64)
		}
	}
	return out
}
