package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestASettingWithoutEffectOrWithALikelierMeaningIsNamed(t *testing.T) {
	const (
		limit  = "limit: 50/s"
		none   = "debug: false"
		peers  = "trusted_peers: [127.0.0.1/32], "
		header = peers + "tenant: {header: X-Tenant}"
		proxy  = "backends: [{url: 'http://b'}], "
		paced  = proxy + "egress: {budget: api}"
		two    = limit + ", classes: [{name: hi, reserve: 100%%, %s}, {name: lo, reserve: 0%%, %s}]"
		both   = "default: {class: lo}, rules: [{match: {path: /a}, class: hi}]"
	)
	named := func(tenant string) string { return limit + ", tenants: {named: [{" + tenant + "}]}" }
	for _, c := range []struct{ budget, listener, want string }{
		{named("name: trial, allowances: [3/day]"), none, `named[0].name: no request can be tenant "trial"`},
		{named("name: trial"), "tenant: {client: true}", `no request can be tenant "trial"`},
		{named("name: free-*"), header, `"free-*" is one name, not a pattern`},
		{named("name: 10.0.0.0/8"), none, "not a pattern or a network"},
		{named("name: '2001:db8::1'"), none, "fix: write 2001:db8::"},
		{named("name: ' acme'"), header, "no space at either end"},
		{named("name: false"), header, "which Helm and other tools make of no"},
		{named("name: 10.0.0.1, limit: 600/min, allowances: [3/day]"), none, ""},

		{"limit: 1B/day", paced, "budgets[0].limit: B means bytes, not a billion"},
		{"limit: 50kB/s, allowances: [2B/month]", paced, "allowances[0]: B means bytes"},
		{"limit: 20000/m", none, "m means a minute, not a month"},
		{named("name: a, limit: 1M/m"), header, "m means a minute"},
		{named("name: a, limit: 1M/min"), header, "1,000,000 requests a minute, 333 times the whole budget"},
		{named("name: a, limit: 1200/day"), header, "is a rate, spread evenly: 50 requests an hour"},
		{"limit: 1M/30d", none, "is a rate, spread evenly"},
		{"limit: 3000r/m", none, ""},

		{limit + ", allowances: [5M/day]", none, "5M/day is never reached: the limit 50/s"},
		{limit + ", allowances: [100/day, 50/month]", none, "100/day is never reached: the allowance 50/month"},
		{limit + ", allowances: [10/day, 500/month]", none, "500/month is never reached"},
		{named("name: a, allowances: [20/day]") + ", allowances: [10/day]", header, "named[0].allowances[0]: 20/day is never reached"},
		{named("name: a, limit: 0/s, allowances: [20/day]"), header, "while the tenant is blocked"},
		{limit + ", tenants: {each: 60/s per node}", header, "each: is more than the whole budget"},
		{limit + ", tenants: {each: 5/s per node}, classes: [{name: a, tenants: {fair: true}}]", header, "budgets[0].tenants: has no effect"},
		{limit + ", takeover: 50%", none, "takeover: has no effect with cluster.single"},
		{limit + ", classes: [{name: a, lend: 5%}]", none, "lend: has no effect in a budget with one class"},
		{limit + ", cells: [{node: a, class: default, cap: 60/s}]", none, "cap: has no effect"},
		{fmt.Sprintf(two, "preempts: true", "lend: 100%"), both, "preempts: has no effect while no lower class has protect below 100%"},
		{fmt.Sprintf(two, "protect: 50%", "lend: 100%"), both, "protect: has no effect"},
		{fmt.Sprintf(two, "lend: 50%", "borrow: 50%"), both, "the class never gets anything"},
		{fmt.Sprintf(two, "lend: 50%", "lend: 100%"), "default: {class: lo}", "classes[0]: limits nothing at this node"},
		{limit + "}, {name: spare, limit: 1/s", none, "budgets[1]: limits nothing at this node"},
		{fmt.Sprintf(two, "lend: 50%", "lend: 100%"), proxy + both, ""},

		{limit, header, "listeners[0].tenant: limits no tenant"},
		{limit, proxy + header + ", concurrency: {per_tenant: 2}", ""},
		{limit + ", tenants: {each: 5/s per node}", peers + "tenant: {header: A, key: B}", "tenant.key: has no effect"},
		{limit, "response_timeout: 5s", "response_timeout: has no effect on a listener without backends"},
		{limit, peers + "limits: {refusals: 5/s}", "refusals: has no effect on a listener without backends"},
		{limit, "trusted_hops: 0, limits: {connections_per_client: 5}", "connections_per_client: also limits the proxies that send checks"},
		{limit, proxy + "trusted_hops: 1, limits: {refusals: 5/s}", "refusals: has no effect while every peer is a trusted proxy"},
		{limit, proxy + "limits: {connections: 5, connections_per_client: 5}", "one client can still take all of them"},
		{limit, proxy + "trusted_hops: 1, trusted_peers: [10.0.0.0/8], limits: {refusals: 5/s, connections_per_client: 5}", ""},
		{limit, "limits: {in_flight: 5}", "in_flight: has no effect"},
		{limit, "backends: [{url: 'http://b', weight: 5}]", "weight: has no effect"},
		{limit, proxy + "check: {refusal_status: 429}", "refusal_status: has no effect until check.enabled"},
		{limit, proxy + "concurrency: {per_backend: 2, queue_timeout: 5s}", "queue_timeout: has no effect"},
		{limit, proxy + "charges: [{budget: api, timeout: 5s}]", "timeout: has no effect"},
		{limit, "tls: {min_version: '1.3'}", "TLS is off"},
		{limit, proxy + "on_unknown: deny, default: {class: default}, rules: [{match: {path: /a}}]", "default: has no effect with on_unknown: deny"},
		{limit, proxy + "rules: [{match: {path: /a/*}}, {match: {path: /a/b*, method: [GET]}, cost: 5}]", "rules[1]: never decides"},
		{limit, proxy + "rules: [{match: {path: /a/b*, method: [GET]}}, {match: {path: /a/*}}, {match: {host: a}}]", ""},
		{limit, proxy + "rules: [{match: {path: '/a?b=1'}}]", "the query is no part of the path"},
		{limit, proxy + "rules: [{match: {path: '/users/:id'}}]", "only * stands for other text"},
		{limit, "add_headers: {A: '${ORIGIN}'}", "write ${env:ORIGIN}"},
		{limit, "debug: false}]\nusage: {names: true}\nx-: [{", "usage.names: has no effect"},
		{limit, "debug: false}]\nenvoy: [{name: e, listen: '127.0.0.1:81', on_unknown: deny, quota: {ttl: 1s}", "ttl: has no effect"},
	} {
		cfg, err := loadListener(t, c.budget, c.listener)
		if got := findings(cfg, err); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s; %s: got %q, want %q", c.budget, c.listener, got, c.want)
		}
	}
}

func TestAChangeGetsTheWarningsOfItsBudgets(t *testing.T) {
	c, err := ParseChange("", []byte("cluster: {time_zone: Asia/Tokyo}\nlog: {level: warn}\nbudgets: [{name: a, limit: 1B/day}]"), []Node{{"a", 1}})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"B means bytes", "time_zone: has no effect", "log: is each node's own"} {
		if !strings.Contains(strings.Join(c.Warnings(), "\n"), want) {
			t.Errorf("got %q, want %q", c.Warnings(), want)
		}
	}
}

func TestAVariableForAFieldThatHasNoneIsNamed(t *testing.T) {
	c, err := loadListener(t, "limit: 5/s", "debug: false", "SUBAK_LISTENERS_0_LISTEN=:80", "SUBAK_ADMIN_SERVICE_HOST=10.0.0.1", "SUBAK_GOSSIP_PORT_7946_UDP=x")
	if err != nil || len(c.Warnings()) != 1 || !strings.Contains(c.Warnings()[0], "SUBAK_LISTENERS_0_LISTEN is ignored") {
		t.Errorf("got %q, %v", c.Warnings(), err)
	}
}

func TestTheSummarySaysHowTenantsAllowancesAndChargesWereRead(t *testing.T) {
	c, err := loadListener(t, "limit: 50/s, allowances: [2M/month], tenants: {each: 5/min per node, named: [{name: a, limit: 100/m, allowances: [1/day]}]}",
		anyPeer+", tenant: {header: X-Tenant}, charges: [{budget: api, cost: 3}]")
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(*c.Summary())
	for _, want := range []string{
		"2,000,000 requests in each calendar month", "each gets at most 5 requests a minute at each node", "midnight (UTC)",
		`"a": weight 1; at most 100 requests a minute over all nodes; 1 request in each calendar day`, "tenant: the header X-Tenant", "3 requests to class default",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
}
