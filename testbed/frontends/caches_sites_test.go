//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// These tests apply the guide to caches to sites of the usual shapes. The origin is a real nginx.

// startOrigin replaces the machine's origin by an nginx with these lines in its server.
func (m *machine) startOrigin(t *testing.T, lines string) {
	lines = "gzip on; gzip_vary on; gzip_types text/plain; set_real_ip_from 127.0.0.1; real_ip_header X-Forwarded-For;\n" + lines
	if m.cluster.frontend.name == "trafficserver" { // which sends Via
		lines += "gzip_proxied any;"
	}
	m.origin.Close()
	origin := operator.Nginx{Site: "server { listen " + originAddress + ";\n" + lines + "\n}"}
	m.StartServer(t, originAddress, origin.Install(t, m.Path("origin"))...)
}

// membersOrigin tells each visitor who they are. Only /public/ and /hosts may be stored.
const membersOrigin = `
default_type text/plain;
set $client_scheme http;
if ($http_x_forwarded_proto) { set $client_scheme $http_x_forwarded_proto; }
add_header Cache-Control private always;
location / { return 200 "$remote_addr over $client_scheme as $remote_user with $http_cookie$http_subak_cookie\n"; }
location /public/ { add_header Cache-Control max-age=600; return 200 "the same for all, but long enough to be compressed: $http_cookie\n"; }
location /hosts { add_header Cache-Control max-age=600; return 200 $host; }
location /moved { return 302 /public/; }
location /members/ { auth_basic members; auth_basic_user_file ../passwords; try_files "" /; }
location /office/ { allow 127.0.0.1; allow 127.0.7.1; deny all; try_files "" /; }
`

// balancerFile has a balancer that says that it has ended TLS. It connects from an address of its own.
const (
	balancerAddress = "127.0.0.1:8443"
	balancerSource  = "127.0.1.1"
	balancerFile    = `defaults
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
listen balancer
    bind ` + balancerAddress + `
    option forwardfor
    http-request set-header X-Forwarded-Proto https
    server cache ` + siteAddress + ` source ` + balancerSource + "\n"
)

func (m *machine) startBalancer(t *testing.T) {
	m.StartServer(t, balancerAddress, operator.Program(t, "haproxy"), "-db", "-f", m.Write(t, "balancer.cfg", balancerFile))
	m.entrance = balancerAddress
}

// membersCaches have rules of their own: a password for /staff/, and no cookies for /public/.
func membersCaches(setup cacheSetup) []frontend {
	const nginxRules = `auth_basic $realm; auth_basic_user_file passwords;
proxy_set_header Host $host; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
proxy_cache_key $host$request_uri$http_cookie;`
	const varnishRules = `sub vcl_recv {
    if (req.url ~ "^/staff/" && req.http.Authorization != "Basic YWxpY2U6c2VjcmV0") { return (synth(401)); }
    if (req.url ~ "^/public/") { unset req.http.Cookie; return (hash); }
}
sub vcl_synth { set resp.body = "no"; return (deliver); }`
	const trafficServerRules = `cond %{REMAP_PSEUDO_HOOK}
cond %{CLIENT-URL:PATH} /^staff/
cond %{CLIENT-HEADER:Authorization} ="Basic YWxpY2U6c2VjcmV0" [NOT]
set-status 401
`
	return []frontend{
		withProxy("nginx-cache", nginxCacheSite{cacheSetup: setup, http: "map $uri $realm { ~^/staff/ staff; default off; }\n", location: nginxRules + " proxy_http_version 1.1;"}),
		withProxy("varnish", varnishSite{cacheSetup: setup, subroutines: varnishRules}),
		withProxy("trafficserver", trafficServerSite{cacheSetup: setup, rules: trafficServerRules}),
	}
}

func membersVisits(balanced bool) []pageVisit {
	office, outside := netip.MustParseAddr("127.0.7.1"), netip.MustParseAddr("127.0.9.1")
	visits := []pageVisit{
		{url: "/", source: outside, status: 200, has: "127.0.9.1 over http"},
		{url: "/", source: outside, headers: []string{"X-Forwarded-For: 127.0.7.1", "Cookie: a=1; subak_theme=2;b=3"}, status: 200, has: "127.0.9.1"},
		{url: "/office/", source: office, status: 200},
		{url: "/office/", source: outside, status: 403},
		{url: "/office/", source: outside, headers: []string{"X-Forwarded-For: 127.0.7.1"}, status: 403},
		{url: "/members/", source: outside, headers: []string{rightPassword}, status: 200, has: "as alice"},
		{url: "/members/", source: outside, status: 401},
		{url: "/staff/", source: outside, headers: []string{rightPassword}, status: 200},
		{url: "/staff/", source: outside, headers: []string{wrongPassword}, status: 401},
		{url: "/public/", headers: []string{"Accept-Encoding: gzip"}, status: 200, has: "\x1f\x8b"},
		{url: "/public/", status: 200, has: "the same for all"},
		{url: "/hosts", host: "a.example", status: 200, has: "a.example"},
		{url: "/hosts", host: "b.example", status: 200, has: "b.example"},
		{url: "/moved", status: 302},
		{url: "/", source: outside, headers: []string{"Cookie: big=" + strings.Repeat("x", 6000)}, form: strings.Repeat("x", 500_000), status: 200},
	}
	if balanced {
		visits[0].has = "127.0.9.1 over https"
	}
	return visits
}

// The names are TestCachedSitesRespondAsBefore/SHAPE/CACHE.
func TestCachedSitesRespondAsBefore(t *testing.T) {
	shared := newComputer(t)
	for shape, balanced := range map[string]bool{"passwords": false, "balancer": true} {
		for i, f := range membersCaches(cacheSetup{}) {
			t.Run(shape+"/"+f.name, func(t *testing.T) {
				t.Parallel()
				before := startMembersSite(t, shared, membersCaches(cacheSetup{withoutSubak: true})[i], balanced)
				after := startMembersSite(t, shared, f, balanced)
				wantSameResponses(t, before, after, membersVisits(balanced))
			})
		}
	}
}

func startMembersSite(t *testing.T, shared *computer, f frontend, balanced bool) *machine {
	origin := membersOrigin
	if balanced {
		origin += "set_real_ip_from " + balancerSource + "; real_ip_recursive on;"
		f.edit = trustingAlso(balancerSource + "/32")
	}
	m := startCluster(t, shared, f, 1, policy{limit: 1000}).machines[0]
	m.Write(t, "passwords", passwords+"\n")
	m.startOrigin(t, origin)
	if balanced {
		m.startBalancer(t)
	}
	m.fetch(t, caller{}, "/")
	return m
}

// The names are TestACacheServesStalePagesWhileTheOriginIsDown/CACHE.
func TestACacheServesStalePagesWhileTheOriginIsDown(t *testing.T) {
	shared := newComputer(t)
	for _, f := range caches(cacheSetup{}) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, shared, f, 1, policy{limit: 1000})
			c.store(t, visitorOf(floodedHost), news()...)
			c.machines[0].origin.Close()
			r := &run{cluster: c}
			stale := r.steady(visitorOf(floodedHost), 10, 3*time.Second).at(news()...)
			r.sendSpread(t)
			wantAll(t, "expired pages", stale, http.StatusOK)
		})
	}
}

func TestACachesOwnTimeoutDecidesAboutASlowOrigin(t *testing.T) {
	const slow = 63 * time.Second // the node's default is 60 s
	f := withProxy("nginx-cache", nginxCacheSite{location: "proxy_read_timeout 300s;"})
	m := startCluster(t, newComputer(t), f, 1, policy{limit: 1000}).machines[0]
	if got := m.visit(pageVisit{url: "/", headers: []string{fmt.Sprint(delayHeader, ": ", slow)}}, nil); got.StatusCode != http.StatusOK {
		t.Errorf("got %s", got)
	}
}

// Such a site serves a page for only a moment after it has expired, unless the origin's probe fails.
func TestVarnishsProbeStillSeesADeadOrigin(t *testing.T) {
	f := withProxy("varnish", varnishSite{
		probe:       `.probe = { .url = "/"; .interval = 200ms; .window = 2; .threshold = 2; .initial = 2; }`,
		subroutines: "sub vcl_recv { if (std.healthy(req.backend_hint)) { set req.grace = 1ms; } }",
	})
	c := startCluster(t, newComputer(t), f, 1, policy{limit: 1000})
	c.store(t, visitorOf(floodedHost), news()...)
	c.machines[0].origin.Close()
	r := &run{cluster: c}
	stale := r.steady(visitorOf(floodedHost), 10, time.Second).at(news()...)
	r.sendSpread(t)
	wantAll(t, "expired pages", stale, http.StatusOK)
}
