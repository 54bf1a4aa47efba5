package policy

import "slices"

// Dropped returns the amounts of before whose periods a lacks. They stop being enforced and counted
// when a takes its place. A block drops nothing, since it lets no request pass.
func (a Allowed) Dropped(before Allowed) []Amount {
	return slices.DeleteFunc(slices.Clone(before.Amounts), func(x Amount) bool {
		return a.Blocked || slices.ContainsFunc(a.Amounts, func(own Amount) bool { return own.Compare(x) == 0 })
	})
}

// Keeping returns a together with the amounts of before that it would drop.
func (a Allowed) Keeping(before Allowed) Allowed {
	a.Amounts = slices.SortedFunc(slices.Values(slices.Concat(a.Amounts, a.Dropped(before))), Amount.Compare)
	return a
}
