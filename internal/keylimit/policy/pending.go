package policy

import (
	"cmp"
	"reflect"
	"slices"
)

// WhilePending returns the limits to enforce while a canary tries a change from inForce to adopted,
// which may still be rolled back. A rollback cannot undo a key's usage, so a request must pass both
// versions (rule "limit-rises-last").
//
// The two versions are not merged here, because which of them is stricter can depend on the
// request, for example if plans or match conditions differ. The result limits has one version of
// each limit. For a limit that was modified, that is the new version, and outgoing has the old one.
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
		case old.Counting() != limits[i].Counting() && sharedCalendar(&old, &limits[i]) != "":
			limits[i] = old // the two versions' counts add up, so a request that paid both would count twice
		case !reflect.DeepEqual(old, limits[i]):
			uniteStatuses(&old, &limits[i])
			outgoing = append(outgoing, old)
		}
	}
	slices.SortStableFunc(limits, func(a, b Limit) int { return cmp.Compare(a.Name, b.Name) })
	return limits, outgoing
}

// uniteStatuses makes two versions of a limit count the statuses of both, if each has count_status.
// They then share their counts, and a request pays a shared count under only one of the versions.
func uniteStatuses(a, b *Limit) {
	if len(a.CountStatus) > 0 && len(b.CountStatus) > 0 {
		a.CountStatus = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.CountStatus, b.CountStatus))))
		b.CountStatus = a.CountStatus
	}
}

// AllowsMoreThan reports whether l is more permissive than o for some key or plan. It compares only the
// amounts, and not the requests to which the limits apply.
func (l *Limit) AllowsMoreThan(o *Limit) bool {
	if l.Shadow || o.Shadow {
		return !o.Shadow
	}
	concurrent := o.Concurrent > 0 && (l.Concurrent == 0 || l.Concurrent > o.Concurrent)
	return concurrent || l.Default.Raises(o.Default) ||
		raisesAny(l.Plans, o.Plans, l.Default, o.Default) || raisesAny(l.Keys, o.Keys, l.Default, o.Default)
}

// raisesAny reports whether some name is allowed more in now than in before. A name that one of them lacks
// has the corresponding default.
func raisesAny(now, before map[string]Allowed, nowDefault, beforeDefault Allowed) bool {
	for name, old := range before {
		a, listed := now[name]
		if !listed {
			a = nowDefault
		}
		if a.Raises(old) {
			return true
		}
	}
	for name, a := range now {
		if _, listed := before[name]; !listed && a.Raises(beforeDefault) {
			return true
		}
	}
	return false
}

// Raises reports whether a is more permissive than before: it unblocks the key, or raises or drops
// one of the amounts.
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
