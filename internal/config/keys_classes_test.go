package config

import (
	"strings"
	"testing"
)

func TestAMistakeInAKeyLimitsClassesIsNamed(t *testing.T) {
	const (
		site  = "per: {host: true}, limit: 5/s, "
		first = "{name: a, reserve: 60%, match: {path: /a}}"
		two   = "classes: [" + first + ", {name: b, reserve: 40%}]"
	)
	for fields, want := range map[string]string{
		site + two:                    "",
		site + "classes: [{name: a}]": "",
		site + "classes: [" + first + ", {name: b, reserve: 30%}]":                    "add up to 90%",
		site + "classes: [" + first + ", {name: b}]":                                  "classes[1].reserve: is missing",
		site + "classes: [" + first + ", {name: a, reserve: 40%}]":                    "classes[1].name",
		site + "classes: [" + first + ", {name: b, reserve: 2/s}]":                    "classes[1].reserve",
		site + "classes: [" + first + ", {name: b, reserve: 40%, match: {path: /b}}]": "is set in the last class",
		site + "classes: [{name: a, reserve: 60%}, {name: b, reserve: 40%}]":          "later classes would get no requests",
		site + two + ", strict: true":                                                 "cannot be combined with strict",
		site + two + ", window: sliding":                                              "cannot be combined with window: sliding",
		site + two + ", ban: 1m":                                                      "cannot be combined with concurrent, count_status or ban",
		"per: {host: true}, limit: 5/day, " + two:                                     "not per day or month",
		"limit: 5/s, " + two:                                                          "per: is missing",
	} {
		_, err := loadKeyed(t, oneKeyLimit(fields)+keyedDoor)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}
