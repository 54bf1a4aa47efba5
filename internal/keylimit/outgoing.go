package keylimit

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// AddOutgoing attaches the old versions of limits, which stay enforced while a configuration change
// is pending, to their entries (see [Entry.Outgoing] and [policy.WhilePending]). It returns l, and
// must be called before requests can see l.
func (l *Limits) AddOutgoing(outgoing []policy.Limit) *Limits {
	for _, e := range l.Entries {
		if i := slices.IndexFunc(outgoing, func(o policy.Limit) bool { return o.Name == e.Name }); i >= 0 {
			e.Outgoing = NewLimits(outgoing[i:i+1], e.env).Entries[0]
		}
	}
	return l
}

// Stricter returns the version of the limit to display for a key while a configuration change is
// pending: the old version if the change raises the key's amounts, and otherwise e.
func (e *Entry) Stricter(key Key, plan string) *Entry {
	if o := e.Outgoing; o != nil && e.Configured(key, plan).Raises(*o.Configured(key, plan)) {
		return o
	}
	return e
}

// MergeCharges removes each charge in charges[from:] that refers to the same count as a charge in
// charges[:from], so that a request pays each count once. The remaining charge gets the lower limit
// and the lower burst of the two, and the longer ban.
func MergeCharges(charges []Charge, from int) []Charge {
	kept := charges[:from]
	for _, c := range charges[from:] {
		i := slices.IndexFunc(charges[:from], func(earlier Charge) bool { return earlier.ID == c.ID })
		if i < 0 {
			kept = append(kept, c)
			continue
		}
		both := &charges[i]
		both.direct = mergeDirect(both.direct, c.direct)
		c.direct = both.direct
		burst := min(both.Rule.Burst, c.Rule.Burst)
		if lower := c.Rule.Limit < both.Rule.Limit; lower && both.InClass() { // the new version's classes still apply
			both.Rule, both.Amount = c.Rule, c.Amount
		} else if lower {
			*both = c
		}
		both.Rule.Burst = burst
		if both.Rule.Estimated {
			both.Cost = min(both.Cost, both.Rule.Capacity())
		}
	}
	return kept
}
