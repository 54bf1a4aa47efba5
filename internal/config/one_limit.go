package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

// ErrNoSuchLimit means that neither a budget nor a key limit has the name given to [WithLimit].
var ErrNoSuchLimit = errors.New("no budget or key limit has the name")

// WithLimit returns a copy of present in which one budget, or else one key limit, has new amounts. The
// result is what editing that limit in the file would give, if the file has its reserves as percentages.
// present must have Sizes. Each error ends with its fix.
func WithLimit(present *epoch.Document, name string, amounts []string) (next *epoch.Document, warnings []string, err error) {
	next = present.Clone()
	budget := slices.IndexFunc(next.Budgets, func(b epoch.Budget) bool { return b.Name == name && b.Tenant == nil })
	keyLimit := slices.IndexFunc(next.KeyLimits, func(l policy.Limit) bool { return l.Name == name })
	switch {
	case budget >= 0:
		err = setBudgetLimit(next, &next.Budgets[budget], amounts)
	case keyLimit >= 0:
		next.KeyLimits = slices.Clone(next.KeyLimits)
		err = setKeyLimit(&next.KeyLimits[keyLimit], amounts)
	default:
		return nil, nil, fmt.Errorf("%w %q; fix: %s", ErrNoSuchLimit, name, yamlfile.Suggestion(name, limitNames(present)))
	}
	if bad, ok := errors.AsType[*yamlfile.ValueError](err); ok {
		err = fmt.Errorf("%s: %s; fix: %s", name, bad.What, bad.Fix)
	}
	if err != nil {
		return nil, nil, err
	}
	if budget >= 0 && keyLimit >= 0 {
		warnings = append(warnings, fmt.Sprintf("this changes the budget %s; the key limit of that name stays as it is", name))
	}
	for _, text := range amounts {
		if w := yamlfile.NumberWarning(text); w != "" {
			warnings = append(warnings, w)
		}
	}
	return next, warnings, nil
}

func limitNames(d *epoch.Document) (names []string) {
	for _, b := range d.Budgets {
		if b.Tenant == nil {
			names = append(names, b.Name)
		}
	}
	for _, l := range d.KeyLimits {
		names = append(names, l.Name)
	}
	return names
}

func setBudgetLimit(d *epoch.Document, b *epoch.Budget, amounts []string) error {
	limit, err := parseBudgetLimit(b, amounts)
	if err != nil {
		return err
	}
	return setBudgetRate(d, b, limit)
}

// setBudgetRate changes the limit of b, a budget of d, and everything that is derived from it.
func setBudgetRate(d *epoch.Document, b *epoch.Budget, limit Limit) error {
	before := b.Spec.Budget
	if err := scaleReserves(b, limit.Rate, partsInFile(d, b)); err != nil {
		return err
	}
	d.Sizes = maps.Clone(d.Sizes)
	size := d.Sizes[b.Name]
	size.Period = limit.Period
	d.Sizes[b.Name] = size
	for i := range d.Budgets {
		t := &d.Budgets[i]
		if t.Tenant == nil || t.Tenant.Budget != b.Name || len(t.Allowances) == 0 {
			continue
		}
		// A tenant that has only allowances gets a copy of the budget's limit. Written tells it from one
		// whose own limit happens to be the same.
		own := d.Sizes[t.Name].Written || t.Spec.Budget != before
		if !own {
			t.Spec.Budget, t.Spec.Classes[0].Reservation = limit.Rate, limit.Rate
			t.Tenant.Period = limit.Period
		}
		d.Sizes[t.Name] = epoch.Size{Written: own && t.Spec.Budget == limit.Rate}
	}
	d.Canonical()
	return nil
}

func parseBudgetLimit(b *epoch.Budget, amounts []string) (limit Limit, err error) {
	example := "write one rate above 0, such as " + Amount{b.Spec.Budget, Unit(b.Unit)}.String()
	if len(amounts) != 1 {
		return limit, yamlfile.Wrong("a budget has one limit", example)
	}
	switch err := limit.UnmarshalText([]byte(amounts[0])); {
	case err != nil:
		return limit, err
	case limit.Rate == 0:
		return limit, yamlfile.Wrong("a limit of 0 would never admit anything", example)
	case limit.Unit != Unit(b.Unit):
		return limit, yamlfile.Wrong(fmt.Sprintf("%q is not in %s", amounts[0], cmp.Or(b.Noun(), "requests")), example)
	}
	return limit, nil
}

// scaleReserves sets the limit of b, of which each class keeps its part.
func scaleReserves(b *epoch.Budget, limit allocator.Rate, parts []int64) error {
	reserves, err := allocator.LargestRemainder(limit, parts)
	if err != nil {
		return err
	}
	b.Spec.Budget = limit
	for k := range b.Spec.Classes {
		b.Spec.Classes[k].Reservation = reserves[k]
	}
	for k, floors := range b.Spec.Floors {
		var sum allocator.Rate
		for _, floor := range floors {
			sum += floor
		}
		if sum > reserves[k] {
			what := fmt.Sprintf("the floors of class %s add up to %v, more than its new reserve", b.Spec.Classes[k].Name, Amount{sum, Unit(b.Unit)})
			return yamlfile.Wrong(what, "write a higher limit, or lower the limit and the cells in the file, and run subak apply")
		}
	}
	return nil
}

// partsOfClasses returns weights in proportion to the reserves. An epoch stores only rounded rates, and
// scaling those would let errors add up. So it looks for the shortest percentages that give these rates.
func partsOfClasses(limit allocator.Rate, reserves []allocator.Rate) []int64 {
	parts := make([]int64, len(reserves))
	for whole := 100.0; whole <= float64(Whole); whole *= 10 {
		for k, r := range reserves {
			parts[k] = int64(math.Round(whole * float64(r) / float64(limit)))
		}
		if again, err := allocator.LargestRemainder(limit, parts); err == nil && slices.Equal(again, reserves) {
			return parts
		}
	}
	for k, r := range reserves {
		parts[k] = int64(r)
	}
	return parts
}

// setKeyLimit replaces default amounts of l by those with the same period. It neither adds nor removes a
// period, because that would start or end a count, and the same command could not undo it.
func setKeyLimit(l *policy.Limit, amounts []string) error {
	allowed, err := ParseKeyAllowed(l.Unit, amounts...)
	if err != nil {
		return err
	}
	if len(allowed.Amounts) == 0 || len(l.Default.Amounts) == 0 || len(l.Default.Dropped(allowed)) > 0 {
		return yamlfile.Wrong(fmt.Sprintf("the limit is %s, and only its amounts can change here", l.Default.Format(l.Unit)),
			"write an amount above 0 for one of its periods; for any other change, edit the file and run subak apply")
	}
	l.Default = allowed.Keeping(l.Default)
	return nil
}
