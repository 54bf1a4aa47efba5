package envoy_test

import (
	"testing"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestARuleMatchesEverySpellingOfAHost(t *testing.T) {
	for _, c := range []struct {
		pattern, value string
		want           bool
	}{
		{"shop.example", "SHOP.example.:8443", true},
		{"Shop.Example.", "shop.example", true},
		{"*.bücher.example", "a.xn--bcher-kva.example", true},
		{"[2001:db8:0::1]", "[2001:DB8::1]:80", true},
		{"shop.example:8443", "Shop.example.:08443", true},
		{"shop.example:*", "shop.example:1", true},
		{"shop.example:8443", "shop.example", false},
		{"shop.example", "shop.example.org", false},
		// The ID of a quota bucket has the rule's own pattern.
		{"*.Bücher.example.:*", "*.Bücher.example.:*", true},
	} {
		for _, key := range []string{"host", "authority", ":authority"} {
			m, err := envoy.NewMatcher(envoy.Config{OnUnknown: gate.UnknownDeny, Domains: []envoy.Domain{
				{Name: "edge", Budget: "b", Rules: []envoy.Rule{{Match: map[string]string{key: c.pattern}, Class: "c"}}},
			}})
			if err != nil {
				t.Fatal(err)
			}
			if _, got := m.Find("edge", []envoy.Pair{{Key: key, Value: c.value}}); got != c.want {
				t.Errorf("%s %q with the pattern %q: got %t, want %t", key, c.value, c.pattern, got, c.want)
			}
		}
	}
}

func domainWith(rule envoy.Rule) envoy.Config {
	return envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow, Domains: []envoy.Domain{{Name: "edge", Budget: "origin", Class: "low", Rules: []envoy.Rule{rule}}}}
}

func TestAMalformedHostIsRefusedWhereARuleReadsTheHost(t *testing.T) {
	for name, c := range map[string]struct {
		rule envoy.Rule
		want string
	}{
		"match":   {envoy.Rule{Match: map[string]string{"host": "shop.example"}}, "- -"},
		"tenant":  {envoy.Rule{Match: map[string]string{"path": "*"}, Tenant: "host"}, "- -"},
		"neither": {envoy.Rule{Match: map[string]string{"path": "*"}}, "+ +"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFixture(t, 100, 100).service(domainWith(c.rule))
			wantCodes(t, ask(t, s, edge(describe(entry("path", "/"), entry("host", "shop.example..")))), c.want)
			wantCodes(t, ask(t, s, edge(describe(entry("path", "/"), entry("host", "shop.example.")))), "+ +")
		})
	}
}

func TestNoSpellingOfAHostEscapesItsKeyLimit(t *testing.T) {
	matching := func(m policy.Match) policy.Limit {
		l := keylimittest.Limit(1, policy.Source{From: policy.Client})
		l.Match = m
		return l
	}
	for name, limit := range map[string]policy.Limit{
		"per host":     keylimittest.Limit(1, policy.Source{From: policy.Host}),
		"per header":   keylimittest.Limit(1, policy.Source{From: policy.Header, Name: "Host"}),
		"per tenant":   keylimittest.Limit(1, policy.Source{From: policy.Tenant}),
		"match host":   matching(policy.Match{Host: "Shop.example."}),
		"match header": matching(policy.Match{Headers: map[string]string{"Host": "shop.example"}}),
	} {
		t.Run(name, func(t *testing.T) {
			rule := envoy.Rule{Match: map[string]string{"path": "*"}}
			if name == "per tenant" {
				rule.Tenant = "host"
			}
			s := newFixture(t, 100, 100).keyed(domainWith(rule), keylimittest.New(t, true, limit))
			to := func(host string) *request { return edge(describe(entry("path", "/"), entry("host", host))) }
			wantCodes(t, ask(t, s, to("shop.example")), "+ +")
			for _, host := range []string{"SHOP.example", "shop.example.:80", "shop.example..", "shop.example:x"} {
				wantCodes(t, ask(t, s, to(host)), "- -")
			}
			wantCodes(t, ask(t, s, to("open.example")), "+ +")
		})
	}
}
