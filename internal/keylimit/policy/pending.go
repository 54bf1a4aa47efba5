package policy

import (
	"cmp"
	"reflect"
	"slices"
)

// WhilePending returns the limits to apply while a change from inForce to adopted may still be abandoned.
// What a key spends stays spent, so it may use only what both allow (rule "limit-rises-last").
//
// Whether a change raises a limit can depend on the request, as when a plan or a match differs. So the two
// versions are not combined here. limits has one version for each name, and outgoing has the version in
// force of those that a request must pass in both versions.
func WhilePending(inForce, adopted []Limit) (limits, outgoing []Limit) {
	limits = slices.Clone(adopted)
	for _, old := range inForce {
		switch i := slices.IndexFunc(limits, func(l Limit) bool { return l.Name == old.Name }); {
		//mutant:limit-rises-last set true
		case old.Shadow:
		case i < 0:
			limits = append(limits, old)
		case limits[i].Shadow:
			limits[i] = old
		case !reflect.DeepEqual(old, limits[i]):
			outgoing = append(outgoing, old)
		}
	}
	slices.SortStableFunc(limits, func(a, b Limit) int { return cmp.Compare(a.Name, b.Name) })
	return limits, outgoing
}

// Raises reports whether a lifts a block of before, or raises or drops one of its amounts.
func (a Allowed) Raises(before Allowed) bool {
	if a.Blocked || before.Blocked {
		return !a.Blocked
	}
	return slices.ContainsFunc(before.Amounts, func(old Amount) bool {
		return !slices.ContainsFunc(a.Amounts, func(x Amount) bool {
			return x.Period == old.Period && x.Calendar == old.Calendar && x.Units <= old.Units
		})
	})
}
