package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/model/epoch"
)

// knownNoun matches the units that are also accepted in any letter case, in the singular, and
// attached to their prefix. Other words would be ambiguous: Mcoins may be a million coins, but
// Messages is not a million "essages".
var knownNoun = regexp.MustCompile(`^([kKMGT]i?|)\s*(?i:(token|call|hit|quer(?:y|ie)|attempt|message|credit|point|unit|cent|dollar|byte|bit)s?)$`)

// plainUnit normalizes an amount's prefix and unit to the spelling that unitOf parses.
func plainUnit(word string) string {
	m := knownNoun.FindStringSubmatch(word)
	if m == nil {
		return word
	}
	switch noun := strings.ToLower(m[2]); {
	case noun == "byte":
		return m[1] + "B"
	case noun == "bit":
		return m[1] + "bit"
	case namedUnit.MatchString(word): // already a valid unit name, so kcalls stays kcalls
		return word
	default:
		return strings.TrimSpace(m[1] + " " + strings.Replace(noun, "query", "querie", 1) + "s")
	}
}

// errUnit returns the error for an unknown unit.
func errUnit(word, whole string) error {
	fix := rateFix + ", or a plural as in 200k tokens/min"
	switch prefix, _, _ := strings.Cut(word, " "); {
	case prefix == "m" || prefix == "g" || prefix == "t":
		fix = "write k for a thousand, M for a million, G for a billion or T for a trillion"
	case namedUnit.MatchString(strings.ToLower(word)):
		fix = "write the unit in lower case, with a space after a prefix, as in 200k tokens/min"
	}
	return yamlfile.Wrong(fmt.Sprintf("%q has an unknown unit %q", whole, word), fix)
}

// meansRequests reports whether a key limit's unit, such as "calls", is just a synonym for
// requests. It is not if some budget counts in that unit, because that budget then defines each
// request's cost.
func meansRequests(unit string, budgets []epoch.Budget) bool {
	return slices.Contains([]string{"calls", "hits", "queries", "attempts"}, unit) && len(budgetsIn(unit, budgets)) == 0
}

// readRequestWords clears the units that are synonyms for requests in all amounts of a limit.
func (l *KeyLimit) readRequestWords(budgets []epoch.Budget) {
	read := func(amounts KeyAmounts) {
		for i := range amounts {
			if meansRequests(amounts[i].Unit, budgets) {
				amounts[i].Unit = ""
			}
		}
	}
	read(l.Limit)
	for _, amounts := range l.Keys {
		read(amounts)
	}
	if l.Plans != nil {
		for _, amounts := range l.Plans.Limits {
			read(amounts)
		}
	}
}
