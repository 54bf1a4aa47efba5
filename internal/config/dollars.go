package config

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// cutDollars removes the currency from an amount such as $500, 500$, 500 USD or USD 500.
func cutDollars(amount string) (rest string, found bool) {
	rest = strings.TrimSpace(amount)
	for _, mark := range []string{"US$", "$", "USD", "usd"} {
		for _, cut := range []func(string, string) (string, bool){strings.CutPrefix, strings.CutSuffix} {
			if less, ok := cut(rest, mark); ok {
				rest, found = strings.TrimSpace(less), true
			}
		}
	}
	return rest, found
}

// notInDollars returns an error if s is in dollars, which only key limits support.
func notInDollars(s string) error {
	amount, _, _ := cutRate(s)
	if _, found := cutDollars(amount); !found {
		return nil
	}
	return yamlfile.Wrong(fmt.Sprintf("%q is in dollars, which only key_limits count", s),
		fmt.Sprintf("add prices, and key_limits: [{name: spend, per: {tenant: true}, limit: %s}]", s))
}

// readDollars reads the number of a key's amount, such as 0.50 or 2k, as microdollars.
func (a *KeyAmount) readDollars(number string, amount policy.Amount) error {
	bad := func(what string) error {
		return yamlfile.Wrong(fmt.Sprintf("%q %s", a.Written, what), "write an amount such as $500/month or $0.50/day")
	}
	if err := checkSeparators(number); err != nil {
		return err
	}
	digits := strings.TrimRight(number, "kKM ")
	power, known := map[string]int{"": 6, "k": 9, "K": 9, "M": 12}[strings.TrimSpace(number[len(digits):])]
	micro, exact, err := money.Decimal(digits, power)
	switch {
	case !known || err != nil:
		return bad("is not a plain number of dollars")
	case !exact:
		return bad("is finer than a millionth of a dollar")
	case micro > policy.MaxUnits:
		return bad("is more than $70M")
	}
	a.Unit, a.Blocked = money.Unit, micro == 0
	if !a.Blocked {
		amount.Units = micro
		a.Amount = amount
	}
	return nil
}

// lacksDollars reports whether a dollar limit was given a bare number. That usually means a shell
// expanded the dollar sign, turning $500/month into 00/month, so the number must not be read as
// dollars.
func (a KeyAmount) lacksDollars(unit string) bool {
	return unit == money.Unit && a.Unit == "" && strings.ContainsAny(a.Written, "0123456789")
}

// unitWords returns a key limit's unit for use in messages.
func unitWords(unit string) string {
	if unit == money.Unit {
		return "dollars"
	}
	return cmp.Or(unit, "requests")
}
