package config

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// These patterns match valid spellings that people often use with a different meaning.
var (
	billions = regexp.MustCompile(`^(\d{1,3}(?:\.\d+)?) ?B$`)
	// A large amount "per m" probably means per month. Small ones, such as nginx's 30r/m, do mean
	// per minute.
	muchPerM = regexp.MustCompile(`^(\d{5,}|[\d.]+ ?[kKMGT])[^/]*/\s*m$`)
)

// asAllowance says where a month's amount, written as AMOUNT, goes if the field takes only rates.
const asAllowance = "write a rate such as 100/s here, and beside it allowances: [AMOUNT]"

// ambiguousRateWarning returns a warning if a rate or allowance is probably misspelled, or "".
// monthly is the fix for an AMOUNT that was meant for a month.
func ambiguousRateWarning(text, monthly string) string {
	text = strings.TrimSpace(text)
	amount, per, _ := cutRate(text)
	amount, per = strings.TrimSpace(amount), strings.TrimSpace(per)
	if m := billions.FindStringSubmatch(amount); m != nil {
		return fmt.Sprintf("B means bytes, not a billion; for %s billion requests write %sG/%s, and to confirm bytes write them in kB", m[1], m[1], per)
	}
	if muchPerM.MatchString(text) {
		return fmt.Sprintf("m means a minute, not a month; write %s/min to confirm that, or %s", amount, strings.ReplaceAll(monthly, "AMOUNT", amount+"/month"))
	}
	return ""
}

// Warning implements [yamlfile.Warner].
func (Amount) Warning(text string) string { return ambiguousRateWarning(text, asAllowance) }

// Warning implements [yamlfile.Warner]. Neither a class nor tenants.each has allowances.
func (Portion) Warning(text string) string {
	return ambiguousRateWarning(text, "for each tenant's month, replace tenants.each by a key limit with per: {tenant: true}, limit: AMOUNT")
}

// Warning implements [yamlfile.Warner]. Key limits accept /month directly, so the advice omits
// allowances.
func (a KeyAmount) Warning(text string) string {
	if a.Unit == money.Unit {
		return a.dollarsWarning()
	}
	return ambiguousRateWarning(text, "AMOUNT")
}

// Warning implements [yamlfile.Warner].
func (Allowance) Warning(text string) string { return ambiguousRateWarning(text, "AMOUNT") }

// dollarsWarning returns a warning if an amount of money is probably a mistake, or "". Spending is
// nearly always limited per month, so "/m" (per minute) gets a warning at any size.
func (a KeyAmount) dollarsWarning() string {
	const (
		month          = 30 * day
		monthlyDollars = 100e6 // above the largest possible monthly limit
	)
	amount, per, _ := cutRate(a.Written)
	amount, per = strings.TrimSpace(amount), strings.TrimSpace(per)
	number, _ := cutDollars(amount)
	length := lengthOf(a.Amount)
	switch monthly := float64(a.Amount.Units) / money.Dollar * float64(month) / float64(max(length, time.Second)); {
	case a.Blocked:
	case strings.TrimLeft(per, "0123456789 ") == "m" && length <= 12*time.Minute:
		if length > time.Minute {
			return fmt.Sprintf("m means a minute, not a month; write %s/%sin to confirm that, or a number of days", amount, per)
		}
		return fmt.Sprintf("m means a minute, not a month; write %s/min to confirm that, or %s/month", amount, amount)
	case yamlfile.NumberWarning(number) != "" && yamlfile.NumberWarning(a.Written) == "": // the decoder already warns if the number starts the value
		return yamlfile.NumberWarning(number)
	case strings.HasSuffix(number, "M"):
		return fmt.Sprintf("M means a million dollars in %s; to confirm that, write it with k or in digits", a.Written)
	case monthly > monthlyDollars:
		return fmt.Sprintf("%s allows $%.0f million in a month; check its period, such as %s/month", a.Written, monthly/1e6, amount)
	case a.Amount.Units < money.Cent && length >= day:
		return fmt.Sprintf("%s is less than a cent, which pays for hardly a call; a limit is in dollars, not a price for each token", a.Written)
	}
	return ""
}

// KeyAmountWarnings returns the warnings that these key limit amounts would cause in a file.
func KeyAmountWarnings(texts []string) (warnings []string) {
	for _, text := range texts {
		var a KeyAmount
		if a.UnmarshalText([]byte(text)) != nil { // the node reports parse errors
			continue
		}
		for _, w := range []string{yamlfile.NumberWarning(text), a.Warning(text)} {
			if w != "" {
				warnings = append(warnings, w)
			}
		}
	}
	return warnings
}
