package config

import (
	"errors"
	"strings"
	"testing"
)

// findings returns the errors of a configuration, or else its warnings.
func findings(c *Config, err error) string {
	if err != nil {
		return err.Error()
	}
	return strings.Join(c.Warnings(), "\n")
}

func TestALimitThatCannotApplyIsAnErrorUnlessAnotherNodeOrAProgramCanApplyIt(t *testing.T) {
	type verdict string
	const (
		always    verdict = "an error"
		ifSingle  verdict = "an error only at a single node"
		onlyWarns verdict = "a warning"

		api      = "budgets: [{name: api, limit: 9/s}]\n"
		backends = "backends: [{url: 'http://b'}]"
		pays     = backends + ", budget: api"
		envoy    = "\nenvoy: [{name: e, listen: '127.0.0.1:81', "
	)
	limit := func(fields string) string { return "key_limits: [{name: k, limit: 5/s, " + fields + "}]" }
	match := func(conditions string) string { return limit("per: {host: true}, match: {" + conditions + "}") }
	tenants := func(fields string) string { return "budgets: [{name: api, limit: 9/s, tenants: {" + fields + "}}]" }
	for _, c := range []struct {
		limits, listener, says string
		want                   verdict
	}{
		{api, pays + ", rules: [{match: {path: /a*}}, {match: {path: /ab}}]", "never decides", always},
		{api, pays + ", rules: [{match: {path: /a}, allow: false}]", "refuses nothing", always},
		{api, pays + ", rules: [{match: {cleared: true}}]", "sees no cleared request", always},
		{api, backends + ", on_unknown: allow, rules: [{match: {path: /a}, wait: 1s}]", "nothing limits its requests", onlyWarns},
		{api + envoy + "on_unknown: deny, domains: [{name: d, budget: api, rules: [{match: {a: '*'}}, {match: {a: b}}]}]}]", pays, "never decides", always},
		{limit("per: {host: true}"), backends + ", on_unknown: deny", "no key limit ever applies", always},
		{"budgets: [{name: api, limit: 1KB/s}]", pays, "nothing measures them", always},
		{"budgets: [{name: api, limit: 9 emails/s}]", pays, "nothing measures them", onlyWarns},

		{match("path: '/users/:id'"), backends, "router's parameter", always},
		{match("path: '^/api/.*'"), backends, "match.path", always},
		{match("host: .example.com"), backends, "matches no host", always},
		{match("method: [ANY]"), backends, "is no wildcard", always},
		{match("query: {$arg_a: b}"), backends, "like a variable", always},
		{match("without_header: [$http_a]"), backends, "like a variable", always},
		{match("path: /api/"), backends, "ends with a slash", onlyWarns},
		{match("path: '/app/[slug]'"), backends, "router's parameter", onlyWarns},
		{match(`path: "/it's (a) ]]}"`), backends, "regular expression", onlyWarns},
		{match("host: '**.example.com'"), backends, "has **", onlyWarns},
		{match("method: [GOT]"), backends, "probably misspelled", onlyWarns},
		{match("query: {a: '^b$'}"), backends, "match.query.a", onlyWarns},

		{limit("per: {header: X-Real-IP}"), backends, "a new key for each request", always},
		{limit("per: {header: $http_x_key}"), backends, "like a variable", always},
		{limit("per: {header: $remote_addr}"), backends, "write client: true", always},
		{limit("per: {header: Host}, keys_file: hosts.csv"), backends, "each invented host", always},
		{limit("per: {header: K}, keys: {'test-*': blocked}"), backends, "stands only for itself", always},
		{limit("per: {header: K}, keys: {'a*b': blocked}"), backends, "stands only for itself", onlyWarns},
		{limit("plans: {limits: {'pro-*': 9/s}}"), backends, "stands only for itself", always},
		{limit("per: {tenant: true}, keys: {acme: blocked}"), backends + ", tenant: {client: true}", "applies to no request", ifSingle},
		{limit("per: {header: K}, keys: {'Bearer a': blocked}"), backends, "applies to no request", onlyWarns},

		{limit("shadow: false"), backends, "it has no per", ifSingle},
		{limit("per: {descriptor: user}"), backends, "no Envoy service", ifSingle},
		{limit("per: {tenant: true}"), backends, "all requests are one key", always},
		{limit("per: {tenant: true}, match: {host: a}"), backends, "all requests are one key", ifSingle},
		{api + limit("per: {host: true}, cost_of: api"), backends + ", on_unknown: allow", "counts nothing", ifSingle},
		{limit("per: {clearance: true}"), backends, "depends on a clearance", ifSingle},
		{limit("per: {host: true}, concurrent: 2"), "debug: false", "is not enforced", always},
		{limit("per: {host: true}, count_status: [401], match: {path: /a}"), "debug: false", "show no response", ifSingle},
		{limit("per: {host: true}, concurrent: 2, match: {path: /a}"), backends + ", check: {enabled: true}, trusted_hops: 1", "is not enforced", onlyWarns},
		{api + limit("per: {host: true}") + envoy + "default: {budget: api}, quota: {enabled: true}}]", pays, "take quotas", always},
		{api + match("path: /a") + envoy + "default: {budget: api}, quota: {enabled: true}}]", pays, "take quotas", onlyWarns},

		{tenants("each: 1/s per node"), pays, "identifies the tenant", ifSingle},
		{tenants("named: [{name: acme}]"), pays, "no request can be tenant", ifSingle},
		{tenants("named: [{name: 'a*'}]"), pays, "is one name", always},
	} {
		single := fileWith(c.limits, c.listener)
		cluster := strings.NewReplacer("single: true, ", "", "[{name: a}]", "[{name: a}, {name: b}]", "7946'", "7946', seeds: ['127.0.0.1:7948']").Replace(single)
		for text, wantError := range map[string]bool{single: c.want != onlyWarns, cluster: c.want == always} {
			cfg, err := Load([]string{write(t, text)}, []string{}, flagsOf(t))
			if said := findings(cfg, err); !strings.Contains(said, c.says) || (err != nil) != wantError {
				t.Errorf("want %s with %q, got %s (error: %t) for\n%s", c.want, c.says, said, err != nil, text)
			}
			if faults, _ := errors.AsType[Faults](err); len(faults) > 0 && faults[0].Fix == "" {
				t.Errorf("%v has no fix", err)
			}
		}
	}
}

func TestOneCheckNamesEveryEditThatAnOlderFileNeeds(t *testing.T) {
	_, err := Load([]string{write(t, fileWith(
		"budgets: [{name: api, limit: 9/s, tenants: {each: 1/s}}]\nkey_limits: [{name: k, per: {client: true}, limit: 5/s, match: {path: '/users/:id'}}]\nadmin: {listen: '0.0.0.0:1'}",
		"backends: [{url: 'http://api.openai.com', set_headers: {Authorization: Bearer sk-0a1b2c3d4e5f6a7b}}], budget: api, tenant: {header: X-Tenant}, rules: [{match: {path: /a*}}, {match: {path: /ab}}]"))}, []string{}, flagsOf(t))
	for _, field := range []string{"admin.", "without TLS", "tenants.each", "match.path", "trusted_peers: is missing", "trusted_hops: is missing", "rules[1]"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("want an error about %s, got %v", field, err)
		}
	}
}
