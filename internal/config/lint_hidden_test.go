package config

import (
	"strings"
	"testing"
)

func TestARuleThatHidesPartOfALaterOneIsAWarning(t *testing.T) {
	const limits = onlyKeyLimit + "\nbudgets: [{name: a, limit: 5/s}, {name: b, limit: 5/s}]"
	names := strings.NewReplacer("WAIT", "wait: 2s", "ORIGIN", "backends: [{url: 'http://o'}]")
	for rules, lost := range map[string]string{
		"{match: {cleared: true}, WAIT}, {match: {host: a.test}, ORIGIN}":                                       "backends",
		"{match: {cleared: true}, WAIT}, {match: {host: a.test}, budget: a}":                                    "budget",
		"{match: {cleared: true}, budget: a}, {match: {host: a.test}, ORIGIN}":                                  "backends",
		"{match: {host: a.test}, ORIGIN}, {match: {path: /search}, budget: a}":                                  "budget",
		"{match: {path: '*.css'}, WAIT}, {match: {path: /shop/*}, ORIGIN}":                                      "backends",
		"{match: {method: [GET, PUT]}, WAIT}, {match: {method: [PUT, POST]}, ORIGIN}":                           "backends",
		"{match: {network: [10.1.0.0/16]}, WAIT}, {match: {network: [10.0.0.0/8]}, ORIGIN}":                     "backends",
		"{match: {host: a.test}, ORIGIN}, {match: {cleared: true}, WAIT}":                                       "",
		"{match: {cleared: true}, budget: b}, {match: {host: a.test}, budget: a}":                               "",
		"{match: {path: /health}, allow: true}, {match: {host: a.test}, ORIGIN}":                                "",
		"{match: {cleared: true}, WAIT}, {match: {cleared: false}, ORIGIN}":                                     "",
		"{match: {host: '*.b.test'}, WAIT}, {match: {host: '*.a.test'}, ORIGIN}":                                "",
		"{match: {path: /a/*}, WAIT}, {match: {path: /b}, ORIGIN}":                                              "",
		"{match: {method: [GET]}, WAIT}, {match: {method: [POST]}, ORIGIN}":                                     "",
		"{match: {network: [10.0.0.0/8]}, WAIT}, {match: {network: [192.0.2.0/24]}, ORIGIN}":                    "",
		"{match: {except_network: [10.0.0.0/8]}, WAIT}, {match: {network: [10.1.0.0/16]}, ORIGIN}":              "",
		"{match: {header: {X-Plan: a}}, WAIT}, {match: {header: {X-Plan: b}}, ORIGIN}":                          "",
		"{match: {without_header: [X-Plan]}, WAIT}, {match: {header: {X-Plan: b}}, ORIGIN}":                     "",
		"{match: {cleared: true, host: a}, ORIGIN}, {match: {cleared: true}, WAIT}, {match: {host: a}, ORIGIN}": "",
	} {
		c := mustParse(t, limits, anyPeer+", backends: [{url: 'http://b'}], on_unknown: allow, clearance: {ttl: 1h}, rules: ["+names.Replace(rules)+"]")
		got := strings.Join(c.Warnings(), "\n")
		if strings.Contains(got, "partly hidden") != (lost != "") || lost != "" && !strings.Contains(got, "set "+lost+" in rules[0] too") {
			t.Errorf("%s: got %q, want a warning about %q", rules, got, lost)
		}
	}
}

func TestARuleThatPaysTheDefaultHidesALaterClass(t *testing.T) {
	const limits = "budgets: [{name: a, limit: 5/s, classes: [{name: hi, reserve: 50%}, {name: lo, reserve: 50%}]}]"
	for class, want := range map[string]bool{"hi": true, "lo": false} {
		c := mustParse(t, limits, "budget: a, default: {class: lo}, backends: [{url: 'http://b'}], rules: [{match: {host: a}, wait: 2s}, {match: {path: /pay}, class: "+class+"}]")
		if got := strings.Join(c.Warnings(), "\n"); strings.Contains(got, "do not get this rule's class") != want {
			t.Errorf("class %s: got %q, want a warning: %t", class, got, want)
		}
	}
}
