package config_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
)

// withLimits returns a file with key limits in which each entry is written without its braces.
func withLimits(listener string, limits ...string) string {
	return singleNode + "key_limits: [{" + strings.Join(limits, "}, {") + "}]\n" +
		"listeners: [{name: web, listen: '127.0.0.1:80', backends: [{url: 'http://b'}]" + listener + "}]\n"
}

// applying lists the key limits of a request, each with its key and amount.
func applying(t *testing.T, cfg *config.Config, request string) string {
	t.Helper()
	var limits []string
	for _, l := range explain(t, cfg, request).KeyLimits {
		if l.Applies {
			limits = append(limits, fmt.Sprintf("%s %q %s", l.Name, *l.Key, l.Amount))
		}
	}
	return strings.Join(limits, ", ")
}

const (
	site      = "name: site, per: {client: true}, limit: 5/min"
	poll      = "name: poll, per: {client: true}, limit: 20/min, match: {path: /poll}"
	bySession = "name: session, per: {cookie: sid}, limit: 100/min, match: {cookie: {sid: '*'}}"
	anonymous = "name: anonymous, per: {client: true}, limit: 10/min, match: {except: {cookie: {sid: '*'}}}"
	client    = `"203.0.113.1"`
)

// In each file, FIX stands for what the user has written at first, and then for the text of the message.
func TestEachFixForKeyLimitsWorksWhenItIsPasted(t *testing.T) {
	for _, c := range []struct {
		name, file, before, fix, request, want string
	}{
		{"a route with a higher limit", withLimits("", site+", FIX", poll), "strict: false", "match: {except: {path: /poll}}", "/poll", "poll " + client + " 20/min"},
		{"and the rest of the site", withLimits("", site+", FIX", poll), "strict: false", "match: {except: {path: /poll}}", "/polls", "site " + client + " 5/min"},
		{
			"a site with a match", withLimits("", site+", match: {host: a.example, FIX}", "name: poll, per: {client: true}, limit: 400/hour, match: {host: a.example, path: /p/*}"),
			"path: '*'", "except: {host: a.example, path: /p/*}", "a.example/p/1", "poll " + client + " 400/hour",
		},
		{
			"a site with another exception", withLimits("", site+", match: {except: [{path: /health}, FIX]}", poll),
			"{path: /ready}", "{path: /poll}", "/poll", "poll " + client + " 20/min",
		},
		{
			"several routes", withLimits("", site+", burst: 50, FIX", "name: poll, per: {client: true, path: true}, limit: 20/min, match: [{path: /a}, {path: /b, method: [GET]}]"),
			"strict: false", "match: {except: [{path: /a}, {method: [GET], path: /b}]}", "/b", `poll "203.0.113.1,/b" 20/min`,
		},
		{
			"an unlimited route", withLimits("", site+", FIX", "name: free, per: {client: true}, limit: unlimited, match: {network: [203.0.113.0/24]}"),
			"strict: false", `match: {except: {network: ["203.0.113.0/24"]}}`, "/", "free " + client + " unlimited",
		},
		{
			"an invented session", withLimits("", bySession, anonymous, "FIX"), "name: slots, concurrent: 1", "name: each-address, per: {client: true}, limit: 100/min",
			"/\nCookie: sid=invented", "each-address " + client + ` 100/min, session "invented" 100/min`,
		},
		{
			"an invented header", withLimits(anyPeer, site+", match: {path: /login, except: {header: {X-Internal: '1'}}}", "FIX"),
			"name: slots, concurrent: 1", "name: each-address, per: {client: true}, match: {path: /login}, limit: 50/min", "/login\nX-Internal: 1", "each-address " + client + " 50/min",
		},
		{
			"anonymous requests", withLimits("", site+", match: {without_header: [authorization]}", "name: users, per: {header: Authorization}, limit: 9/min, match: {FIX}"),
			"path: '*'", `header: {Authorization: "*"}`, "/", "site " + client + " 5/min",
		},
		{
			"visitors without a session", withLimits("", anonymous, "name: all, per: {client: true}, limit: 900/min", "name: session, per: {cookie: sid}, limit: 9/min, match: {FIX}"),
			"path: '*'", `cookie: {sid: "*"}`, "/", "all " + client + " 900/min, anonymous " + client + " 10/min",
		},
		{"nginx's header", withLimits("", "name: l, limit: 5/min, per: {FIX}"), "header: $http_x_api_key", "header: X-Api-Key", "/\nX-Api-Key: k", `l "k" 5/min`},
		{"Django's header", withLimits("", "name: l, limit: 5/min, per: {FIX}"), "header: HTTP_X_API_KEY", "header: X-Api-Key", "/\nX-Api-Key: k", `l "k" 5/min`},
		{"nginx's parameter", withLimits("", "name: l, limit: 5/min, per: {FIX}"), "query: $arg_key", "query: key", "/?key=k", `l "k" 5/min`},
		{"nginx's cookie", withLimits("", "name: l, limit: 5/min, per: {FIX}"), "cookie: $cookie_sid", "cookie: sid", "/\nCookie: sid=k", `l "k" 5/min`},
		{"nginx's address", withLimits("", "name: l, limit: 5/min, per: {FIX}"), "header: $binary_remote_addr", "client: true", "/", "l " + client + " 5/min"},
		{"a word for the address", withLimits("", "name: l, limit: 5/min, per: FIX"), "ip", "{client: true}", "/", "l " + client + " 5/min"},
		{"another field for the address", withLimits("", "name: l, limit: 5/min, per: FIX"), "{ip: true}", "{client: true}", "/", "l " + client + " 5/min"},
		{
			"a CDN's header", withLimits(", client_header: Cf-Connecting-Ip, trusted_peers: [203.0.113.0/24]", "name: l, limit: 5/min, per: FIX"),
			"{header: CF-Connecting-IP}", "{client: true}", "/\nCF-Connecting-IP: 192.0.2.1", `l "192.0.2.1" 5/min`,
		},
		{"a trusted balancer", withLimits(", trusted_peers: [203.0.113.0/24], FIX", site), "debug: false", "trusted_hops: auto", "/\nX-Forwarded-For: 192.0.2.1", `site "192.0.2.1" 5/min`},
		{"a list of paths", withLimits("", site+", match: FIX"), "{path: [/a, /b]}", "[{path: /a}, {path: /b}]", "/b", "site " + client + " 5/min"},
		{"a method without a list", withLimits("", site+", match: {method: FIX}"), "POST", "[POST]", "POST /", "site " + client + " 5/min"},
		{"a pattern without quotes", withLimits("", site+", match: {path: FIX}"), "*.php", `"*.php"`, "/a.php", "site " + client + " 5/min"},
		{"a prefix", withLimits("", site+", match: {FIX}"), "prefix: /api", "path: /api/*", "/api/x", "site " + client + " 5/min"},
		{"an address without a length", withLimits("", site+", match: {except_network: [FIX]}"), "203.0.113.1", "203.0.113.1/32", "/", ""},
		{"a skipped route", withLimits("", site+", FIX"), "skip: /health", "match: {except: {path: /health}}", "/health", ""},
		{"a window in milliseconds", withLimits("", "name: l, per: {client: true}, FIX"), "limit: 1/s, windowMs: 900000", "limit: 100/15min", "/", "l " + client + " 100/15min"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, said := messages(strings.Replace(c.file, "FIX", c.before, 1)); !strings.Contains(said, c.fix) {
				t.Fatalf("want the fix %q in:\n%s", c.fix, said)
			}
			cfg, said := messages(strings.Replace(c.file, "FIX", c.fix, 1))
			if said != "" {
				t.Fatalf("after the fix: %s", said)
			}
			if got := applying(t, cfg, c.request); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestKeyLimitsGetAWarningOnlyIfTheyMissTheirPurpose(t *testing.T) {
	const (
		ceiling    = "name: all, per: {client: true}, limit: 1000/min"
		outOfReach = "is out of reach"
		forgeable  = "any client can escape"
		withBudget = "budgets: [{name: api, limit: 100/s}]\n"
	)
	except := func(conditions string) string { return site + ", match: {except: {" + conditions + "}}" }
	for i, c := range []struct{ file, want string }{
		{withLimits("", site, "name: more, per: {client: true}, limit: 9/min"), "raise the amount of site"},
		{withLimits("", site, "name: slow, per: {client: true}, limit: 301/hour, match: {path: /a}"), outOfReach},
		{withLimits("", "name: site, per: {client: true, ipv4_prefix: 24}, limit: 5/min", poll), outOfReach},
		{withLimits("", site, "name: pro, per: {client: true}, limit: 9/min, match: {header: {X-Secret: abc}}"), "except: THE MATCH OF pro"},
		{withLimits("", site, "name: slow, per: {client: true}, limit: 300/hour, match: {path: /a}"), ""},
		{withLimits("", site, "name: login, per: {client: true}, limit: 2/min, match: {path: /login}"), ""},
		{withLimits("", "name: quota, per: {client: true}, limit: 1000/day", "name: spikes, per: {client: true}, limit: 10/s"), ""},
		{withLimits("", site, "name: net, per: {client: true, ipv4_prefix: 24}, limit: 50/min"), ""},
		{withLimits("", site, "name: key, per: {header: K}, limit: 50/min"), ""},
		{withLimits("", site+", match: {method: [POST]}", poll), ""},
		{withLimits("", site+", match: {except_network: [10.0.0.0/8]}", poll), ""},
		{withLimits("", site+", count_status: [401]", poll), ""},
		{withLimits("", site, "name: slots, per: {client: true}, concurrent: 9"), ""},
		{withLimits("", site, "name: deny, per: {client: true}, limit: unlimited, keys: {192.0.2.1: blocked}"), ""},

		{withLimits("", except("query: {debug: '1'}")), forgeable},
		{withLimits("", except("without_header: [K]")), forgeable},
		{withLimits(", trusted_hops: 1, trusted_peers: [10.0.0.0/8]", except("header: {X-Internal: '1'}")), forgeable},
		{withLimits("", bySession, anonymous, ceiling+", match: {path: /api/*}"), forgeable},
		{withLimits("", bySession, anonymous, ceiling+", match: {except: {cookie: {sid: 'a*'}}}"), forgeable},
		{withLimits("", bySession, anonymous, ceiling+", shadow: true"), forgeable},
		{withLimits("", bySession, anonymous, "name: all, per: {client: true, path: true}, limit: 1000/min"), forgeable},
		{withLimits("", bySession, anonymous, ceiling), ""},
		{withLimits("", bySession, anonymous, ceiling+", match: {except: {path: /health}, except_network: [10.0.0.0/8]}"), ""},
		{withLimits("", bySession, anonymous, ceiling+", match: {cookie: {sid: '*'}}"), ""},
		{withLimits(anyPeer, except("header: {X-Internal: '1'}, network: [10.0.0.0/8]")), ""},
		{withLimits("", except("method: [OPTIONS]")), ""},
		{withLimits("", except("header: {host: a.example}")), forgeable},
		{withLimits("", except("host: a.example, path: /health")), ""},
		{withLimits("", except("path: /static/*.css")), ""},
		{withLimits("", site+", match: {host: a.example, except: {host: a.example, method: [GET]}}"), ""},

		{withLimits("", site+", match: {header: {X-Plan: free}}"), "by leaving the header out"},
		{withLimits("", site+", match: {header: {X-Plan: free}}", ceiling), ""},
		{withLimits("", site+", match: {header: {User-Agent: '*bot*'}}"), ""},

		{withLimits(", budget: api", "name: l, per: {client: true}, limit: 500/s") + withBudget, "budget api allows only 100/s"},
		{withLimits(", budget: api", "name: l, per: {client: true}, limit: [100/s, 6000/min]") + withBudget, ""},
		{withLimits(", budget: api", bySession, anonymous, "name: all, per: {client: true}, limit: 500/s") + withBudget, ""},
		{withLimits(", budget: api, rules: [{match: {network: [10.0.0.0/8]}, allow: false}]", site) + withBudget, "limit: blocked"},
		{withLimits(", budget: api", site) + "budgets: [{name: api, limit: 100000/day}]\n", "write it under allowances"},
		{strings.Replace(withLimits("", site), "backends: [{url: 'http://b'}]", "trusted_hops: 1, wait: 1s", 1), "a listener with backends"},
		{withLimits(", wait: 1s", site), ""},
		{withLimits("", "name: l, per: {post: username}, limit: 5/min"), "through limit_api"},
		{withLimits("", site+", keys: {10.0.0.0/24: unlimited}"), "except_network"},
		{withLimits("", site+", match: {path: /users/{id}}"), "in quotes"},
	} {
		if _, said := messages(c.file); !strings.Contains(said, c.want) || c.want == "" && said != "" {
			t.Errorf("case %d: got %q, want %q for\n%s", i, said, c.want, strings.TrimPrefix(c.file, singleNode))
		}
	}
}

func TestTheSummarySaysThatARulesCostDoesNotCountForAKey(t *testing.T) {
	for limit, want := range map[string]bool{site: true, site + ", cost_of: api": false} {
		cfg, said := messages(withLimits(", budget: api, rules: [{match: {path: /export}, cost: 3}]", limit) + "budgets: [{name: api, limit: 100/s}]\n")
		if cfg == nil {
			t.Fatal(said)
		}
		details := cfg.Summary().KeyLimits[0].Details
		if got := slices.ContainsFunc(details, func(line string) bool { return strings.Contains(line, "with cost_of") }); got != want {
			t.Errorf("%s: %q", limit, details)
		}
	}
}
