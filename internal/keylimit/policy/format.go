package policy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/base/money"
)

// String formats the amount as in a configuration file, without its unit: 100/min, 5000000/month.
func (a Amount) String() string { return a.Format("") }

// Format is like String, but includes the limit's unit: 200000 tokens/min. An amount without a
// period is a number of slots, such as "4 concurrent".
func (a Amount) Format(unit string) string {
	number := strconv.FormatInt(a.Units, 10)
	if a.Period == 0 && a.Calendar == "" {
		return number + " concurrent"
	}
	switch unit {
	case "":
	case money.Unit:
		number = money.FormatDollars(a.Units)
	case "bytes":
		number += "B"
	default:
		number += " " + unit
	}
	return number + "/" + a.formatPeriod()
}

func (a Amount) formatPeriod() string {
	switch p := a.Period; {
	case a.Calendar != "":
		return string(a.Calendar)
	case p == time.Second:
		return "s"
	case p == time.Minute:
		return "min"
	case p == time.Hour:
		return "hour"
	case p > 24*time.Hour && p%(24*time.Hour) == 0: // "1d" could be mistaken for a calendar day
		return fmt.Sprintf("%dd", p/(24*time.Hour))
	case p%time.Hour == 0:
		return fmt.Sprintf("%dh", p/time.Hour)
	case p%time.Minute == 0:
		return fmt.Sprintf("%dmin", p/time.Minute)
	}
	return fmt.Sprintf("%ds", a.Period/time.Second)
}

// String is "blocked", "unlimited" or the amounts, such as "10/s and 1000/hour".
func (a Allowed) String() string { return a.Format("") }

// Format is like String, but includes the limit's unit.
func (a Allowed) Format(unit string) string {
	switch {
	case a.Blocked:
		return "blocked"
	case len(a.Amounts) == 0:
		return "unlimited"
	}
	words := make([]string, len(a.Amounts))
	for i, amount := range a.Amounts {
		words[i] = amount.Format(unit)
	}
	return strings.Join(words, " and ")
}

// String returns text such as "header X-Api-Key" or "client", and "" for the zero value.
func (s Source) String() string { return strings.TrimSpace(string(s.From) + " " + s.Name) }

// DescribeKey lists the sources of the key's parts, in order.
func (l *Limit) DescribeKey() string {
	words := make([]string, len(l.Sources()))
	for i, s := range l.Sources() {
		words[i] = s.String()
		if s.From == Client && l.IPv4Prefix != 0 {
			words[i] += fmt.Sprintf(" (IPv4 by /%d, IPv6 by /%d)", l.IPv4Prefix, l.ClientBits())
		} else if s.From == Client && l.IPv6Prefix != 0 {
			words[i] += fmt.Sprintf(" (IPv6 by /%d)", l.IPv6Prefix)
		}
	}
	return strings.Join(words, " and ")
}

// DescribeDefault returns the default amounts and the concurrency limit, such as "100/min and 4
// concurrent".
func (l *Limit) DescribeDefault() string {
	switch {
	case l.Concurrent == 0 || l.Default.Blocked:
		return l.Default.Format(l.Unit)
	case len(l.Default.Amounts) == 0:
		return fmt.Sprintf("%d concurrent", l.Concurrent)
	}
	return fmt.Sprintf("%s and %d concurrent", l.Default.Format(l.Unit), l.Concurrent)
}

// DescribeTerms returns text such as "5/s per host; plan pro 50/s; keys with their own limits: 3".
// byDefault describes the default amounts, and inFile is the number of keys in the limit's file.
func (l *Limit) DescribeTerms(byDefault string, inFile int) string {
	const plansDescribed = 4
	words := []string{byDefault + " per " + l.DescribeKey()}
	for i, name := range slices.Sorted(maps.Keys(l.Plans)) {
		if i == plansDescribed {
			words = append(words, fmt.Sprintf("%d plans in all", len(l.Plans)))
			break
		}
		words = append(words, "plan "+name+" "+l.Plans[name].Format(l.Unit))
	}
	if listed := len(l.Keys) + inFile; listed > 0 {
		words = append(words, "keys with their own limits: "+strconv.Itoa(listed))
	}
	return strings.Join(words, "; ")
}

// DescribeStatuses returns text such as "401 or 403", and "" if all statuses count.
func (l *Limit) DescribeStatuses() string {
	var words []string
	for _, status := range l.CountStatus {
		words = append(words, strconv.Itoa(status))
	}
	return strings.Join(words, " or ")
}

// DescribeMatch says which requests the limit applies to.
func (l *Limit) DescribeMatch() string {
	if l.OnlyCallers() {
		return "calls that name it"
	}
	return matchspec.DescribeAny(l.Matches())
}
