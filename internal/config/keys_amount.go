package config

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// KeyAmount is an amount such as 100/min, or the word blocked or unlimited.
type KeyAmount struct {
	Amount  policy.Amount // zero for blocked and unlimited
	Unit    string        // as in a policy.Limit
	Blocked bool
	Written string
	// FractionPer is the written period of a fraction such as 2.5/s, and otherwise 0. See keys_fraction.go.
	FractionPer time.Duration
}

// MarshalText returns the amount as it was written.
func (a KeyAmount) MarshalText() ([]byte, error) { return []byte(a.Written), nil }

// UnmarshalText parses an amount in the syntax of rates and allowances. An amount of 0 means
// blocked.
func (a *KeyAmount) UnmarshalText(text []byte) error {
	s := strings.TrimSpace(string(text))
	bad := func(what string) error {
		return yamlfile.Wrong(fmt.Sprintf("%q %s", s, what), "write an amount such as 100/min, 10/5s, 5M/month, 200k tokens/day or $500/month, or unlimited, or blocked")
	}
	*a = (KeyAmount{Written: s, Blocked: strings.EqualFold(s, blocked)})
	if a.Blocked || strings.EqualFold(s, "unlimited") {
		return nil
	}
	if strings.Count(s, "/") > 1 {
		return yamlfile.Wrong(fmt.Sprintf("%q has several amounts in one text", s), "write a list, such as [10/s, 1000/hour]")
	}
	if err := checkSeparators(s); err != nil {
		return err
	}
	left, per, ok := cutRate(s)
	if !ok {
		return bad("has no period")
	}
	amount, ok := keyPeriod(strings.TrimSpace(per))
	if !ok {
		return bad("is not per day, per month, or per a time from 1s to 366d")
	}
	if number, inDollars := cutDollars(left); inDollars {
		return a.readDollars(number, amount)
	}
	mantissa, decimals, word, ok := cutNumber(strings.TrimSpace(left))
	if !ok {
		return bad("does not start with a plain decimal number")
	}
	unit, scale, divisor, err := unitOf(word, s)
	if err != nil {
		return err
	}
	n := new(big.Rat).SetFrac(mantissa.Mul(mantissa, big.NewInt(scale)), new(big.Int).Mul(pow10(decimals), big.NewInt(divisor)))
	if unit != Requests && n.Sign() != 0 {
		a.Unit = unit.noun()
	}
	switch {
	case n.Cmp(big.NewRat(policy.MaxUnits, 1)) > 0:
		return yamlfile.Wrong(fmt.Sprintf("%q is more than %s", s, humanize.Comma(policy.MaxUnits)), "write less, or unlimited")
	case !n.IsInt():
		return a.readFraction(n, amount)
	case n.Sign() == 0:
		a.Blocked = true
	default:
		amount.Units = n.Num().Int64()
		a.Amount = amount
	}
	return nil
}

// keyPeriod parses a period, and returns an Amount with only the period set.
func keyPeriod(words string) (policy.Amount, bool) {
	if p := calendarPeriod(words); p != "" {
		return policy.Amount{Calendar: p}, true
	}
	if strings.EqualFold(words, "week") || strings.EqualFold(words, "weeks") {
		words = "7d"
	}
	seconds, ok := periodSeconds(words)
	return policy.Amount{Period: time.Duration(seconds) * time.Second}, ok && seconds <= int64(policy.MaxPeriod/time.Second)
}

// allowed returns the amounts in canonical form.
func (a KeyAmounts) allowed() (out policy.Allowed) {
	for _, x := range a {
		out.Blocked = out.Blocked || x.Blocked
		if x.Amount.Units > 0 {
			out.Amounts = append(out.Amounts, x.Amount)
		}
	}
	slices.SortFunc(out.Amounts, policy.Amount.Compare)
	return out
}

// problem returns an error and its fix if the amounts conflict with each other or with the limit's
// unit or kind.
func (a KeyAmounts) problem(l *policy.Limit) (what, fix string) {
	switch {
	case len(a) == 0:
		return "is missing", "write an amount such as 100/min, or unlimited, or blocked"
	case len(a) > policy.MaxAmounts:
		return fmt.Sprintf("has more than %d amounts", policy.MaxAmounts), "write fewer"
	}
	for i, x := range a {
		switch {
		case x.invalid():
		case x.Amount.Units == 0 && len(a) > 1:
			return fmt.Sprintf("has %s beside other amounts", x.Written), "write it alone, or remove it"
		case x.Amount.Units == 0:
		case x.Unit != l.Unit:
			return fmt.Sprintf("%s is not in %s, as the rest of this limit is", x.Written, unitWords(l.Unit)), "write the same unit everywhere, and another entry of key_limits for another unit"
		case slices.ContainsFunc(a[:i], func(o KeyAmount) bool { return o.writtenPeriod() == x.writtenPeriod() }):
			return fmt.Sprintf("%s is a second amount for the same period", x.Written), "keep one of the two"
		}
	}
	for i, x := range a {
		if what, fix := x.fractionProblem(l.IsBucket(), slices.Concat(a[:i], a[i+1:]).allowed().Amounts); what != "" {
			return what, fix
		}
	}
	return "", ""
}

// ParseKeyAllowed is [ParseNewAmounts] for a limit that counts a unit in windows.
func ParseKeyAllowed(unit string, texts ...string) (policy.Allowed, error) {
	parsed, err := ParseNewAmounts(&policy.Limit{Unit: unit}, texts...)
	return parsed.Allowed, err
}

// ParseNewAmounts parses one key's amounts, in the syntax of the file. Amounts without a unit inherit
// that of the limit, except that dollars must be explicit.
func ParseNewAmounts(l *policy.Limit, texts ...string) (NewAmounts, error) {
	amounts, unit := make(KeyAmounts, len(texts)), l.Unit
	for i, text := range texts {
		err := amounts[i].UnmarshalText([]byte(text))
		if amounts[i].lacksDollars(unit) && !strings.Contains(text, "$") {
			err = yamlfile.Wrong(fmt.Sprintf("%q is not in dollars", text), "write 500USD/month, or '$500/month' in single quotes: a shell removes $5")
		}
		if err != nil {
			return NewAmounts{}, err
		}
		if unit == "" && meansRequests(amounts[i].Unit, nil) {
			amounts[i].Unit = ""
		}
		amounts[i].Unit = cmp.Or(amounts[i].Unit, unit)
	}
	if what, fix := amounts.problem(l); what != "" {
		return NewAmounts{}, yamlfile.Wrong("the limit: "+what, fix)
	}
	return amounts.in(l), nil
}

// invalid reports whether parsing failed. The decoder has already reported the error.
func (a KeyAmount) invalid() bool {
	return a.Amount.Units == 0 && !a.Blocked && !strings.EqualFold(a.Written, "unlimited")
}
