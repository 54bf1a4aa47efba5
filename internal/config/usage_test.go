package config

import (
	"strings"
	"testing"
)

func TestAllowancesAreReadExactly(t *testing.T) {
	for text, want := range map[string]int64{"1/day": 1, "1.5M/month": 1_500_000, "2k tokens per Day": 2000, "5TB/mo": 5e12, "8Gbit/d": 1e9} {
		var a Allowance
		if err := a.UnmarshalText([]byte(text)); err != nil || a.Amount != want {
			t.Errorf("%s: %+v, %v", text, a, err)
		}
	}
}

func TestWrongLimitsAndAllowancesAreNamed(t *testing.T) {
	const class = "{name: %, reserve: 50%, tenants: {named: [{name: a, limit: #/s}]}}"
	classOf := func(name, limit string) string {
		return strings.NewReplacer("name: %", "name: "+name, "#", limit).Replace(class)
	}
	for fields, want := range map[string]string{
		"allowances: [5/week]": "not per day or per month",
		"credits: 1s":          "not between 10s and 24h",
		"credits: 5m":          "needs two classes",
		"credits: 5m, classes: [{name: x, reserve: 50%}, {name: y, reserve: 50%}]": "nothing to repay from",
		"allowances: [0/day]":                                             "not a whole number",
		"allowances: [1.5/day]":                                           "not a whole number",
		"allowances: [2000000T/day]":                                      "not a whole number",
		`allowances: ["1,000/day"]`:                                       "may mean",
		"allowances: [5MB/day]":                                           "not in the unit",
		"allowances: [5/day, 6/day]":                                      "second allowance per day",
		"allowances: [~]":                                                 "allowances[0]",
		"tenants: {named: [{name: a, limit: 1MB/s}]}":                     "not in the unit",
		"tenants: {named: [{name: a, limit: 100/month}]}":                 "allowances: [100/month]",
		"classes: [" + classOf("x", "1") + ", " + classOf("y", "2") + "]": "different limits",
	} {
		_, err := ParseChange("", []byte("budgets: [{name: b, limit: 9/s, "+fields+"}]"), []Node{{Name: "n", Weight: 1}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", fields, err)
		}
	}
}
