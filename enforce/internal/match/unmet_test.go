package match

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestUnmetNamesEachFailedConditionWithWhatWasSent(t *testing.T) {
	pattern := Pattern{
		Methods: []string{"PUT", "POST"}, Host: "shop.example", Path: "/api", Query: map[string]string{"do": "edit"},
		Headers: map[string]string{"x-plan": "pro", "host": "shop.*"}, WithoutHeaders: []string{"x-key"}, Cookies: map[string]string{"tier": "gold"},
		Networks: networks("10.0.0.0/8"), ExceptNetworks: networks("192.0.2.0/24"), Cleared: new(false),
	}
	const good = "|X-Plan: pro|Cookie: a=1; tier=gold"
	const untrusted, ambiguous = "headers count here only from trusted_peers", "only some servers would read the request as matching"
	for text, want := range map[string][]string{
		"PUT /api?do=edit" + good:                    nil,
		"GET /api?do=edit" + good:                    {"method [GET]"},
		"PUT /apis?do=edit" + good:                   {"path [/apis]"},
		"PUT /api/a?do=edit" + good:                  {"path [/api/a] a path is no prefix, but /api/* would match"},
		"PUT /api?a=1&do=view" + good:                {"query do [view]"},
		"PUT /api?do=edit&do=view" + good:            {"query do [edit view] " + ambiguous},
		"PUT /api?do=edit|X-Plan: free" + good:       {"header x-plan [free pro] " + ambiguous},
		"PUT /api?do=edit|X-Key: a" + good:           {"without_header x-key [a]"},
		"PUT /api?do=edit|:authority: a.test" + good: {"host [a.test]", "header host [a.test]"},
		"PUT /api?do=edit|Cookie: a=1; tier=free":    {"header x-plan []", "cookie tier [free]"},
		"PUT /API?do=edit|:peer: 192.0.2.9" + good: {
			"path [/API] " + ambiguous, "header x-plan [pro] " + untrusted, "without_header x-key [] " + untrusted,
			"network [192.0.2.9]", "except_network [192.0.2.9]",
		},
	} {
		var got []string
		for _, u := range Unmet(&pattern, read(text), (*Rule).AlwaysSelects) {
			got = append(got, strings.Join(strings.Fields(fmt.Sprintln(u.Condition, u.Name, u.Got, u.Remark)), " "))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", text, got, want)
		}
	}
}

func TestAnEmptyPatternHasNoConditionThatCouldFail(t *testing.T) {
	if got := Unmet(&Pattern{}, read("GET /a"), func(*Rule, *Request) bool { return false }); got != nil {
		t.Errorf("got %+v", got)
	}
}
