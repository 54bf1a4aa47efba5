package snippet

import (
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
)

func write(proxy, frontends string, o Options) (Snippet, error) {
	cfg, err := config.Parse("test", []byte(`
cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
budgets:
  - {name: b, limit: 100/s}
  - {name: t, limit: 100/s, classes: [{name: c, reserve: 100%, tenants: {each: 10%}}]}
`+frontends))
	if err != nil {
		return Snippet{}, err
	}
	return Write(proxy, cfg, o)
}

func into(text string) Options { return Options{Into: File{"h.cfg", text}} }

func TestASecondRunReplacesItsOwnLinesAndNoOthers(t *testing.T) {
	const (
		own    = "global\n\tnbthread 2\n\n# The shop.\nfrontend a\n\t# subak\n\tbind :80\nfrontend open\nlisten b\n  # subak\n"
		before = "listeners: [{name: x, listen: '127.0.0.1:1', budget: t, tenant: {client: true}, quota: {enabled: true}}]"
		after  = "listeners: [{name: x, listen: '127.0.0.1:1', budget: b, quota: {enabled: true}}]"
	)
	run := func(frontends, text string) string {
		s, err := write("haproxy", frontends, into(text))
		if err != nil {
			t.Fatal(err)
		}
		return s.Text
	}
	got := run(after, run(before, own))
	if want := run(after, own); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if lines, _ := usersLines(File{Text: got}); strings.Join(lines, "\n")+"\n" != own || !strings.Contains(got, "# The shop.\nfrontend a\n") {
		t.Errorf("the user's lines have changed:\n%s", got)
	}
	if loads, limited := strings.Count(got, "lua-load"), strings.Count(got, "lua.subak_decide"); loads != 1 || limited != 2 {
		t.Errorf("%d loads of the module and %d limited frontends, want 1 and 2", loads, limited)
	}
}

func TestACachesSnippetReplacesOnlyAnEarlierOne(t *testing.T) {
	const cache = "listeners: [{name: x, listen: '127.0.0.1:1', budget: b, behind_cache: true, backends: [{url: 'http://127.0.0.1:2'}]}]"
	for proxy, o := range map[string]Options{"varnish": {From: "testdata/cache/default.vcl", Threads: 100}, "nginx": {From: "testdata/cache/nginx.conf"}} {
		first, err := write(proxy, cache, o)
		if err != nil {
			t.Fatal(err)
		}
		o.Into = File{"old", first.Text}
		if _, err := write(proxy, cache, o); err != nil {
			t.Errorf("%s, into its own file: %v", proxy, err)
		}
		o.Into.Text = "# The shop.\n"
		if _, err := write(proxy, cache, o); err == nil || !strings.Contains(err.Error(), "would replace all of old") {
			t.Errorf("%s, into the user's file: got %v", proxy, err)
		}
	}
}

// This test checks only the generated text. The tests with a real proxy cannot cover
// tune.max-rules-at-once, because they run an HAProxy older than 3.2, which rejects that setting.
func TestHAProxyFrom32OnNeverPausesAmongTheRules(t *testing.T) {
	guarded := regexp.MustCompile(`\nglobal\n(    .*\n)*\.if version_atleast\(3\.2\)\n(    #.*\n)*    tune\.max-rules-at-once \d{6,}\n\.endif\n`)
	for _, o := range []Options{{}, into("frontend f\n# subak\n")} {
		s, err := write("haproxy", "listeners: [{name: x, listen: '127.0.0.1:1', budget: b, quota: {enabled: true}}]", o)
		if err != nil || !guarded.MatchString(s.Text) {
			t.Errorf("want tune.max-rules-at-once raised, for 3.2 and later only; got %v and\n%s", err, s.Text)
		}
	}
}

func TestSnippetsFitTheFileOrSayWhatToChange(t *testing.T) {
	const (
		plain   = "listeners:\n- name: x\n  listen: 127.0.0.1:1\n  budget: b\n"
		quota   = plain + "  quota: {enabled: true}\n"
		cache   = plain + "  behind_cache: true\n  backends: [{url: 'http://127.0.0.1:2/'}]\n"
		two     = quota + "- {name: y, listen: '[::1]:2', budget: b, quota: {enabled: true}}\n"
		files   = "envoy: [{name: e, listen: '127.0.0.1:1', ratelimit: {dir: d}}]\n"
		check   = plain + "  trusted_hops: 1\n  check: {enabled: true}\n"
		passes  = plain + "  trusted_hops: 1\n  check: {refusal_status: 429}\n"
		classes = "key_limits: [{name: s, per: {host: true}, limit: 9/s, classes: [{name: a, reserve: 50%, match: {cleared: true}}, {name: b, reserve: 50%}]}]\n"
	)
	open := strings.Replace(quota, "127.0.0.1", "0.0.0.0", 1)
	for _, tc := range []struct {
		proxy, frontends string
		o                Options
		want             string
	}{
		{"nginx", "", Options{}, "has no listener"},
		{"nginx", strings.Replace(cache, "cache: true", "cache: false", 1), Options{}, "instead of backends"},
		{"varnish", plain, Options{}, "listener x needs behind_cache: true"},
		{"varnish", cache, Options{From: "testdata/cache/default.vcl", Threads: 100}, "-a origins=127.0.0.1:2 "},
		{"varnish", cache, Options{From: "testdata/cache/default.vcl", Threads: 100, Address: "10.0.0.1:3"}, `.host = "10.0.0.1";`},
		{"varnish", cache, Options{From: "testdata/absent.vcl", Threads: 100}, "name its place with --from"},
		{"varnish", cache, Options{From: "testdata/cache/default.vcl"}, "--threads must be"},
		{"caddy", passes, Options{From: "a"}, "--from applies only"},
		{"trafficserver", cache, Options{Threads: 1}, "--threads applies only"},
		{"varnish", cache, Options{BehindCache: true}, "applies only to nginx"},
		{"varnish", cache, Options{Fallback: []string{"pass"}}, "do not apply to a listener with behind_cache"},
		{"trafficserver", cache, Options{From: "testdata"}, "name its place with --from"},
		{"nginx", cache, Options{From: "testdata/cache/nginx.conf"}, "listen 127.0.0.1:2 "},
		{"nginx", cache, Options{BehindCache: true}, "Subak-Origin  $proxy_host;"},
		{"nginx", strings.Replace(cache, "//127.0.0.1", "//10.0.0.1", 1), Options{}, "a free port on loopback"},
		{"nginx", strings.Replace(cache, "http:", "https:", 1), Options{}, "a free port on loopback"},
		{"nginx", strings.Replace(cache, "}]", "}, {url: 'http://127.0.0.1:3'}]", 1), Options{}, "needs one backend"},
		{"nginx", cache + "- {name: y, listen: '[::1]:2', budget: b, quota: {enabled: true}}\n", Options{}, `host = "[::1]", port = 2`},
		{"nginx", cache + "- {name: y, listen: '[::1]:2', budget: b, quota: {enabled: true}}\n", Options{Frontend: "x", From: "testdata/cache/nginx.conf"}, "map $http_subak_host"},
		{"envoy", plain, Options{}, "has no envoy frontend"},
		{"envoy", files, Options{}, "name one with --domain"},
		{"envoy", files, Options{Domain: "shop"}, "actions that send its keys"},
		{"nginx", plain + "  trusted_hops: 0\n", Options{}, "listener x needs quota: {enabled: true}"},
		{"caddy", plain, Options{}, "refusal_status: 429} and trusted_hops: 1"},
		{"nginx", two, Options{}, "choose with --door x|y"},
		{"nginx", two, Options{Frontend: "z"}, `no listener "z"`},
		{"nginx", two, Options{Frontend: "y"}, `host = "[::1]", port = 2`},
		{"nginx", open, Options{}, "list your proxies in trusted_peers"},
		{"nginx", open + "  trusted_peers: [10.0.0.0/8]\n", Options{}, "127.0.0.1 is not in trusted_peers"},
		{"nginx", quota + "  backends: [{url: 'http://o'}]\n", Options{}, "add a listener without backends"},
		{"nginx", quota + "gossip: {term: 1s, tick: 100ms}\n", Options{}, "raise gossip.term"},
		{"nginx", quota + "  tls: {cert_file: c, key_file: k}\n", Options{}, "uses TLS"},
		{"nginx", quota, Options{Address: "node"}, "write IP:PORT"},
		{"nginx", quota, Options{Fallback: []string{"open"}}, "write refuse or pass"},
		{"nginx", quota, Options{Fallback: []string{"b/x=pass"}}, "choose from b/default"},
		{"haproxy", quota + "  rules: [{match: {path: /a}, cost: 5}]\n", Options{Fallback: []string{"pass"}}, `cost = 5, fallback = "pass" }`},
		{"haproxy", quota, Options{Fallback: []string{"600/min"}}, "the proxy then asks the other nodes"},
		{"caddy", passes, Options{Cluster: Cluster{Nodes: []string{"a:1"}, Key: []byte("k"), Dir: "/{a}"}}, "name another directory with --credentials"},
		{"envoy", "envoy: [{name: e, listen: 'unix:/s', default: {budget: b}}]", Options{Cluster: Cluster{Nodes: []string{"a:1"}, Key: []byte("k")}}, "write IP addresses"},
		{"nginx", quota + "  rules: [{match: {path: /a}, budget: t, tenant: {client: true}}]\n", Options{}, "needs_node = true"},
		{"haproxy", quota + "  retry_jitter: 2s\n", Options{}, "retry_jitter has no effect"},
		{"nginx", quota + "  trusted_peers: [127.0.0.0/8]\n  rules: [{match: {header: {X_Plan: a}}}]\n", Options{}, "nginx drops the header X_Plan"},
		{"haproxy", quota + "  add_headers: {" + strings.Join(strings.Split("abcdefghijklm", ""), ": v, ") + ": v}\n", Options{}, "hdr 'm'"},
		{"haproxy", quota + "  add_headers: {" + strings.Join(strings.Split("abcdefghijklmnopqrst", ""), ": v, ") + ": v}\n", Options{}, "use fewer add_headers"},
		{"caddy", plain + "  trusted_hops: 1\n  check: {refusal_status: 429, path: '/a{b}'}\n", Options{}, "would change the meaning of caddy's file"},
		{"nginx", quota, into("frontend f\n# subak\n"), "applies only to haproxy"},
		{"haproxy", quota, into("frontend f\n"), "no backend is marked"},
		{"haproxy", quota, into("frontend f\n# subak\n use_backend %[path]\nbackend b\n# subak\n"), "could count twice"},
		{"haproxy", quota, into("backend b\n# subak\nlisten l\n# subak\n default_backend b\n"), "listen l and its backend both"},
		{"haproxy", quota, into("backend b\n# subak\n http-request  cache-use c\n"), `"http-request cache-use c" answers count against the limit`},
		{"haproxy", quota, into("frontend f\n# subak\n default_backend b\nbackend a\n http-request deny\nbackend b\n http-request auth\n"), `"http-request auth" answers`},
		{"haproxy", quota, into("defaults\n# subak\n"), "outside a frontend"},
		{"haproxy", quota, into("frontend f from subak\n# subak\n"), `remove "from subak"`},
		{"haproxy", quota, into("frontend f\n# subak\nglobal\n"), "move it up"},
		{"haproxy", quota, into("frontend f\n# subak\n" + blockBegin + "\n bind :80\n"), "h.cfg:3: the lines of an earlier run have no end"},
		{"haproxy", quota, into("listen f\r\n\t# subak\r\n tcp-request content track-sc2 src\r\n# http-request track-sc1 src\r\n"), "track-sc1 var(txn.subak) "},
		{"haproxy", quota, into("frontend f\n# subak\n" + "a track-sc0 b\na track-sc1 b\na track-sc2 b\n"), "your rules leave 0"},
		{"traefik", plain + "  trusted_hops: 1\n  check: {refusal_status: 429}\n", Options{Fallback: []string{"b/default=pass"}}, "can only refuse or pass"},
		{"nginx", check, Options{}, "It needs no Lua"},
		{"nginx", check + "- {name: y, listen: '[::1]:2', budget: b, quota: {enabled: true}}\n", Options{}, "for listener y"},
		{"nginx", passes, Options{}, "listener x needs quota: {enabled: true}"},
		{"caddy", passes, Options{BehindCache: true}, "applies only to nginx"},
		{"nginx", check + "  refusal_page: true\n", Options{}, "It needs no Lua"},
		{"nginx", check + "  clearance: true\n", Options{Server: true, Fallback: []string{"refuse"}}, "@subak_silent {\n    return 403;"},
		{"nginx", passes + "  clearance: true\n", Options{}, "refusal_status: 403} and trusted_hops: 1"},
		{"nginx", quota, Options{Server: true}, "--server applies only to nginx, for a listener with check"},
		{"haproxy", passes + "  clearance: true\n", Options{}, "needs quota: {enabled: true}"},
		{"caddy", strings.Replace(passes, "check: {", "check: {enabled: true, ", 1) + "  clearance: true\n  backends: [{url: 'http://o'}]\n", Options{}, "needs to be without backends"},
		{"caddy", passes, Options{}, "response_header_timeout 1500ms"},
		{"caddy", passes + classes, Options{}, "response_header_timeout 1500ms"},
		{"traefik", passes + "  clearance: true\n", Options{}, "only the challenge clears visitors"},
	} {
		s, err := write(tc.proxy, tc.frontends, tc.o)
		got := s.Text + strings.Join(s.Warnings, "\n")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("want %q in:\n%s", tc.want, got)
		}
	}
}

// The guide promises a warning for each line with which the origin gets other requests than were counted.
func TestIntoWarnsOfMiscountsAndOfNothingElse(t *testing.T) {
	const (
		listener = "listeners: [{name: x, listen: '127.0.0.1:1', budget: b, quota: {enabled: true}}]"
		redirect = " redirect scheme https if !{ ssl_fc }\n"
		retry    = " retry-on conn-failure 503\n"
		marked   = "backend b\n# subak\n"
		entrance = "frontend f\n# subak\n default_backend b\nbackend b\n"
		rewrite  = `write it as "http-request redirect scheme https if !{ ssl_fc }"`
		retries  = `write "retry-on conn-failure" in backend b`
	)
	for _, tc := range []struct{ file, want string }{
		{"backend b\n" + redirect + "# subak\n", rewrite},
		{"listen l\n# subak\n" + redirect, rewrite},
		{"frontend f\n" + redirect + " default_backend b\n" + marked, ""},
		{"backend b\n http-request" + redirect + "# subak\n", ""},
		{entrance + redirect, "into each of its backends"},
		{entrance + " tcp-request content reject if { src 192.0.2.1 }\n", "into each of its backends"},
		{entrance + " tcp-request content silent-drop\n", "into each of its backends"},
		{entrance + " tcp-request inspect-delay 1s\n", ""},
		{marked + " tcp-request content reject if { src 192.0.2.1 }\n", ""},

		{marked + " http-request set-header A b\n http-response deny\n", ""},
		{entrance + " acl refused path reject\n", ""},
		{"frontend f\n# subak\n default_backend a\n mode b\nbackend b\n" + redirect + "backend\nlisten a\n" + redirect, ""},

		{marked + retry, retries},
		{"defaults a\n" + retry + "defaults\nbackend b from a\n# subak\n", retries},
		{entrance + retry, retries},
		{"defaults\n" + retry + "backend other\n retry-on none\n" + marked, retries},
		{"defaults a\n" + retry + "defaults c from a\ndefaults d\nbackend b from c\n# subak\n", retries},
		{"defaults\n" + retry + "defaults\n" + marked, ""},
		{"defaults\n" + retry + marked + " retry-on conn-failure\n", ""},
		{"defaults\n" + retry + entrance + " retry-on none\n", ""},
		{"defaults\n retries 0\n" + marked + retry, ""},
		{marked + "backend other\n" + retry, ""},
	} {
		s, err := write("haproxy", listener, into(tc.file))
		got := strings.Join(s.Warnings, "\n")
		if err != nil || !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("for\n%sgot the warnings %q and the error %v, want %q", tc.file, got, err, tc.want)
		}
	}
}

func TestARuleWithoutABudgetTakesNoQuota(t *testing.T) {
	const listener = "listeners: [{name: x, listen: '127.0.0.1:1', on_unknown: deny, quota: {enabled: true}, " +
		"rules: [{match: {path: /a}, tenant: {client: true}}, {match: {path: /b}, budget: b}]}]"
	for proxy, want := range map[string]string{"nginx": `/\+\+a.* then return "pass" end`, "haproxy": `int\(0\).*/\+\+a.* # no limit`} {
		if s, err := write(proxy, listener, Options{}); err != nil || !regexp.MustCompile(want).MatchString(s.Text) {
			t.Errorf("%s: want %s; got %v and\n%s", proxy, want, err, s.Text)
		}
	}
}

func TestASnippetHasAPartOnlyIfTheFileNeedsIt(t *testing.T) {
	const (
		listener  = "listeners:\n- name: x\n  listen: 127.0.0.1:1\n  budget: b\n"
		quota     = listener + "  quota: {enabled: true}\n"
		perClient = "key_limits: [{name: l, per: {client: true}, limit: 9/s}]\n"
		envoy     = "envoy: [{name: e, listen: '127.0.0.1:1', default: {budget: b}, domains: [{name: d, budget: b, rules: [{match: {remote_address: '10.*'}}]}]}]\n"
		hops      = "descriptor_key: \"x-forwarded-for\""
	)
	checks := func(status, hops, more string) string {
		return listener + "  trusted_hops: " + hops + "\n  check: {enabled: true, refusal_status: " + status + more + "}\n"
	}
	behindCache := Options{BehindCache: true}
	for _, c := range []struct {
		proxy         string
		o             Options
		part          string
		with, without string
	}{
		{"traefik", Options{}, "gets no X-Forwarded-Host", checks("429", "2", ""), checks("429", "1", "")},
		{"caddy", Options{}, "RateLimit-Policy", checks("429", "1", ", admitted_headers: true"), checks("429", "1", "")},
		{"nginx", Options{Server: true}, "RateLimit-Remaining", checks("403", "1", "") + "  headers: draft03\n", checks("403", "1", "")},
		{"nginx", Options{}, `["http_x_plan"] = "x-plan"`, quota + "  trusted_peers: [127.0.0.0/8]\n  rules: [{match: {header: {X-Plan: a}}}]\n", quota},
		{"nginx", behindCache, "_by_lua_block", quota, checks("403", "1", "")},
		{"haproxy", Options{}, "unset-var(txn.subak_ask) if { var(txn.subak_server)", quota + perClient, quota},
		{"envoy", Options{}, hops, envoy + perClient, envoy},
	} {
		for file, want := range map[string]bool{c.with: true, c.without: false} {
			s, err := write(c.proxy, file, c.o)
			if got := s.Text + strings.Join(s.Warnings, "\n"); err != nil || strings.Contains(got, c.part) != want {
				t.Errorf("%s has %q: want %v, got %v for\n%s", c.proxy, c.part, want, err, file)
			}
		}
	}
	if s, err := write("caddy", checks("429", "2", ""), Options{}); err != nil || len(s.Warnings) > 0 {
		t.Errorf("Caddy behind a load balancer: got %q, %v", s.Warnings, err)
	}
	if _, err := write("nginx", checks("403", "1", ""), Options{BehindCache: true, Server: true}); err == nil {
		t.Error("--behind-cache and --server are accepted together")
	}
}

// A limit of 128 KiB costs Traefik half as much CPU time again.
func TestTraefikAllowsALargeResponseOnlyIfTheFileAsksForPages(t *testing.T) {
	for field, want := range map[string]string{"": "3600", "refusal_page: true, ": "131072"} {
		s, err := write("traefik", "listeners: [{name: x, listen: '127.0.0.1:1', budget: b, "+field+"check: {enabled: true, refusal_status: 429}}]", Options{})
		if err != nil || !strings.Contains(s.Text, "maxResponseBodySize: "+want+"\n") {
			t.Errorf("%q: want %s, got %v and\n%s", field, want, err, s.Text)
		}
	}
}
