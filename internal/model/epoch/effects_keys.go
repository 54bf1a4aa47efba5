package epoch

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

func (e *effects) keyLimit(a, b *policy.Limit) {
	if a == nil || b == nil {
		e.note(api.SettingAdded, true, b != nil)
		return
	}
	e.note("limit", !reflect.DeepEqual(a.Default, b.Default), lowers(a.Default, b.Default))
	e.amountsByName("plans", a.Plans, b.Plans, []policy.Allowed{a.Default}, []policy.Allowed{b.Default})
	e.amountsByName("keys", a.Keys, b.Keys, withoutEntry(a), withoutEntry(b))
	e.note("match", !reflect.DeepEqual(a.Matches(), b.Matches()), !coversAll(a.Matches(), b.Matches()))
	e.note("per", a.DescribeKey() != b.DescribeKey(), mergesKeys(a, b))
	e.note("burst", a.Burst != b.Burst, shrinksBurst(a, b))
	e.note("concurrent", a.Concurrent != b.Concurrent, compareBounds(b.Concurrent, a.Concurrent, 0) < 0)
	e.note("count_status", !slices.Equal(a.CountStatus, b.CountStatus), !selectsLess(a.CountStatus, b.CountStatus))
	e.note("ban", a.Ban != b.Ban, b.Ban > a.Ban)
	e.note("sliding", a.Sliding != b.Sliding, b.Sliding)
	e.note("strict", a.Strict != b.Strict, b.Strict)
	e.note("conserved", a.Unconserved != b.Unconserved, !b.Unconserved)
	e.note("shadow", a.Shadow != b.Shadow, !b.Shadow)
	e.other("others", otherSettings(*a), otherSettings(*b))
}

// otherSettings returns the settings for which there is no rule above, such as the classes and the unit.
func otherSettings(l policy.Limit) string {
	l.Default, l.Plans, l.Keys, l.Match, l.OrMatch, l.Per, l.IPv4Prefix, l.IPv6Prefix = policy.Allowed{}, nil, nil, policy.Match{}, nil, nil, 0, 0
	l.Burst, l.Concurrent, l.CountStatus, l.Ban, l.Sliding, l.Strict, l.Conserved, l.Shadow = 0, 0, nil, 0, false, false, false, false
	l.Unconserved = false
	plain, _ := json.Marshal(l) // cannot fail for this type; it makes an empty list equal to none
	return string(plain)
}

// lowers reports whether the amounts after can refuse what those before admit.
func lowers(before, after policy.Allowed) bool {
	if before.Blocked || after.Blocked {
		return !before.Blocked
	}
	return slices.ContainsFunc(after.Amounts, func(y policy.Amount) bool {
		return !slices.ContainsFunc(before.Amounts, func(x policy.Amount) bool { return implies(x, y) })
	})
}

// implies reports whether traffic within the amount x is within y too. 40/min implies 40/s, and 1/s implies 60/min.
func implies(x, y policy.Amount) bool {
	length := func(a policy.Amount) float64 {
		const day = 24 * time.Hour
		return cmp.Or(a.Period, map[calendar.Period]time.Duration{calendar.Day: day, calendar.Month: 31 * day}[a.Calendar]).Seconds()
	}
	return float64(x.Units)*math.Ceil(length(y)/length(x)) <= float64(y.Units)
}

// withoutEntry returns the amounts that a key without an entry of its own may have.
func withoutEntry(l *policy.Limit) []policy.Allowed {
	return slices.AppendSeq([]policy.Allowed{l.Default}, maps.Values(l.Plans))
}

// amountsByName compares two tables of plans or keys. A name that a table lacks has one of its fallbacks.
func (e *effects) amountsByName(setting string, a, b map[string]policy.Allowed, fallbacksOfA, fallbacksOfB []policy.Allowed) {
	possible := func(table map[string]policy.Allowed, name string, fallbacks []policy.Allowed) []policy.Allowed {
		if allowed, ok := table[name]; ok {
			return []policy.Allowed{allowed}
		}
		return fallbacks
	}
	var tightens bool
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)) {
		for _, before := range possible(a, name, fallbacksOfA) {
			tightens = tightens || slices.ContainsFunc(possible(b, name, fallbacksOfB), func(after policy.Allowed) bool { return lowers(before, after) })
		}
	}
	e.note(setting, !maps.EqualFunc(a, b, func(x, y policy.Allowed) bool { return reflect.DeepEqual(x, y) }), tightens)
}

// mergesKeys reports whether two requests that had different keys can now have the same one.
func mergesKeys(a, b *policy.Limit) bool {
	const ipv4Bits = 32
	return !isSubset(a.Sources(), b.Sources()) || cmp.Or(b.IPv4Prefix, ipv4Bits) < cmp.Or(a.IPv4Prefix, ipv4Bits) || b.ClientBits() < a.ClientBits()
}

// shrinksBurst compares token buckets. A window admits its whole amount at once, but it does not refill meanwhile.
func shrinksBurst(a, b *policy.Limit) bool {
	if a.Burst == 0 && len(a.Default.Amounts) > 0 {
		return b.Burst < a.Default.Amounts[0].Units
	}
	return b.Burst < a.Burst
}

// selectsLess reports whether the list after selects nothing that before does not. An empty list selects everything.
func selectsLess[T comparable](before, after []T) bool {
	return len(before) == 0 || len(after) > 0 && isSubset(after, before)
}

// coversAll reports whether every request that meets one of the narrow matches certainly meets one of the wide ones.
func coversAll(wide, narrow []policy.Match) bool {
	return !slices.ContainsFunc(narrow, func(n policy.Match) bool {
		return !slices.ContainsFunc(wide, func(w policy.Match) bool { return covers(w, n) })
	})
}

func covers(wide, narrow policy.Match) bool {
	if wide.Path != "" && narrow.Path == "" { // an Envoy descriptor without a path does not even match the pattern *
		return false
	}
	return wide.Covers(&narrow) && coversAll(narrow.Except, wide.Except)
}
