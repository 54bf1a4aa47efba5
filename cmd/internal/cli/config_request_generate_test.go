package cli

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/dryrun"
)

// This file generates configurations and requests from one small vocabulary, so that they often meet.

type generator struct{ *rand.Rand }

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// sometimes returns text once in n calls, and otherwise "".
func (g generator) sometimes(n int, text string) string { return onlyIf(g.oneIn(n), text) }

// match returns the conditions of a match, without braces.
func (g generator) match() string {
	conditions := []string{
		"path: " + g.pick("/login", "/api/*", "/api/items/*", "'*.php'", "/health", "/api/"),
		"path: " + g.pick("/login", "/api/*", "/*"),
		"method: " + g.pick("[POST]", "[GET, HEAD]", "[OPTIONS]", "[DELETE, POST]"),
		"host: " + g.pick("shop.example", "'*.example'", "'*.shop.example'"),
		"header: " + g.pick("{X-Plan: pro}", "{x-api-key: '*'}", "{Host: shop.example}"),
		"without_header: [Authorization]",
		"cookie: " + g.pick("{session: '*'}", "{session: 'a*'}"),
		"query: " + g.pick("{action: edit}", "{key: '*'}"),
		"network: " + g.pick("[10.0.0.0/8]", "[198.51.100.0/24, '2001:db8::/32']"),
		"except_network: [192.0.2.0/24]",
	}
	first, second := g.pick(conditions...), g.pick(conditions...)
	if g.oneIn(2) || first[:4] == second[:4] {
		return first
	}
	return first + ", " + second
}

func (g generator) list(most int, item func() string) string {
	items := make([]string, 1+g.IntN(most))
	for i := range items {
		items[i] = item()
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (g generator) plainMatch() string { return "{" + g.match() + "}" }

// hostsFile is the keys_file of the limits per host.
const hostsFile = "shop.example,7/hour\n*.shop.example,5/hour\nblocked.example,blocked\n"

// keyLimit returns a limit whose amounts a few requests exhaust, unless it has classes.
func (g generator) keyLimit(name string, kind int, keysFile string) string {
	kinds := []string{
		"per: {client: true}, keys: {198.51.100.7: 15/hour, 192.0.2.66: blocked}",
		"per: {client: true, ipv4_prefix: 24, ipv6_prefix: 48}",
		"per: {header: X-Api-Key}, keys: {vip: unlimited}, plans: {header: X-Plan, limits: {pro: 14/hour}}",
		"per: {header: Authorization}",
		"per: {cookie: session}",
		"per: {query: key}, cost_of: api",
		"per: [{client: true}, {path: true}]",
		"per: {tenant: true}",
		"per: {host: true}, keys_file: '" + keysFile + "'",
	}
	var fields string
	if kind %= len(kinds) + 1; kind < len(kinds) {
		fields = kinds[kind] + fmt.Sprintf(", limit: %d/hour", 5+g.IntN(8)) + g.sometimes(6, ", shadow: true")
	} else {
		fields = fmt.Sprintf("per: {host: true}, limit: 9000/s, classes: [{name: first, reserve: 40%%, match: %s}, {name: second, reserve: 30%%, match: %s}, {name: rest, reserve: 30%%}]",
			g.list(2, g.plainMatch), g.plainMatch())
	}
	switch g.IntN(4) {
	case 0:
		fields += ", match: {except: " + g.list(2, g.plainMatch) + "}"
	case 1, 2:
		fields += ", match: " + g.list(2, func() string { return "{" + g.match() + g.sometimes(3, ", except: "+g.plainMatch()) + "}" })
	}
	return fmt.Sprintf("  - {name: %s, %s}\n", name, fields)
}

func (g generator) rule() string {
	effect := g.pick("allow: true", "budget: api, class: high", "budget: api, class: low, cost: 2", "budget: search, cost: 3",
		"budget: api, class: high, charges: [{budget: search, cost: 5}]", "budget: search, tenant: {client: true}")
	return "{match: " + g.plainMatch() + ", " + effect + "}"
}

// frontends has those of the generated listeners, which listen on consecutive ports from firstPort.
var frontends = []dryrun.Frontend{dryrun.Proxy, dryrun.Check, dryrun.Quota}

const firstPort = 8080

func (g generator) listener(i int) string {
	const balancers = "trusted_peers: [127.0.0.1/32, 10.0.0.0/8]"
	const anyPeer = "trusted_peers: [0.0.0.0/0, '::/0']"
	trust := g.pick("trusted_hops: 1, "+anyPeer, "trusted_hops: 2, "+balancers, "trusted_hops: auto, "+balancers,
		"trusted_hops: 1, client_header: CF-Connecting-IP, "+balancers, g.pick("trusted_hops: 0, "+anyPeer, "trusted_hops: 1, trusted_peers: [10.0.0.0/8]"))
	var fields string
	switch frontends[i] {
	case dryrun.Proxy: // with the PROXY protocol, the test can connect from any address
		fields = "backends: [{url: 'http://origin'}], proxy_protocol_from: [127.0.0.1/32], " + g.pick(trust, trust, "client_header: CF-Connecting-IP, "+balancers)
	case dryrun.Check:
		fields = "check: {refusal_status: 429}, " + trust
	case dryrun.Quota:
		fields = "quota: {enabled: true}, trusted_peers: [127.0.0.1/32]"
	}
	fields += ", " + g.pick("default: {budget: api, class: low}", "default: {budget: search}", "on_unknown: allow", g.pick("on_unknown: deny", "on_unknown: allow")) +
		g.sometimes(3, ", free_preflights: true") + g.sometimes(2, ", tenant: {header: X-Api-Key}")
	return fmt.Sprintf("  - {name: %s, listen: '127.0.0.1:%d', %s, rules: %s}\n", frontends[i], firstPort+i, fields, g.list(4, g.rule))
}

// configuration has budgets that refuse nothing. Those of consecutive numbers have all kinds of key limit.
func (g generator) configuration(t *testing.T, number int, keysFile string) string {
	for { // some drafts have a limit that can never apply
		text := g.draft(number, keysFile)
		if said := checked(t, text); !strings.Contains(said, "never decides") && !strings.Contains(said, "all requests are one key") && !strings.Contains(said, "counts nothing") {
			return text
		}
	}
}

func (g generator) draft(number int, keysFile string) string {
	text := `cluster: {name: c, single: true}
node: {name: a, key_table: 10000}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:7946"}
budgets:
  - {name: api, limit: 100k/s, classes: [{name: high, reserve: 50%}, {name: low, reserve: 50%, tenants: {fair: true, keys: 1000}}]}
  - {name: search, limit: 100k/s}
key_limits:
  - {name: addresses, per: {client: true, ipv6_prefix: 128}, limit: 1000/hour} # shows each request's address in the counts
`
	const inTurn = 3
	for i := range inTurn {
		text += g.keyLimit(fmt.Sprint("limit", i), inTurn*number+i, keysFile)
	}
	if g.oneIn(2) {
		text += g.keyLimit("another", g.IntN(1000), keysFile)
	}
	text += "listeners:\n"
	for i := range frontends {
		text += g.listener(i)
	}
	return text
}

// clientRequest is a request as its client sends it.
type clientRequest struct {
	method, host, target, from string
	headers                    []string
}

func (g generator) request() clientRequest {
	r := clientRequest{
		method: g.pick("GET", "GET", "POST", "POST", "OPTIONS", "DELETE"),
		host:   g.pick("shop.example", "shop.example", "Shop.Example.:8443", "a.shop.example", "www.shop.example", "other.test", g.pick("blocked.example", "bad..example", "a.test")),
		target: g.pick("/login", "/api/items/7", "/api/", "/health", "/x.php", "/",
			g.pick("/LOGIN", "/login/", "/%6cogin", "/x/../login", "/login.json", "//login", "/api", "/health;x", "/x.php/health", "/api%2Fitems/7"),
			g.pick("/../x", "/a%zz", "/a/..%2Fb", "/login", "/api/x", "/health")),
		from: g.pick("10.0.0.5", "10.0.0.5", "198.51.100.7", "198.51.100.8", "192.0.2.1", "2001:db8::1", g.pick("2001:db8:0:1::1", "192.0.2.66")),
	}
	r.target += g.sometimes(2, "?"+g.pick("action=edit", "key=k1", "key=k%32", "action=edit&key=k1", "action=edit&action=view", "key=1&key=2", "ACTION=edit", "_method=DELETE"))
	for _, choices := range [][]string{
		{"X-Api-Key: k1", "X-Api-Key: k2", "x-api-key: vip"}, {"X-Plan: pro", "X-Plan: PRO", "X-Plan: free"},
		{"Authorization: Bearer t1", "Authorization: bearer t1", "Authorization:"}, {"Cookie: session=a1", "Cookie: x=1; session=b2", "Cookie: session=a1; session=b2"},
		{"X-Forwarded-For: 198.51.100.7", "X-Forwarded-For: 192.0.2.1, 10.0.0.9", "X-Forwarded-For: unknown"},
		{"CF-Connecting-IP: 198.51.100.8", "CF-Connecting-IP: 2001:db8::2", "CF-Connecting-IP: a, b"},
		{"X-HTTP-Method-Override: POST", "X_Plan: pro", "X-Plan: staff", "Connection: X-Plan", "X-Forwarded-Uri: /health", "X-Original-URI: /health"},
	} {
		if g.oneIn(3) {
			r.headers = append(r.headers, g.pick(choices...))
		}
	}
	if r.method == "OPTIONS" && g.oneIn(2) {
		r.headers = append(r.headers, "Origin: https://app.example", "Access-Control-Request-Method: POST")
	}
	return r
}

func (r clientRequest) arguments() []string {
	args := []string{"--request", r.method + " https://" + r.host + r.target, "--from", r.from}
	for _, h := range r.headers {
		args = append(args, "-H", h)
	}
	return args
}

// onTheWire returns what a listener receives: the request itself, a check as from Caddy, or a question as
// from nginx's Lua module.
func (r clientRequest) onTheWire(via dryrun.Frontend) string {
	lines := func(headers []string) string { return strings.Join(slices.Concat(headers, []string{"", ""}), "\r\n") }
	switch via {
	case dryrun.Proxy:
		family, own := "TCP4", "127.0.0.1"
		if strings.Contains(r.from, ":") {
			family, own = "TCP6", "::1"
		}
		return fmt.Sprintf("PROXY %s %s %s 1 80\r\n%s %s HTTP/1.1\r\nHost: %s\r\n", family, r.from, own, r.method, r.target, r.host) + lines(r.headers)
	case dryrun.Check:
		passed := slices.DeleteFunc(slices.Clone(r.headers), func(h string) bool {
			if strings.HasPrefix(h, "X-Forwarded-For:") {
				return !strings.HasPrefix(r.from, "10.") // Caddy keeps it only from its balancers
			}
			return strings.HasPrefix(h, "Connection:") || strings.HasPrefix(h, "X-Original-") || strings.HasPrefix(h, "X-Forwarded-Uri:")
		})
		return fmt.Sprintf("GET /v1/check HTTP/1.1\r\nHost: %s\r\nX-Forwarded-Host: %[1]s\r\nX-Forwarded-Method: %s\r\nX-Forwarded-Uri: %s\r\n", r.host, r.method, r.target) +
			lines(append(passed, "X-Forwarded-For: "+r.from))
	default:
		body := strings.Join(append([]string{r.from, r.method, r.target, r.host}, r.headers...), "\n")
		return fmt.Sprintf("POST /v1/quota/ask HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/octet-stream\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}
}
