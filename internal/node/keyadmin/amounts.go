package keyadmin

import (
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// An override replaces all amounts of its key. This file finds the amounts that an override would
// drop, and preserves them if the operator passes --keep.

// noPlan is the plan name that selects requests without a plan, unless a real plan has this name.
const noPlan = "default"

// currentAmounts returns the amounts that apply to the key under a plan. If an override blocks the
// key, it returns the amounts that would apply without the block.
func (s *subject) currentAmounts(plan string) policy.Allowed {
	s = s.counted()
	if allowed, _ := s.entry.AllowedFor(s.key, plan); !allowed.Blocked {
		return *allowed
	}
	return *s.entry.Configured(s.key, plan)
}

// possiblePlans returns the plans that the key may be on, with "" for no plan. A node does not
// store a key's plan, because each request names it.
func (s *subject) possiblePlans(given string) []string {
	if given != "" {
		return []string{given}
	}
	return append([]string{""}, slices.Sorted(maps.Keys(s.entry.Plans))...)
}

// dropped describes the key's current amounts, such as 1000/day, that would stop applying because
// the new limit next has no amount for their period.
func (s *subject) dropped(next config.NewAmounts, given string) (text []string) {
	usual := next.Dropped(s.currentAmounts(""))
	for _, plan := range s.possiblePlans(given) {
		for _, a := range next.Dropped(s.currentAmounts(plan)) {
			if plan == given {
				text = append(text, a.Format(s.entry.Unit))
			} else if !slices.Contains(usual, a) {
				text = append(text, a.Format(s.entry.Unit)+" of the plan "+plan)
			}
		}
	}
	return text
}

// keeping returns next extended by the key's current amounts for all other periods.
func (s *subject) keeping(next config.NewAmounts, given string) (all policy.Allowed, err error) {
	plans := slices.Sorted(maps.Keys(s.entry.Plans))
	whichPlan := "add --plan with " + yamlfile.OneOf(append(plans, noPlan))
	switch {
	case len(next.Allowed.Amounts) == 0:
		return all, refuse(web.ErrInvalid, "%s replaces all amounts, so none can be kept; fix: leave out --keep", next.Allowed)
	case given != "" && given != noPlan && !slices.Contains(plans, given) && s.entry.Source(s.key, given) == keylimit.FromDefault:
		return all, refuse(web.ErrInvalid, "%s has no such plan; fix: %s", s.name, whichPlan)
	}
	if all, err = next.Keeping(s.currentAmounts(given)); err != nil {
		return all, refuse(web.ErrInvalid, "%v", err)
	}
	for _, plan := range s.possiblePlans(given) {
		if !slices.Equal(next.Dropped(s.currentAmounts(plan)), next.Dropped(s.currentAmounts(given))) {
			return all, refuse(web.ErrInvalid, "the amounts to keep depend on the key's plan, which only its requests name; fix: %s", whichPlan)
		}
	}
	if len(all.Amounts) > policy.MaxAmounts {
		return all, refuse(web.ErrInvalid, "the key would have more than %d amounts; fix: name all that it is to have, without --keep", policy.MaxAmounts)
	}
	return all, nil
}
