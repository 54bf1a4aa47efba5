package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAListenerNeedsNoClassWhereThereIsNoChoice(t *testing.T) {
	const file = `
cluster: {name: edge, single: true}
node: {name: ams}
nodes: [{name: ams}]
budgets:
  - {name: api, limit: 500/s}
  - {name: one, limit: 5/s, classes: [{name: all, reserve: 100%%}]}
  - {name: two, limit: 5/s, classes: [{name: hi, reserve: 50%%}, {name: lo, reserve: 50%%}]}
listeners: [{name: edge, listen: "127.0.0.1:0", %s}]
`
	for written, want := range map[string]string{
		"budget: api":                       "api/default",
		"budget: one":                       "one/all",
		"default: {budget: api}":            "api/default",
		"budget: two, default: {class: lo}": "two/lo",
		"budget: api, rules: [{match: {path: /a}, cost: 2}, {match: {path: /b}, budget: one}]": "api/default api/default one/all",
		"budget: two, on_unknown: deny, rules: [{match: {path: /a}, class: hi}]":               "/ two/hi",
		"budget: two": "add default: {class: lo}",
		"budget: apy": `there is no budget "apy"`,
	} {
		c, err := Parse("c.yaml", fmt.Appendf(nil, file, written))
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", written, err, want)
			}
			continue
		}
		l := c.Listeners[0]
		got := l.Default.Budget + "/" + l.Default.Class
		for _, r := range l.Rules {
			got += " " + r.Budget + "/" + r.Class
		}
		if got != want {
			t.Errorf("%s: %s, want %s", written, got, want)
		}
	}
}

func TestAListenerForQuotasCannotDisableItsCheck(t *testing.T) {
	const listener = "listeners: [{name: x, listen: '127.0.0.1:1', budget: calls, quota: {enabled: true}%s}]\n"
	_, err := Parse("f", fmt.Appendf([]byte(pricedBase), listener, ", check: {enabled: false}"))
	if err == nil || !strings.Contains(err.Error(), "always has the check") {
		t.Errorf("got %v", err)
	}
	if _, err := Parse("f", fmt.Appendf([]byte(pricedBase), listener, "")); err != nil {
		t.Errorf("after the fix: %v", err)
	}
}
