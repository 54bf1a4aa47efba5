package policy

import "slices"

// Dropped returns the amounts in before whose period does not occur in a. These stop being enforced
// and counted when a replaces before. A block drops nothing, since it admits no request.
func (a Allowed) Dropped(before Allowed) []Amount {
	return slices.DeleteFunc(slices.Clone(before.Amounts), func(x Amount) bool {
		return a.Blocked || slices.ContainsFunc(a.Amounts, func(own Amount) bool { return own.Compare(x) == 0 })
	})
}

// Keeping returns a extended by the amounts that [Allowed.Dropped] reports.
func (a Allowed) Keeping(before Allowed) Allowed {
	a.Amounts = slices.SortedFunc(slices.Values(slices.Concat(a.Amounts, a.Dropped(before))), Amount.Compare)
	return a
}
