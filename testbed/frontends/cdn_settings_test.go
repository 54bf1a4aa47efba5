//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// These tests apply the law of cdn_law_test.go to the settings that name an origin, a host, a connection or a pool.
// Where subak snippet refuses a setting, the site has the replacement that it has printed.

// Both origins tell what they have seen. The second is number 4.
const (
	firstOrigin, otherOrigin = "127.0.2.1", "127.0.2.5"
	deadOrigin               = "127.0.3.1"
)

// settingCase is the visits that show the effect of a setting.
type settingCase struct {
	name   string
	visits []rawVisit
}

// startPair returns the same site without Subak, and with it.
func startPair(t *testing.T, site func(cacheSetup) frontend) (before, after *machine) {
	shared, n := newComputer(t), newCustomerBase(t, 5, 5)
	plain := n.setup()
	plain.withoutSubak = true
	caps := capsOf(n.customers, 1000) + "*.cdn.example,1000/s\n"
	oracle, _ := startCDN(t, shared, n, site(plain), 1, caps)
	c, _ := startCDN(t, shared, n, site(n.setup()), 1, caps)
	return oracle.machines[0], c.machines[0]
}

// wantSameEffects also checks that none of the cases has a way around the node.
func wantSameEffects(t *testing.T, before, after *machine, cases []settingCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { wantSameRawResponses(t, before, after, c.visits) })
	}
	t.Run("no-way-around", func(t *testing.T) {
		after.killNode()
		for _, c := range cases {
			v, req := c.visits[0], after.cluster.origin.expect(caller{})
			v.headers += requestHeader + ": " + req.path + "\r\n"
			v.line = strings.Replace(v.line, " /", " /new/", 1)
			got := after.visitRaw(t, v)
			if len(after.cluster.origin.arrivalsOf(req)) > 0 {
				t.Errorf("%s has reached the origin: %s", c.name, got)
			}
		}
	})
}

func hostOf(name string) string { return name + ".cdn.example" }

// oneVisit is a case whose site has the case's name.
func oneVisit(name, line, headers string, status int, originMustSee string) settingCase {
	return settingCase{name, []rawVisit{{line: line, host: hostOf(name), headers: headers, status: status, originMustSee: originMustSee}}}
}

// twoUsers is a case in which Alice and then Bob request a page. Bob gets the page that the origin has made for a user.
func twoUsers(name, url, headers string, status int, user string) settingCase {
	return settingCase{name, []rawVisit{
		{line: "GET " + url, host: hostOf(name), headers: headers + "X-User: alice\r\n", status: status, originMustSee: "alice"},
		{line: "GET " + url, host: hostOf(name), headers: headers + "X-User: bob\r\n", status: status, originMustSee: user},
	}}
}

func trafficServerSettings() map[string]string {
	const set = "@plugin=conf_remap.so @pparam=proxy.config."
	addresses := strings.NewReplacer("FIRST", firstOrigin, "OTHER", otherOrigin, "DEAD", deadOrigin, "SET ", set, ".SITE", ".cdn.example")
	files := map[string]string{
		"remap.config": `
map http://dest-host.SITE/ http://FIRST:9080/
map http://url-regex.SITE/ http://FIRST:9080/
map http://port-and-scheme.SITE/ https://OTHER:9443/ SET url_remap.pristine_host_hdr=1
map http://ttl-in-cache.SITE/ http://OTHER:9080/
map http://shared-key.SITE/ http://FIRST:9080/a/
map http://same-key.SITE/ http://FIRST:9080/a/
map http://other-key.SITE/ http://OTHER:9080/a/
map http://cachekey.SITE/ http://FIRST:9080/ @plugin=cachekey.so @pparam=--remove-all-params=true
map http://parent.SITE/ http://DEAD:9081/
map http://strategy.SITE/ http://DEAD:9080/ @strategy=other
map http://tls-name.SITE/ https://FIRST:9443/ SET ssl.client.sni_policy=@own.cdn.example
map http://tls-file.SITE/ https://FIRST:9443/ @plugin=conf_remap.so @pparam=lenient.config
map http://tls-refused.SITE/ https://FIRST:9443/
map http://sni-yaml.SITE/ https://OTHER:9443/
map http://timeout.SITE/ http://FIRST:9080/ SET http.transaction_no_activity_timeout_out=1 @pparam=proxy.config.http.connect_attempts_max_retries=0
map http://negative-caching.SITE/ http://FIRST:9080/ SET http.negative_caching_enabled=1
map http://reverse-map.SITE/ http://FIRST:9080/
reverse_map http://FIRST:9080/ http://reverse-map.SITE/
map http://follow-redirect.SITE/ http://OTHER:9080/f/ SET http.number_of_redirections=1
map http://source-rule.SITE/ http://FIRST:9080/ @action=allow @src_ip=127.0.9.1
map http://source-denied.SITE/ http://FIRST:9080/ @action=allow @src_ip=127.0.0.1
map http://regex-remap.SITE/ http://DEAD:9080/ @plugin=regex_remap.so @pparam=moves.config
map http://global-plugin.SITE/ http://FIRST:9080/
map http://forwarded.SITE/ http://FIRST:9080/ SET http.insert_forwarded=for|proto @pparam=proxy.config.http.insert_request_via_str=0
map http://purge.SITE/ http://FIRST:9080/purge/ @action=allow @method=GET @method=PURGE
map http://denied-origin.SITE/ http://127.0.2.3:9081/
map http://range.SITE/ http://FIRST:9080/range/
map http://outgoing-address.SITE/ http://FIRST:9080/
map ws://socket.SITE/ ws://FIRST:9080/ SET http.insert_request_via_str=0
map ws://socket-host.SITE/ ws://FIRST:9080/ SET url_remap.pristine_host_hdr=1
map ws://socket-tls-name.SITE/ wss://FIRST:9443/ SET ssl.client.sni_policy=@socket.cdn.example
`,
		"cache.config": `dest_host=FIRST prefix=account action=never-cache
url_regex=FIRST:9080/basket/ action=never-cache
dest_domain=OTHER port=9443 scheme=https action=never-cache
dest_host=OTHER prefix=forced ttl-in-cache=1h
`,
		"parent.config":   `url_regex=DEAD:9081 parent="OTHER:9080" go_direct=false` + "\n",
		"strategies.yaml": "strategies:\n- {strategy: other, policy: first_live, go_direct: false, parent_is_proxy: false, scheme: http, groups: [[{host: OTHER, protocol: [{scheme: http, port: 9080}], weight: 1}]]}\n",
		"sni.yaml":        "sni:\n- {fqdn: OTHER, verify_server_policy: DISABLED}\n",
		"ip_allow.yaml":   "ip_allow:\n- {apply: in, ip_addrs: 0/0, action: allow, methods: ALL}\n- {apply: out, ip_addrs: 127.0.2.3, action: deny, methods: ALL}\n",
		"lenient.config":  "CONFIG proxy.config.ssl.client.verify.server.policy STRING DISABLED\n",
		"moves.config":    "^/(.*) http://OTHER:9080/moved/$1\n",
		"plugin.config":   "header_rewrite.so global.conf\n",
		"global.conf":     "cond %{SEND_REQUEST_HDR_HOOK}\nset-header X-Real-IP %{IP:CLIENT}\ncond %{STATUS} =200\nadd-header X-Served-By cdn\n",
		"records.config":  "LOCAL proxy.local.outgoing_ip_to_bind STRING 127.0.5.5\nCONFIG proxy.config.http.redirect.actions STRING default:follow,self:follow\n",
	}
	for name, text := range files {
		files[name] = addresses.Replace(text)
	}
	return files
}

func TestTrafficServersSettingsKeepTheirEffect(t *testing.T) {
	before, after := startPair(t, func(s cacheSetup) frontend {
		return withProxy("trafficserver", trafficServerSite{cacheSetup: s, files: trafficServerSettings()})
	})
	stored := func(site, user, has string) rawVisit {
		return rawVisit{line: "GET /stored", host: hostOf(site), headers: "X-User: " + user + "\r\n", status: 200, originMustSee: has}
	}
	redirect := fmt.Sprintf("%s: 302\r\n%s: http://%s:9080/stored\r\n", statusHeader, locationHeader, firstOrigin)
	wantSameEffects(t, before, after, []settingCase{
		twoUsers("dest-host", "/account/stored", "", 200, "bob"),
		twoUsers("url-regex", "/basket/stored", "", 200, "bob"),
		twoUsers("port-and-scheme", "/stored", "", 200, "bob"),
		twoUsers("ttl-in-cache", "/forced/page", "", 200, "alice"),
		{"shared-key", []rawVisit{stored("shared-key", "alice", "alice"), stored("same-key", "bob", "alice"), stored("other-key", "bob", "bob")}},
		twoUsers("cachekey", "/stored?a", "", 200, "alice"),
		oneVisit("parent", "GET /", "", 200, "origin 4"),
		oneVisit("strategy", "GET /", "", 200, "origin 4"),
		oneVisit("tls-refused", "GET /", "", 502, ""), // before other rules leave a connection that it could use
		oneVisit("tls-name", "GET /", "", 200, "SNI: own.cdn.example"),
		oneVisit("socket-tls-name", "GET /", upgradeHeaders, 200, "SNI: socket.cdn.example"),
		oneVisit("tls-file", "GET /", "", 200, "SNI:"),
		oneVisit("sni-yaml", "GET /", "", 200, "SNI:"),
		oneVisit("timeout", "GET /", delayHeader+": 8s\r\n", 504, ""),
		twoUsers("negative-caching", "/missing", "", 404, "alice"),
		oneVisit("reverse-map", "GET /", redirect, 302, ""),
		twoUsers("follow-redirect", "/redirects", "", 200, "bob"),
		oneVisit("source-rule", "GET /", "", 200, ""),
		oneVisit("source-denied", "GET /", "", 403, ""),
		oneVisit("regex-remap", "GET /a", "", 200, "/moved/a"),
		oneVisit("global-plugin", "GET /", "", 200, "X-Real-Ip: "+strangerAddress),
		oneVisit("forwarded", "GET /", "", 200, "for="+strangerAddress),
		{"purge", []rawVisit{stored("purge", "alice", "alice"), {line: "PURGE /stored", host: hostOf("purge"), status: 200}, stored("purge", "bob", "bob")}},
		oneVisit("denied-origin", "GET /", "", 403, ""),
		oneVisit("range", "GET /download", "Range: bytes=0-7\r\n", 206, "00000000"),
		oneVisit("outgoing-address", "GET /peer", "", 200, "from 127.0.5.5"),
		oneVisit("socket", "GET /", upgradeHeaders, 200, "at "+firstOrigin),
		oneVisit("socket-host", "GET /", upgradeHeaders, 200, "at "+hostOf("socket-host")),
	})
}

// Traffic Server 10 also ignores the node's address, if it has resolved the origin's name before the lookup.
func TestTrafficServerSendsNothingToAnotherAddressThanTheNodes(t *testing.T) {
	const plugin = `local function turn() ts.server_request.server_addr.set_addr('%s', 9080, TS_LUA_AF_INET) end
function do_remap()
  ts.hook(TS_LUA_HOOK_POST_REMAP, function() ts.hook(TS_LUA_HOOK_CACHE_LOOKUP_COMPLETE, turn) end)
  return 0
end`
	files := map[string]string{
		"remap.config": fmt.Sprintf("map http://%s/ http://%s:9080/ @plugin=tslua.so @pparam=own.lua\n", hostOf("turned"), firstOrigin),
		"own.lua":      fmt.Sprintf(plugin, otherOrigin),
	}
	n := newCustomerBase(t, 5, 5)
	f := withProxy("trafficserver", trafficServerSite{cacheSetup: n.setup(), files: files})
	c, _ := startCDN(t, newComputer(t), n, f, 1, capsOf(n.customers, 1000)+"*.cdn.example,1000/s\n")
	req := c.origin.expect(caller{})
	got := c.machines[0].visitRaw(t, rawVisit{line: "GET /", host: hostOf("turned"), headers: requestHeader + ": " + req.path + "\r\n"})
	if len(c.origin.arrivalsOf(req)) > 0 || got.StatusCode < http.StatusInternalServerError {
		t.Errorf("want an error, and no request at the origin; got %s", got)
	}
}

// The site has the replacements that subak snippet has printed.
func TestTrafficServerSpreadsMissesOverItsParentsFromItsOutgoingAddress(t *testing.T) {
	const host = "\n  - {host: %s, protocol: [{scheme: http, port: 9080}], weight: 1}"
	files := map[string]string{
		"remap.config":  fmt.Sprintf("map http://%s/ http://%s:9081/\nmap http://%s/ http://%[2]s:9080/ @strategy=spread\n", hostOf("parents"), deadOrigin, hostOf("strategy")),
		"parent.config": fmt.Sprintf(`url_regex=%s:9081 parent="%s:9080;%s:9080" round_robin=true go_direct=false`+"\n", deadOrigin, firstOrigin, otherOrigin),
		"strategies.yaml": "strategies:\n- strategy: spread\n  policy: rr_ip\n  go_direct: false\n  parent_is_proxy: false\n  scheme: http\n  groups:\n  -" +
			strings.ReplaceAll(fmt.Sprintf(host+host, firstOrigin, otherOrigin), "\n", "\n  ") + "\n",
		"records.config": "CONFIG proxy.config.http.server_ports STRING 8000:ip-in=127.0.0.1:ip-out=127.0.5.6,8082:ip-in=127.0.0.1\n",
	}
	n := newCustomerBase(t, 5, 5)
	f := withProxy("trafficserver", trafficServerSite{cacheSetup: n.setup(), files: files})
	c, _ := startCDN(t, newComputer(t), n, f, 1, capsOf(n.customers, 1000)+"*.cdn.example,1000/s\n")
	for _, site := range []string{"parents", "strategy"} {
		t.Run(site, func(t *testing.T) { wantBothOrigins(t, c.machines[0], site) })
	}
	if got := c.machines[0].visitRaw(t, rawVisit{line: "GET /peer", host: hostOf("parents")}); !strings.Contains(got.body, "from 127.0.5.6") {
		t.Errorf("want the port's outgoing address, got %s", got)
	}
}

const varnishDeclarations = `import directors;
probe default { .url = "/"; .interval = 100ms; .window = 2; .threshold = 1; .initial = 2; }
backend named { .host = "` + otherOrigin + `"; .port = "9080"; .host_header = "own.example"; }
backend dead { .host = "` + deadOrigin + `"; .port = "9080"; .probe = { .interval = 1h; .initial = 8; } }
backend disabled { .host = "` + otherOrigin + `"; .port = "9080"; }
backend hasty { .host = "` + otherOrigin + `"; .port = "9080"; .first_byte_timeout = 500ms; }
sub vcl_init {
    new turns = directors.round_robin(); turns.add_backend(origin0); turns.add_backend(origin4);
    new retrying = directors.round_robin(); retrying.add_backend(dead); retrying.add_backend(origin4);
    new reserve = directors.fallback(); reserve.add_backend(disabled); reserve.add_backend(origin0);
    new hashed = directors.hash(); hashed.add_backend(origin0, 1); hashed.add_backend(origin4, 1);
    new warming = directors.shard(); warming.add_backend(origin0); warming.add_backend(origin4); warming.reconfigure();
}`

const varnishChoices = `
if (req.http.Host ~ "^round-robin") { set req.backend_hint = turns.backend(); }
if (req.http.Host ~ "^retry-director") { set req.backend_hint = retrying.backend(); }
if (req.http.Host ~ "^set-health") { set req.backend_hint = reserve.backend(); }
if (req.http.Host ~ "^sick") { set req.backend_hint = disabled; }
if (req.http.Host ~ "^hash-director") { set req.backend_hint = hashed.backend(req.http.X-User); }
if (req.http.Host ~ "^lazy-shard") { set req.backend_hint = warming.backend(resolve=LAZY); }
if (req.http.Host ~ "^warm-up") { set req.backend_hint = warming.backend(by=KEY, key=1, warmup=0.5); }
if (req.http.Host ~ "^canary" && std.random(0, 1) < 0.5) { set req.backend_hint = origin4; }
if (req.http.Host ~ "^(host-header|backend-in-response|backend-name)") { set req.backend_hint = named; }
if (req.http.Host ~ "^(backend-timeout|longer-timeout)") { set req.backend_hint = hasty; }
if (req.http.Host ~ "^long-url") { set req.url = "/long" + req.url; }
`

const varnishSubroutines = `sub vcl_recv {
    if (req.http.Host ~ "^pipe") { return (pipe); }
}
sub vcl_pipe {
    set bereq.http.X-Real-IP = client.ip;
    return (pipe);
}
sub vcl_backend_fetch {
    if (bereq.http.Host ~ "^closing") { set bereq.http.Connection = "close"; }
    if (bereq.http.Host ~ "^host-header") { unset bereq.http.Host; }
    if (bereq.http.Host ~ "^longer-timeout") { set bereq.first_byte_timeout = 30s; }
    if (bereq.http.Host ~ "^shorter-timeout") { set bereq.first_byte_timeout = 500ms; }
    if (bereq.http.Host ~ "^mark-in-fetch") { set bereq.http.X-Private = "yes"; }
    if (bereq.http.Host ~ "^client-in-fetch") { set bereq.http.X-Real-IP = client.ip; return (fetch); }
}
sub vcl_backend_response {
    if (bereq.http.X-Private || bereq.http.Host ~ "^backend-in-response" && bereq.backend == named) { set beresp.uncacheable = true; }
    if (bereq.http.Host ~ "^backend-name" && beresp.backend == named) { set beresp.http.X-Backend = beresp.backend.name; }
    if (bereq.http.Host ~ "^retry-elsewhere" && bereq.retries == 0) { set bereq.backend = origin4; return (retry); }
    if (bereq.url ~ "/assembled$") { set beresp.do_esi = true; }
}
sub vcl_backend_error {
    if (bereq.http.Host ~ "^retry-director" && bereq.retries == 0) { return (retry); }
    set beresp.body = "the site's own page";
    return (deliver);
}`

func TestVarnishsSettingsKeepTheirEffect(t *testing.T) {
	const noProbe = `.probe = { .interval = 1h; .initial = 8; }`
	before, after := startPair(t, func(s cacheSetup) frontend {
		return withProxy("varnish", varnishSite{cacheSetup: s, probe: noProbe, declarations: varnishDeclarations, choice: varnishChoices, subroutines: varnishSubroutines})
	})
	for _, m := range []*machine{before, after} {
		m.mustRun(t, "varnishadm -n $PWD/varnish backend.set_health disabled sick")
		m.fetch(t, visitorOf(domainName(4)), "/") // a probe before the origin's start keeps Varnish from it for a moment
	}
	for _, site := range []string{"canary", "warm-up"} {
		t.Run(site, func(t *testing.T) { wantBothOrigins(t, after, site) })
	}
	const forged = "Subak-Pipe: 1\r\nSubak-Director: named\r\nSubak-Choice: named\r\nSubak-Timeouts: connect=0.001 first_byte=0.001\r\nConnection: close\r\n"
	var manyHeaders string
	for i := range 50 {
		manyHeaders += fmt.Sprintf("X-%d: a\r\n", i)
	}
	series := func(name string) settingCase {
		c := settingCase{name: name}
		for i := range 6 {
			c.visits = append(c.visits, oneVisit(name, fmt.Sprint("GET /", i), fmt.Sprintf("X-User: %d\r\n", i), 200, "").visits...)
		}
		return c
	}
	wantSameEffects(t, before, after, []settingCase{
		series("round-robin"), series("hash-director"), series("lazy-shard"),
		oneVisit("retry-director", "GET /", "", 200, "origin 4"),
		oneVisit("retry-elsewhere", "GET /", "", 200, "origin 4"),
		oneVisit("set-health", "GET /", "", 200, "origin 0"),
		oneVisit("sick", "GET /", "", 503, "own page"),
		oneVisit("host-header", "GET /", "", 200, "at own.example"),
		oneVisit("backend-timeout", "GET /", delayHeader+": 8s\r\n", 503, "own page"),
		oneVisit("shorter-timeout", "GET /", delayHeader+": 8s\r\n", 503, "own page"),
		oneVisit("longer-timeout", "GET /", delayHeader+": 1s\r\n", 200, ""),
		twoUsers("backend-in-response", "/stored", "", 200, "bob"),
		twoUsers("mark-in-fetch", "/stored", "", 200, "bob"),
		oneVisit("backend-name", "GET /", "", 200, "origin 4"),
		oneVisit("client-in-fetch", "GET /", "", 200, "X-Real-Ip: "+strangerAddress),
		oneVisit("pipe", "GET /", "", 200, "X-Real-Ip: "+strangerAddress),
		oneVisit("esi", "GET /assembled", "", 200, "saw GET /part"),
		oneVisit("closing", "GET /assembled", "", 200, "saw GET /part"), // the node also says "close" when it resends a miss
		oneVisit("many-headers", "GET /", manyHeaders, 200, "X-49"),
		oneVisit("long-url", "GET /"+strings.Repeat("x", 9000), "", 200, "/long/x"),
		{"forged", []rawVisit{{line: "GET /", host: domainName(int(localAdmin)), headers: forged, status: 200, originMustSee: "origin 3"}}},
	})
}

// wantBothOrigins visits a site that chooses its origin at random, or in turns.
func wantBothOrigins(t *testing.T, m *machine, site string) {
	seen := map[string]int{}
	for range 60 {
		got := m.visitRaw(t, rawVisit{line: "GET /", host: hostOf(site)})
		seen[fmt.Sprintf("%d %.8s", got.StatusCode, got.body)]++
	}
	if len(seen) != 2 || seen["200 origin 0"] == 0 || seen["200 origin 4"] == 0 {
		t.Errorf("want 200 from two origins, got %v", seen)
	}
}
