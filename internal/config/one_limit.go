package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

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
		return nil, nil, noSuchLimit(present, name)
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

// ValuesSetBy returns the values of next, a result of [WithLimit], that its name and amounts have set.
func ValuesSetBy(next *epoch.Document, name string, amounts []string) []epoch.LimitValue {
	if v, ok := next.ValueOf(epoch.LimitValue{Budget: name}); ok {
		return []epoch.LimitValue{v}
	}
	l := &next.KeyLimits[slices.IndexFunc(next.KeyLimits, func(l policy.Limit) bool { return l.Name == name })]
	allowed, _ := parseDefault(l, amounts) // WithLimit has accepted them
	return slices.DeleteFunc(next.LimitValues(), func(v epoch.LimitValue) bool {
		return v.KeyLimit != name || !slices.Contains(allowed.Amounts, v.Amount)
	})
}

// CheckLimitName returns an [ErrNoSuchLimit] unless a budget or key limit has the name.
func CheckLimitName(d *epoch.Document, name string) error {
	if slices.Contains(limitNames(d), name) {
		return nil
	}
	return noSuchLimit(d, name)
}

func noSuchLimit(d *epoch.Document, name string) error {
	return fmt.Errorf("%w %q; fix: %s", ErrNoSuchLimit, name, yamlfile.Suggestion(name, limitNames(d)))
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
	err = d.SetValue(epoch.LimitValue{Budget: b.Name, Rate: limit.Rate, Period: limit.Period})
	if floors, ok := errors.AsType[*epoch.FloorsError](err); ok {
		what := fmt.Sprintf("the floors of class %s add up to %v, more than its new reserve", floors.Class, Amount{floors.Sum, Unit(b.Unit)})
		return yamlfile.Wrong(what, "write a higher limit, or lower the limit and the cells in the file, and run subak apply")
	}
	return err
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

// setKeyLimit replaces default amounts of l by those with the same period. It neither adds nor removes a
// period, because that would start or end a count, and the same command could not undo it.
func setKeyLimit(l *policy.Limit, amounts []string) error {
	allowed, err := parseDefault(l, amounts)
	if err != nil {
		return err
	}
	if len(allowed.Amounts) == 0 || len(l.Default.Amounts) == 0 || len(l.Default.Dropped(allowed)) > 0 {
		return yamlfile.Wrong(fmt.Sprintf("the limit is %s, and only its amounts can change here", l.Default.Format(l.Unit)),
			"write an amount above 0 for one of its periods, such as 120/min in place of 2/s; for any other change, edit the file and run subak apply")
	}
	l.Default = allowed.Keeping(l.Default)
	return nil
}

func parseDefault(l *policy.Limit, amounts []string) (policy.Allowed, error) {
	parsed, err := ParseNewAmounts(l, amounts...)
	if err != nil {
		return policy.Allowed{}, err
	}
	return parsed.inPeriodsOf(l.Default)
}
