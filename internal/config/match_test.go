package config

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func mustParse(t *testing.T, limits, listener string) *Config {
	t.Helper()
	c, err := Parse("f", []byte(fileWith(limits, listener)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// matchCases lists, for each condition, requests that meet it in all readings, in some, and in none.
func matchCases() map[string][3][]string {
	return map[string][3][]string{
		"query: {do: edit}":            {{"GET /?a&do=%65dit"}, {"GET /?do=edit&do=view", "GET /?a;do=edit"}, {"GET /", "GET /?do=view"}},
		"cookie: {tier: gold}":         {{"GET /|Cookie: a=1; tier=gold"}, {"GET /|Cookie: tier=gold|Cookie: tier=free"}, {"GET /", "GET /|Cookie: tier=free"}},
		"except_network: [10.0.0.0/8]": {{"GET /"}, {"GET /|From: unknown"}, {"GET /|From: 10.0.0.1", "GET /|From: ::ffff:10.0.0.1"}},
		"without_header: [X-Bot]":      {{"GET /", "GET /|X-Bot:  "}, nil, {"GET /|X-Bot: 1"}},
	}
}

func TestAKeyLimitCoversAnyReadingOfARequest(t *testing.T) {
	for condition, c := range matchCases() {
		t.Run(condition, func(t *testing.T) {
			f := newFrontend(t, "key_limits: [{name: k, per: {host: true}, match: {"+condition+"}, limit: blocked}]", "trusted_peers: [203.0.113.0/24]")
			f.want(429, slices.Concat(c[0], c[1])...)
			f.want(200, c[2]...)
		})
	}
}

func TestAnExceptionAppliesOnlyIfAllReadingsMatch(t *testing.T) {
	for condition, c := range matchCases() {
		t.Run(condition, func(t *testing.T) {
			f := newFrontend(t, "key_limits: [{name: k, per: {host: true}, match: {except: {"+condition+"}}, limit: blocked}]", "debug: false")
			f.want(200, c[0]...)
			f.want(429, slices.Concat(c[1], c[2])...)
		})
	}
}

func TestARuleExemptsOnlyIfAllReadingsMatch(t *testing.T) {
	for condition, c := range matchCases() {
		t.Run(condition, func(t *testing.T) {
			f := newFrontend(t, "key_limits: [{name: k, per: {host: true}, limit: blocked}]", anyPeer+", rules: [{match: {"+condition+"}, allow: true}]")
			f.want(200, c[0]...)
			f.want(429, slices.Concat(c[1], c[2])...)
		})
	}
}

func TestASecondValueDoesNotEscapeARule(t *testing.T) {
	for condition, c := range matchCases() {
		t.Run(condition, func(t *testing.T) {
			f := newFrontend(t, "budgets: [{name: b, limit: 2/s}]", anyPeer+", on_unknown: allow, retry_by: off, rules: [{match: {method: [PUT]}, allow: true}, {match: {"+condition+"}, budget: b}]")
			f.want(200, c[0][0], c[0][0])
			f.want(429, slices.Concat(c[0], c[1])...)
			f.want(200, c[2]...)
			for _, request := range c[1] {
				f.want(200, strings.Replace(request, "GET", "PUT", 1))
			}
		})
	}
}

func TestAClassNeedsAllReadingsToMatch(t *testing.T) {
	for condition, c := range matchCases() {
		t.Run(condition, func(t *testing.T) {
			f := newFrontend(t, "key_limits: [{name: k, per: {host: true}, limit: 10/s, classes: [{name: a, reserve: 90%, match: {"+condition+"}}, {name: b, reserve: 10%}]}]", anyPeer)
			for range 10 { // uses up what the last class can get
				f.send(c[2][0])
			}
			f.want(429, slices.Concat(c[1], c[2])...)
			f.want(200, c[0]...)
		})
	}
}

func TestAMissingHeaderCountsOnlyFromTrustedPeers(t *testing.T) {
	f := newFrontend(t, "key_limits: [{name: k, per: {host: true}, limit: blocked}]", "trusted_peers: [10.0.0.0/8], rules: [{match: {without_header: [X-Bot]}, allow: true}]")
	f.want(200, "GET /|From: 10.0.0.1")
	f.want(429, "GET /", "GET /|From: 10.0.0.1|X-Bot: |X-Bot: 1")
}

func TestAnExceptedNetworkStillPaysTheOriginsLimit(t *testing.T) {
	f := newFrontend(t, "key_limits: [{name: client, per: {client: true}, match: {except_network: [10.0.0.0/8]}, limit: 1/hour}, {name: site, per: {host: true}, limit: 4/hour}]", "debug: false")
	const office = "GET /|From: 10.0.0.1"
	f.want(200, "GET /")
	f.want(429, "GET /")
	f.want(200, office, office, office)
	f.want(429, office)
}

func TestTheCheckNamesConditionsThatAPlaceCannotUse(t *testing.T) {
	const budget = "budgets: [{name: b, limit: 2/s}]"
	limit := func(fields string) [2]string {
		return [2]string{"key_limits: [{name: k, limit: 9/s, " + fields + "}]", "debug: false"}
	}
	rule := func(match string) [2]string {
		return [2]string{budget, "budget: b, rules: [{match: {" + match + "}}]"}
	}
	const per, classes = "per: {host: true}, ", "classes: [{name: a, reserve: 50%%, match: {%s}}, {name: b, reserve: 50%%}]"
	for file, want := range map[[2]string]string{
		limit(per + "match: {model: o3}"):                                                  "match.model: can be matched only by a listener's rule",
		limit(per + fmt.Sprintf(classes, "model: o3")):                                     "classes[0].match.model: can be matched only",
		limit(per + fmt.Sprintf(classes, "descriptor: {a: b}")):                            "cannot select a class",
		limit(per + "match: {except_network: [10.0.0.1/8]}"):                               "write 10.0.0.0/8",
		limit(per + "match: {cookie: {'a b': c}}"):                                         `"a b" is not a valid name`,
		limit(per + "match: {cookie: {'wordpress_*': '*'}}"):                               "only a value can have",
		limit(per + "match: {query: {'a=b': '*'}}"):                                        "is not a valid name",
		limit(per + "match: {query: {a: ''}}"):                                             "a has no pattern",
		limit("per: {host: true, ipv4_prefix: 24}"):                                        "add client: true",
		limit("per: {client: true, ipv4_prefix: 7}"):                                       "between",
		limit("per: {client: true, ipv4_prefix: 33}"):                                      "between",
		limit(per + "match: {except: {}}"):                                                 "match.except: matches all requests, so the limit would count none",
		limit(per + "match: [{path: /a, except: [{path: /b}, {}]}]"):                       "match[0].except[1]: matches all requests",
		limit(per + "match: {except: {path: /a, except: {path: /b}}}"):                     "match.except.except: can stand only in a key limit's own match",
		limit(per + "match: {except: {model: o3}}"):                                        "match.except.model: can be matched only",
		limit(per + fmt.Sprintf(classes, "except: {path: /a}")):                            "classes[0].match.except: can stand only",
		rule("path: /a/*, except: {path: /a/b}"):                                           "match.except: can stand only in a key limit's own match",
		{budget, "budget: b, client_header: X-Real-IP"}:                                    "client_header: is set, but trusted_peers does not single out your proxies",
		{budget, "budget: b, client_header: X-Real-IP, trusted_peers: [0.0.0.0/0]"}:        "client_header: is set, but trusted_peers does not single out your proxies",
		{budget, "budget: b, client_header: x-forwarded-for, trusted_peers: [10.0.0.0/8]"}: "set trusted_hops: auto",
		{budget, "budget: b, client_header: 'Real IP', trusted_peers: [10.0.0.0/8]"}:       "is not a header name",
		rule("descriptor: {a: b}"):                                                         "match.descriptor: is for Envoy's calls",
		rule("network: [10.1.0.0/16], except_network: [10.0.0.0/8]"):                       "so no request matches",
	} {
		if _, err := Parse("f", []byte(fileWith(file[0], file[1]))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
}

func TestARuleIsHiddenOnlyByAWiderOne(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"cleared: true", "cleared: false"}:                               false,
		{"cleared: true", "cleared: true, path: /a"}:                      true,
		{"cookie: {a: b}", "path: /a"}:                                    false,
		{"query: {a: b}", "query: {a: c}"}:                                false,
		{"query: {a: '*'}", "query: {a: c}"}:                              true,
		{"without_header: [A, B]", "without_header: [A]"}:                 false,
		{"except_network: [10.0.0.0/8]", "except_network: [10.0.0.0/16]"}: false,
		{"except_network: [10.0.0.0/16]", "except_network: [10.0.0.0/8]"}: true,
	} {
		_, err := Parse("f", []byte(fileWith("budgets: [{name: b, limit: 2/s}]", anyPeer+", clearance: true, budget: b, rules: [{match: {"+pair[0]+"}}, {match: {"+pair[1]+"}}]")))
		if (err != nil) != want || want && !strings.Contains(err.Error(), "never decides") {
			t.Errorf("%s before %s: got %v", pair[0], pair[1], err)
		}
	}
}

func TestAProxyCachesNoRefusalAcrossWhatDecidesIt(t *testing.T) {
	for condition, want := range map[string]string{
		"cookie: {a: b}":               "[cookie] false false",
		"query: {a: b}":                "[] true false",
		"except_network: [10.0.0.0/8]": "[] false true",
		"cleared: true":                "[cookie] false true",
	} {
		for _, place := range []string{"match: {" + condition + "}", "match: {except: {" + condition + "}}", "classes: [{name: a, reserve: 50%, match: {" + condition + "}}, {name: b, reserve: 50%}]"} {
			limits := mustParse(t, "key_limits: [{name: k, per: {host: true}, limit: 9/s, "+place+"}]", "debug: false").KeyPolicy()
			p := policy.PlanForProxy(limits)
			if got := fmt.Sprint(p.Headers, p.Query, p.Client); got != want {
				t.Errorf("%s: got %s, want %s", place, got, want)
			}
		}
	}
}

func TestEdgeConditionsAreDescribedAndNeedTheirOwnFormat(t *testing.T) {
	for fields, want := range map[string]string{
		"per: {client: true}, match: {cookie: {a: b}}":               "client; cookie a: b",
		"per: {client: true}, match: {query: {a: b}}":                "client; query a: b",
		"per: {client: true}, match: {except_network: [10.0.0.0/8]}": "client; except network 10.0.0.0/8",
		"per: {client: true, ipv4_prefix: 24}":                       "client (IPv4 by /24, IPv6 by /64); all requests",
	} {
		l := mustParse(t, "key_limits: [{name: k, limit: 9/s, "+fields+"}]", "debug: false").KeyPolicy()[0]
		if got := l.DescribeKey() + "; " + l.DescribeMatch(); got != want || !l.UsesEdgeSettings() {
			t.Errorf("%s: got %q and %t, want %q and true", fields, got, l.UsesEdgeSettings(), want)
		}
	}
}

func TestIPv4PrefixCountsANetworkAsOneClient(t *testing.T) {
	const limit = "key_limits: [{name: k, per: {client: true, ipv4_prefix: %d}, limit: 1/hour, keys: {%s}}]"
	f := newFrontend(t, fmt.Sprintf(limit, 24, "203.0.113.0/24: blocked, 10.1.1.7: blocked"), "debug: false")
	f.want(200, "GET /|From: 192.0.2.1", "GET /|From: 192.0.3.1", "GET /|From: 2001:db8::1", "GET /|From: 2001:db8:0:1::1", "GET /|From: unknown")
	f.want(429, "GET /|From: 203.0.113.9", "GET /|From: 10.1.1.8", "GET /|From: 192.0.2.255", "GET /|From: 64:ff9b::192.0.2.2")
	if got := f.keys.LastRefused(); got != "192.0.2.0/24" {
		t.Errorf("the refused key is %q", got)
	}
	byNetwork, byAddress := f.cfg.KeyPolicy()[0], mustParse(t, fmt.Sprintf(limit, 32, ""), "debug: false").KeyPolicy()[0]
	if _, err := byNetwork.Canonical("192.0.0.0/16"); !strings.Contains(fmt.Sprint(err), "network of 24 bits") {
		t.Errorf("a larger network gives %v", err)
	}
	const ofAddress = "has keys of an address (IPv6 /64)"
	if byAddress.UsesEdgeSettings() || !slices.Contains(keylimit.Meaning(byAddress), ofAddress) || slices.Contains(keylimit.Meaning(byNetwork), ofAddress) {
		t.Errorf("a prefix of 32 means %q, and one of 24 %q", keylimit.Meaning(byAddress), keylimit.Meaning(byNetwork))
	}
}

func TestARuleThatChoosesABackendNeedsNoBudgetAndLiftsNoLimit(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }))
	defer other.Close()
	const keyLimit, budget = "key_limits: [{name: k, per: {host: true}, limit: 2/hour}]", "budgets: [{name: b, limit: 2/s, classes: [{name: hi, reserve: 100%}, {name: lo, reserve: 0%}]}]"
	for name, c := range map[string][2]string{
		"key limit":          {keyLimit, ""},
		"key limit and deny": {keyLimit, "on_unknown: deny, "},
		"default":            {budget, "default: {budget: b, class: lo}, "},
		"listener's budget":  {budget, "budget: b, default: {class: lo}, "},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFrontend(t, c[0], c[1]+"rules: [{match: {host: shop.test}, backends: [{url: '"+other.URL+"'}]}]")
			f.want(202, "GET http://shop.test/", "GET http://shop.test/")
			f.want(429, "GET http://shop.test/")
			if len(f.cfg.Warnings()) > 0 {
				t.Errorf("warnings: %q", f.cfg.Warnings())
			}
		})
	}
}

func TestARuleWithoutABudgetNamesTheTenantForKeyLimits(t *testing.T) {
	f := newFrontend(t, "key_limits: [{name: k, per: {tenant: true}, limit: 1/hour}]", anyPeer+", tenant: {client: true}, rules: [{match: {path: /api}, tenant: {header: X-Team}}]")
	f.want(200, "GET /api|X-Team: a", "GET /api|X-Team: b", "GET /|X-Team: a")
	f.want(429, "GET /api|X-Team: a|From: 10.0.0.1", "GET /|X-Team: c")
}
