package config

import (
	"strings"
	"testing"
)

const anyPeer = `trusted_peers: [0.0.0.0/0, "::/0"], trusted_hops: 0`

func TestAHeaderThatChoosesNeedsTrustedPeers(t *testing.T) {
	const fair = "budgets: [{name: b, limit: 9/s, tenants: {fair: true}}]"
	limit := func(fields string) string {
		return "key_limits: [{name: k, per: {host: true}, limit: 9/s, " + fields + "}]"
	}
	for _, c := range []struct{ limits, listener, chooses string }{
		{fair, "budget: b, rules: [{match: {header: {X-Staff: '1'}}, allow: true}]", "rules[0] with the header X-Staff"},
		{fair, "budget: b, rules: [{match: {without_header: [Cookie]}, cost: 2}]", "rules[0] with the header Cookie"},
		{fair, "budget: b, tenant: {header: X-Tenant}", "its tenant with"},
		{fair, "budget: b, tenant: {client: true, key: X-User}", "its tenant's share"},
		{fair, "budget: b, rules: [{match: {path: /a}, tenant: {header: X-Tenant}}]", "its tenant with"},
		{limit("plans: {header: X-Plan, limits: {pro: 20/s}}"), "debug: false", "its plan in k"},
		{limit("classes: [{name: a, reserve: 50%, match: {header: {A: b}}}, {name: b, reserve: 50%}]"), "debug: false", "its class in k"},
		{limit("match: {except: {header: {A: b}}}"), "debug: false", "an exception from k"},

		{fair, "budget: b, rules: [{match: {header: {host: a}}, tenant: {header: host}}]", ""},
		{limit("match: {header: {A: b}, except: {without_header: [B]}}"), "debug: false", ""},
		{limit("match: {descriptor: {a: b}}, plans: {header: X-Plan, limits: {pro: 20/s}}"), "debug: false", ""},
	} {
		for _, listen := range []string{"127.0.0.1:8080", "0.0.0.0:8080"} {
			parse := func(more string) error {
				_, err := Parse("f", []byte(strings.Replace(fileWith(c.limits, "backends: [{url: 'http://b'}], "+c.listener+more), "127.0.0.1:8080", listen, 1)))
				return err
			}
			if err := parse(""); (err == nil) != (c.chooses == "") || err != nil && !strings.Contains(err.Error(), c.chooses) {
				t.Errorf("%s; %s on %s: got %v, want %q", c.limits, c.listener, listen, err, c.chooses)
			}
			if err := parse(", " + anyPeer); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestForwardingHeadersNeedTrustedPeersUnlessOnlyLocalProgramsConnect(t *testing.T) {
	const proxy = ", backends: [{url: 'http://b'}]"
	for fields, want := range map[string]string{
		"127.0.0.1:8080'":                                                     "",
		"127.0.0.1:8080', trusted_hops: 2" + proxy:                            "",
		"0.0.0.0:8080'" + proxy:                                               "",
		"0.0.0.0:8080', trusted_peers: [10.0.0.0/8]":                          "",
		"0.0.0.0:8080'":                                                       "trusted_peers: is missing",
		"0.0.0.0:8080', trusted_hops: 1" + proxy:                              "trusted_peers: is missing",
		"0.0.0.0:8080', check: {enabled: true}" + proxy:                       "trusted_hops: is missing",
		"0.0.0.0:8080', trusted_peers: [10.0.0.0/8]" + proxy:                  "trusted_hops: is missing",
		"0.0.0.0:8080', trusted_peers: [10.0.0.0/8], trusted_hops: 0" + proxy: "",
		"127.0.0.1:8080', trusted_hops: 0":                                    "set trusted_hops: 1",
	} {
		text := strings.Replace(fileWith("key_limits: [{name: k, per: {client: true}, limit: 9/s}]", "debug: false"), "127.0.0.1:8080'", fields, 1)
		if got := findings(Parse("f", []byte(text))); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}
