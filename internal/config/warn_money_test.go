package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestImplausibleMoneyIsFlaggedWhereverItIsWritten(t *testing.T) {
	price := func(fields string) string { return "prices: {models: {m: {" + fields + "}}}\n" }
	table := func(name, input, more string) string {
		return fmt.Sprintf("prices: {file: %q%s}\n", write(t, fmt.Sprintf(`{%q: {"input_cost_per_token": %s, "output_cost_per_token": 1e-5}}`, name, input)), more)
	}
	for _, tc := range []struct{ limit, prices, want string }{
		{"limit: $500/m", pricedModels, "m means a minute, not a month; write $500/min to confirm that, or $500/month"},
		{"limit: 5 USD per m", pricedModels, "m means a minute"},
		{"limit: $5/day, keys: {a: 50USD/m}", pricedModels, "m means a minute"},
		{"limit: $5/day, plans: {header: X-Plan, limits: {pro: [$50/1m]}}", pricedModels, "m means a minute"},
		{"limit: $1.500/month", pricedModels, "decimal point"},
		{"limit: 'USD 1.500/month'", pricedModels, "decimal point"},
		{"limit: [$2,500/month]", pricedModels, "comma"},
		{"limit: $500/s", pricedModels, "in a month"},
		{"limit: $5M/month", pricedModels, "million"},
		{"limit: $0.0005/month", pricedModels, "less than a cent"},
		{"limit: $5/day", price("input: 0.0025, output: 0.01"), "a thousand tokens"},
		{"limit: $5/day", price("input: 2500, output: 10000"), "for a million tokens"},
		{"limit: $5/day", price("input: $1.250, output: 10"), "decimal point"},
		{"limit: $5/day", price("input: 10, output: 2.50"), "swapped"},
		{"limit: $5/day", price("input: 2.50, cached_input: 125, output: 10"), "more than input"},
		{"limit: $5/day", table("m", "0.15", ""), "for one token"},
		{"limit: $5/day", table("m", "2.5e-12", ""), "for one token"},
		{"limit: $5/day", table("m", "2.5e-6", ", models: {m: {input: 250, output: 1000}}"), "100 times"},

		{"limit: [$5/min, $500/month], keys: {a: [$0.50/min, $50/month]}", price("input: 0.05, cached_input: 0.005, output: 0.40"), ""},
		{"limit: $20k/month", price("input: 150, output: 600"), ""},
		{"limit: $5/day", price("input: 0.02, output: 0"), ""},
		{"limit: $5/day", table("unused/m", "0.15", ""), ""},
	} {
		c, err := Parse("f", []byte(pricedBase+pricedDoor+spend(tc.limit)+tc.prices))
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(c.Warnings(), "\n")
		}
		if about := strings.Contains(got, "key_limits[0]") || strings.Contains(got, "prices"); !strings.Contains(got, tc.want) || about != (tc.want != "") {
			t.Errorf("%s with %s: got %q, want %q", tc.limit, tc.prices, got, tc.want)
		}
	}
}
