package keylimit

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// AddOutgoing gives entries the versions that [policy.WhilePending] has returned for them, and returns l.
// Call it before l is put in force.
func (l *Limits) AddOutgoing(outgoing []policy.Limit) *Limits {
	for _, e := range l.Entries {
		if i := slices.IndexFunc(outgoing, func(o policy.Limit) bool { return o.Name == e.Name }); i >= 0 {
			e.Outgoing = NewLimits(outgoing[i:i+1], e.env).Entries[0]
		}
	}
	return l
}

// Stricter returns the version of the limit to show for a key: the outgoing one if the change raises
// what the key may use.
func (e *Entry) Stricter(key Key, plan string) *Entry {
	if o := e.Outgoing; o != nil && e.Configured(key, plan).Raises(*o.Configured(key, plan)) {
		return o
	}
	return e
}

// MergeCharges removes the claims from an index on whose count an earlier claim has too, so that a request
// pays each count once. The earlier claim gets the lower amounts of the two.
func MergeCharges(charges []Charge, from int) []Charge {
	kept := charges[:from]
	for _, c := range charges[from:] {
		i := slices.IndexFunc(charges[:from], func(earlier Charge) bool { return earlier.ID == c.ID })
		if i < 0 {
			kept = append(kept, c)
			continue
		}
		both := &charges[i]
		burst := min(both.Rule.Burst, c.Rule.Burst)
		if c.Rule.Limit < both.Rule.Limit {
			*both = c
		}
		if both.Rule.Burst = burst; both.Rule.Estimated {
			both.Cost = min(both.Cost, both.Rule.Most())
		}
	}
	return kept
}
