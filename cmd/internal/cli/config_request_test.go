package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

const requestHead = `cluster: {name: shop, single: true, data_dir: data}
node: {name: one}
nodes: [{name: one}]
gossip: {listen: "127.0.0.1:7946"}
`

const shopFile = requestHead + `budgets:
  - {name: api, limit: 150/s, classes: [{name: checkout, reserve: 60%}, {name: browse, reserve: 40%}]}
key_limits:
  - {name: per-key, per: {header: X-Api-Key}, limit: 10/s, burst: 20, match: {except: {method: [OPTIONS]}}, plans: {header: X-Plan, limits: {pro: 100/s}}}
  - {name: login, per: {client: true}, limit: 5/min, match: [{path: /api}, {path: /login, method: [POST]}]}
  - {name: domain, per: {host: true}, limit: 50/s, keys_file: hosts.csv, classes: [{name: office, reserve: 50%, match: {network: [192.0.2.0/24]}}, {name: rest, reserve: 50%}]}
listeners:
  - name: web
    listen: 127.0.0.1:8080
    backends: [{url: "http://127.0.0.1:9000"}]
    trusted_peers: [10.0.0.0/8]
    client_header: CF-Connecting-IP
    budget: api
    default: {class: browse}
    rules:
      - {match: {path: /health}, allow: true}
      - {match: {path: /api/*, method: [POST]}, class: checkout, cost: 2}
      - {match: {host: "*.example", path: /api/*}, class: browse}
      - {match: {header: {X-Secret: "${env:SECRET}"}}, class: checkout}
  - {name: checks, listen: "127.0.0.1:8081", trusted_hops: 1, trusted_peers: [127.0.0.1/32], default: {budget: api, class: browse}}
`

// ask runs config check on a file, in a directory that has the files that shopFile and the gateway name.
func ask(t *testing.T, file string, args ...string) result {
	t.Helper()
	var got result
	t.Run("ask", func(t *testing.T) {
		t.Chdir(t.TempDir())
		for name, text := range map[string]string{"subak.yaml": file, "hosts.csv": "*.example,70/s\n", "teams.txt": "search sk-4f9a1c7e2b8d3f6a5c0e9b7d\n"} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got = subak(t, []string{"SECRET=s3cret-of-the-proxy"}, append([]string{"config", "check", "subak.yaml"}, args...)...)
	})
	return got
}

func TestConfigCheckExplainsARequest(t *testing.T) {
	got := ask(t, shopFile, "--request", "POST https://shop.example/api/items/7", "-H", "X-Api-Key: k", "-H", "X-Plan: pro", "-H", "CF-Connecting-IP: 198.51.100.7", "--from", "10.0.0.5")
	if got.code != exitOK || got.err != "" {
		t.Errorf("got %+v", got)
	}
	golden(t, "config-check-request", got.out)
}

func TestConfigCheckNamesWhatARequestMeets(t *testing.T) {
	const (
		keyLimit = "key_limits: [{name: l, per: {client: true}, limit: 5/min}]\n"
		gateway  = requestHead + `budgets: [{name: calls, limit: 10/s}, {name: tokens, limit: 100k tokens/min}]
prices: {models: {gpt-4o: {input: 2.50, output: 10}}}
key_limits: [{name: money, per: {tenant: true}, limit: $50/month}]
listeners:
  - {name: llm, listen: "127.0.0.1:8080", backends: [{url: "http://127.0.0.1:9000"}], auth: {key_file: teams.txt, isolate: true}, on_unknown: deny,
     rules: [{match: {model: "gpt-*"}, budget: calls, charges: [{budget: tokens, measure: llm-tokens}]}]}
`
		bytes = requestHead + `budgets: [{name: calls, limit: 10/s}, {name: out, limit: 1MB/s}]
listeners: [{name: web, listen: "127.0.0.1:8080", backends: [{url: "http://b"}], budget: calls, egress: {budget: out}}]
`
		teamKey = "Authorization: Bearer sk-4f9a1c7e2b8d3f6a5c0e9b7d"
		chat    = "POST /v1/chat/completions"
	)
	listener := func(fields string) string {
		return requestHead + keyLimit + "listeners: [{name: web, listen: '127.0.0.1:80', " + fields + "}]\n"
	}
	for _, c := range []struct {
		name, file string
		args       []string
		says, not  string
	}{
		{"an exempt path", shopFile, []string{"127.0.0.1:8080/health"}, "exempt     its rule has allow: true", "listener checks"},
		{"another spelling of it", shopFile, []string{"127.0.0.1:8080/HEALTH"}, "it is charged for each reading", "exempt"},
		{"no key", shopFile, []string{"/"}, "all requests without the header X-Api-Key share its count", ""},
		{"an unlisted host", shopFile, []string{"a.test/"}, `domain: key "(unlisted)" (host), 50/s`, ""},
		{"an international host", shopFile, []string{"https://bücher.example/"}, "GET xn--bcher-kva.example/", ""},
		{"an exception", shopFile, []string{"options /x HTTP/1.1"}, "key limit per-key: the request meets its exception (method OPTIONS)", ""},
		{"a lie about the method", shopFile, []string{"OPTIONS /x?_method=POST"}, `method is "OPTIONS" "POST", not OPTIONS (only some servers`, ""},
		{"a lie about the address", shopFile, []string{":8080/", "-H", "Host: a", "-H", "CF-Connecting-IP: 192.0.2.1"}, "CF-Connecting-IP changes nothing here", "192.0.2.1,"},
		{"a plan from a stranger", shopFile, []string{"a:8080/", "-H", "X-Plan: pro"}, "the header X-Plan is ignored", "from plan"},
		{"a secret from a stranger", shopFile, []string{"/", "-H", "X-Secret: guess"}, `header X-Secret is "guess", not ${env:SECRET}`, "s3cret"},
		{"a malformed path", shopFile, []string{"/a%zz"}, "400 Bad Request: the path has a malformed escape", "budget"},
		{"two keys", shopFile, []string{"/", "-H", "X-Api-Key: a", "-H", "X-Api-Key: b"}, "400 Bad Request: the header X-Api-Key is given twice", ""},
		{
			"a blocked key beside an ambiguous one", requestHead + "key_limits: [{name: a, per: {client: true}, limit: blocked}, {name: b, per: {query: k}, limit: 1/s}]",
			[]string{"/?k=1&k=2"}, "429 Too Many Requests: the key is blocked in a", "",
		},
		{"a tunnel", shopFile, []string{"CONNECT a:8080"}, "405 Method Not Allowed", ""},
		{"a missing keys_file", strings.Replace(shopFile, "hosts.csv", "gone.csv", 1), []string{"/"}, "gone.csv is missing here", ""},
		{"checks without trusted_hops", listener("trusted_hops: 0"), []string{"/x"}, "GET localhost/v1/check", ""},
		{"checks from an unlisted proxy", listener("trusted_hops: 1, trusted_peers: [10.0.0.0/8]"), []string{"/x"}, "because 127.0.0.1 is not in trusted_peers", ""},
		{"nothing that limits", requestHead + "key_limits: [{name: l, per: {client: true}, limit: 5/min, match: {path: /a}}]", []string{"/x"}, "unlimited  no budget and no key limit applies", "rule"},
		{"a client without a listener", requestHead + keyLimit, []string{"/x"}, "without a listener\n  request    GET localhost/x\n  client     203.0.113.1, the address of the connection", "unlimited"},
		{"a client at a proxy with quotas", listener("quota: {enabled: true}"), []string{"/x"}, "203.0.113.1, as the proxy reports it\n", "default applies"},
		{"a client behind a balancer", listener("trusted_hops: 1, backends: [{url: 'http://b'}]"), []string{"/x", "-H", "X-Forwarded-For: 192.0.2.1"}, "192.0.2.1, from the header X-Forwarded-For", ""},
		{"a client at a forward-auth proxy", listener("trusted_hops: 1"), []string{"/x"}, "203.0.113.1, as the proxy reports it in X-Forwarded-For", "default applies"},
		{"a limit for programs", requestHead + "key_limits: [{name: l, limit: 5/min}]\nlimit_api: {listen: '127.0.0.1:7900'}", []string{"/x"}, "key limit l: it has no per", ""},
		{"the default", shopFile, []string{"a:8080/x"}, "rule       none, so the listener's default applies", ""},
		{"only a budget", bytes, []string{"/x"}, "class default, for the bytes of the response", "unlimited"},
		{"a refusal by default", gateway, []string{chat, "-H", teamKey, "--data", `{"model": "o3"}`}, "team       search\n  model      o3\n  refused    403", "default applies"},
		{"a refusal is not unlimited", shopFile, []string{"/a%zz"}, "400 Bad Request", "unlimited"},
		{"no listener", requestHead + keyLimit, []string{"/x"}, `l: key "203.0.113.1" (client), 5/min`, ""},
		{"no team", gateway, []string{chat}, "401 Unauthorized", ""},
		{"no model", gateway, []string{chat, "-H", teamKey}, "--data", ""},
		{"a model", gateway, []string{chat, "-H", teamKey, "--data", `{"model": "gpt-4o"}`}, `money: key "search" (tenant), $50`, "sk-4f9a"},
		{"its tokens", gateway, []string{chat, "-H", teamKey, "--data", `{"model": "gpt-4o"}`}, `class default, measured cost, tenant "search"`, "refused"},
		{"a model without a rule", gateway, []string{chat, "-H", teamKey, "--data", `{"model": "o3"}`}, `rules[0]: model is "o3", not gpt-*`, "budget"},
		{"a model without a price", gateway, []string{chat, "-H", teamKey, "--data", `{"model": "gpt-0"}`}, "403 Forbidden", ""},
	} {
		got := ask(t, c.file, append([]string{"--request"}, c.args...)...)
		if got.code != exitOK || !strings.Contains(got.out, c.says) || c.not != "" && strings.Contains(got.out, c.not) || !strings.Contains(got.out, "cannot see overrides") {
			t.Errorf("%s: want %q, and not %q, in\n%s%s", c.name, c.says, c.not, got.out, got.err)
		}
	}
}

func TestConfigCheckRejectsWhatIsNoRequest(t *testing.T) {
	for want, args := range map[string][]string{
		"--request is missing":  {"-H", "A: b"},
		"form 'METHOD URL'":     {"--request", "POST"},
		"%20 for a space":       {"--request", "GET /a b"},
		"not an HTTP URL":       {"--request", "ftp://a/b"},
		"header Authorization":  {"--request", "https://user@a/"},
		"a control character":   {"--request", "/\x1b[2J"},
		"header 2 is not":       {"--request", "/", "-H", "A: b", "-H", "B: c\r\nD: e"},
		"is not one IP address": {"--request", "/", "--from", "10.0.0.0/8"},
	} {
		if got := ask(t, shopFile, args...); got.code != exitUsage || !strings.Contains(got.err, want) || !strings.Contains(got.err, "fix: ") || strings.Contains(got.err, "\x1b") {
			t.Errorf("%q: want %q in %+v", args, want, got)
		}
	}
	if got := ask(t, "domain: shop\ndescriptors: []\n", "--request", "/"); got.code != exitUsage || !strings.Contains(got.err, "match Envoy's descriptors") {
		t.Errorf("a file of envoyproxy/ratelimit: %+v", got)
	}
	if got := ask(t, shopFile+"budgetz: 1\n", "--request", "/"); got.code != exitBroken || strings.Contains(got.out, "listener") {
		t.Errorf("a file with an error: %+v", got)
	}
}

func TestConfigCheckWritesARequestsTextAsText(t *testing.T) {
	file := requestHead + `key_limits:
  - {name: q, per: [{query: k}, {header: K}], limit: 5/min, plans: {header: P, limits: {pro: 9/min}}}
  - {name: other, per: {client: true}, limit: 5/min, match: {path: "/\e[2J/", query: {"\e[2J\nforged": "^\u202e"}}}
listeners: [{name: web, listen: "127.0.0.1:80", backends: [{url: "http://b"}], trusted_hops: 1, trusted_peers: [203.0.113.0/24]}]
`
	args := []string{"--request", "/\u202e\u009b?k=%1B%5B2J%0Aforged%7F", "-H", "K: \u009b31m\xff", "-H", "P: \u2066"}
	for _, format := range []string{"--json=false", "--json"} {
		out := ask(t, file, append(args, format)...).out
		obeyed := func(r rune) bool { return r != '\n' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) }
		if !strings.Contains(out, `[2J\nforged`) || strings.ContainsFunc(out, obeyed) || strings.Contains(out, "\nforged") || !utf8.ValidString(out) {
			t.Errorf("%s: %q", format, out)
		}
	}
}

func TestConfigCheckShowsTheClosestOfThousandsOfRules(t *testing.T) {
	const rules = 2000
	var file strings.Builder
	file.WriteString(requestHead + "budgets: [{name: b, limit: 100/s}]\nlisteners:\n  - name: web\n    listen: 127.0.0.1:80\n    budget: b\n    backends: [{url: 'http://b'}]\n    rules:\n")
	for i := range rules {
		fmt.Fprintf(&file, "      - {match: {host: h%d.example, path: /api/*}}\n", i)
	}
	out := ask(t, file.String(), "--request", "h1234.example/other").out
	if !strings.Contains(out, `rules[1234]: path is "/other", not /api/*`) || !strings.Contains(out, "1980 more rules") || strings.Count(out, "\n") > 40 {
		t.Errorf("got\n%s", out)
	}
	var checked checkResult
	if err := json.Unmarshal([]byte(ask(t, file.String(), "--request", "h1234.example/other", "--json").out), &checked); err != nil || len(checked.Request[0].Rules) != rules {
		t.Errorf("--json lists other than all rules: %v", err)
	}
}

func TestARequestWithoutAClearanceIsExplainedInWords(t *testing.T) {
	t.Chdir(t.TempDir())
	subak(t, nil, "init", "--job", "edge")
	out := subak(t, nil, "config", "check", "subak.yaml", "--request", "GET http://example.com/").out
	for _, want := range []string{"not in class cleared: the request has no clearance\n", "key limit visitor: the request has no clearance\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}
