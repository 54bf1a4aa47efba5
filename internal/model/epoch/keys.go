package epoch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Noun returns the budget's unit as key limits name it, such as "bytes" or "tokens", or "" for
// requests.
func (b *Budget) Noun() string {
	if b.Unit == "B/s" {
		return "bytes"
	}
	return strings.TrimSpace(strings.TrimSuffix(b.Unit, "/s"))
}

func (d *Document) validateKeyLimits() error {
	if err := policy.Validate(d.KeyLimits); err != nil {
		return fmt.Errorf("epoch: %w", err)
	}
	for _, l := range d.KeyLimits {
		measures := func(b Budget) bool { return b.Name == l.CostOf && b.Noun() == l.Unit }
		if priced := l.CostOf == policy.Priced && l.Unit == money.Unit; !priced && !l.OnlyCallers() && l.CostOf+l.Unit != "" && !slices.ContainsFunc(d.Budgets, measures) {
			return fmt.Errorf("epoch: key limit %q takes its costs from a budget in %s, and finds none; fix: keep or add that budget, and name it in cost_of", l.Name, cmp.Or(l.Unit, "requests"))
		}
	}
	return nil
}

func diffKeyLimits(old, fresh []policy.Limit) (out []Difference) {
	words := func(l *policy.Limit) string { return l.DescribeDefault() + " per " + l.DescribeKey() }
	union(old, fresh, func(l policy.Limit) string { return l.Name }, func(a, b *policy.Limit) {
		c := comparison{subject: keyLimitSubject(cmp.Or(a, b).Name), out: out}
		switch {
		case b == nil:
			c.note(whatRemoved, words(a), "")
		case a == nil:
			c.note(whatAdded, "", words(b))
			c.keyLimit(&policy.Limit{Per: b.Per, IPv4Prefix: b.IPv4Prefix, IPv6Prefix: b.IPv6Prefix, Default: b.Default, Unit: b.Unit, Concurrent: b.Concurrent}, b)
		default:
			c.keyLimit(a, b)
			if a.IsBucket() != b.IsBucket() || a.Sliding != b.Sliding || a.Strict != b.Strict || (len(a.CountStatus) > 0) != (len(b.CountStatus) > 0) {
				c.out = append(c.out, Difference{Subject: c.subject, What: "what is now counted in another way begins again at 0, except for days and months"})
			}
		}
		out = c.out
	})
	return out
}

func (c *comparison) keyLimit(a, b *policy.Limit) {
	c.note("per", a.DescribeKey(), b.DescribeKey())
	c.note("match", a.DescribeMatch(), b.DescribeMatch())
	c.note(whatLimit, a.Default.Format(a.Unit), b.Default.Format(b.Unit))
	c.note("concurrent", orNone(a.Concurrent), orNone(b.Concurrent))
	c.note("count_status", cmp.Or(a.DescribeStatuses(), "all"), cmp.Or(b.DescribeStatuses(), "all"))
	c.note("ban", orNone(a.Ban), orNone(b.Ban))
	c.note("unit", cmp.Or(a.Unit, "requests"), cmp.Or(b.Unit, "requests"))
	c.note("cost_of", a.CostOf, b.CostOf)
	c.note("burst", burstWords(a), burstWords(b))
	c.note("classes", cmp.Or(a.DescribeClasses(), "none"), cmp.Or(b.DescribeClasses(), "none"))
	c.note("sliding window", yes(a.Sliding), yes(b.Sliding))
	c.note("strict", yes(a.Strict), yes(b.Strict))
	c.note("conserved", conservedWords(a), conservedWords(b))
	c.note("shadow", yes(a.Shadow), yes(b.Shadow))
	c.note("plans by", a.PlanBy.String(), b.PlanBy.String())
	table := func(before, after map[string]policy.Allowed, what func(name string) string) {
		names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			was, is := "none", "none"
			if x, ok := before[name]; ok {
				was = x.Format(a.Unit)
			}
			if x, ok := after[name]; ok {
				is = x.Format(b.Unit)
			}
			c.note(what(name), was, is)
		}
	}
	table(a.Plans, b.Plans, func(name string) string { return "plan " + name + ":" })
	wary := b
	if a.KeyIsSecret() {
		wary = a
	}
	table(a.Keys, b.Keys, func(key string) string { return "key " + wary.Redact(key) + ":" })
}

func orNone[T ~int64](value T) string {
	if value == 0 {
		return "none"
	}
	return fmt.Sprint(value)
}

func burstWords(l *policy.Limit) string {
	switch {
	case l.Burst == 0:
		return "none"
	case l.Unit == money.Unit:
		return money.FormatDollars(l.Burst)
	}
	return strconv.FormatInt(l.Burst, 10)
}

func conservedWords(l *policy.Limit) string {
	switch {
	case l.Unconserved:
		return "no"
	case l.Conserved:
		return "yes"
	}
	return "by default"
}
