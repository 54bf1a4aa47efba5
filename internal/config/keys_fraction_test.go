package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestATokenBucketTakesAFractionalRate(t *testing.T) {
	for fields, same := range map[string]string{
		"limit: 2.5/s, burst: 3":                                        "limit: 5/2s, burst: 3",
		"limit: 16.6666666666667/s, burst: 3":                           "limit: 50/3s, burst: 3",
		"limit: 9999999999999.9/s, burst: 3":                            "limit: 9999999999999/s, burst: 3",
		"limit: 0.1/s, classes: [{name: all, reserve: 100%}]":           "limit: 1/10s, classes: [{name: all, reserve: 100%}]",
		"limit: [1000/hour, 1.25/min, 9k/day], burst: 3":                "limit: [5/4min, 1000/hour, 9k/day], burst: 3",
		"limit: 5/s, burst: 3, keys: {a: 0.75/s}":                       "limit: 5/s, burst: 3, keys: {a: 3/4s}",
		"limit: 5/s, burst: 3, plans: {header: P, limits: {a: 2.50/s}}": "limit: 5/s, burst: 3, plans: {header: P, limits: {a: 5/2s}}",
	} {
		var stored [2]string
		for i, text := range []string{fields, same} {
			c, err := loadKeyed(t, oneKeyLimit(perHeader+text))
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			data, _ := c.KeyPolicy()[0].MarshalJSON()
			stored[i] = string(data)
		}
		if stored[0] != stored[1] {
			t.Errorf("%s is stored as %s, want %s", fields, stored[0], stored[1])
		}
	}
}

func TestAFractionOutsideATokenBucketIsRefusedWithItsCause(t *testing.T) {
	for fields, want := range map[string]string{
		"limit: 2.5/s":                       "counts in windows; fix: write 5/2s",
		"limit: 2.5/s, window: sliding":      "counts in windows; fix: write 5/2s",
		"limit: 5/s, keys: {a: 2.5/s}":       "counts in windows; fix: write 5/2s",
		"limit: 2.5/day, burst: 3":           "calendar day counts whole units; fix: write 2/day or 3/day",
		"limit: 0.5/month, burst: 3":         "calendar month counts whole units; fix: write 1/month",
		"limit: [10/s, 2.5/min], burst: 3":   "only the amount with the shortest period is a token bucket; fix: write 5/2min",
		"limit: [2.37/s, 100/min], burst: 3": "237/100s, whose period must be shorter than that of 100/min; fix: write fewer decimals",
		"limit: [2.5/s, 3/s], burst: 3":      "second amount for the same period",
		"limit: 0.0000000001/s, burst: 3":    "too many decimals",
	} {
		if _, err := loadKeyed(t, oneKeyLimit(perHeader+fields)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
	if _, err := ParseStatedAmounts([]string{"2.5/s"}); err == nil || strings.Contains(err.Error(), "burst") {
		t.Errorf("a caller's amount, which has no burst: got %v", err)
	}
}

func TestAPlanWithAFractionIsToldToKeepOnlyTheOtherPeriods(t *testing.T) {
	c, err := loadKeyed(t, oneKeyLimit(perHeader+"burst: 3, limit: [10/s, 900/hour], keys: {a: 2.5/s}"))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(c.Warnings()); !strings.Contains(got, "write [5/2s, 900/hour]") {
		t.Errorf("got the warnings %s", got)
	}
}

func bucketWith(t *testing.T, amounts string) *policy.Limit {
	t.Helper()
	c, err := loadKeyed(t, oneKeyLimit(perHeader+"burst: 3, limit: ["+amounts+"]"))
	if err != nil {
		t.Fatal(err)
	}
	return &c.KeyPolicy()[0]
}

func TestANewDefaultOfABucketKeepsItsStoredPeriod(t *testing.T) {
	for _, c := range []struct{ before, set, want string }{
		{"2.5/s, 900/hour", "1.5/s", "3/2s and 900/hour"},
		{"2.5/s, 900/hour", "3/s", "6/2s and 900/hour"},
		{"2.5/s, 900/hour", "800/hour", "5/2s and 800/hour"},
		{"6/2s", "4/s", "8/2s"},
		{"60/min", "2.5/s", "150/min"},
		{"5/s", "2.5/s", "no whole number in the period of 5/s"},
	} {
		l := bucketWith(t, c.before)
		err := setKeyLimit(l, []string{c.set})
		if got := l.Default.String(); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s in place of %s: got %s and %v, want %s", c.set, c.before, got, err, c.want)
		}
	}
}

func TestAWholeAmountReplacesNoAmountWithAnotherPeriod(t *testing.T) {
	l := bucketWith(t, "21/10s")
	amounts, err := ParseNewAmounts(l, "50/s")
	if err != nil {
		t.Fatal(err)
	}
	if dropped := amounts.Dropped(l.Default); len(dropped) != 1 {
		t.Errorf("21/10s is neither reported nor kept: %v", dropped)
	}
}
