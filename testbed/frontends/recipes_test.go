//go:build linux && frontends

package frontends

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// These tests follow the guides for nginx and HAProxy to the letter, on sites that have rules of their own.

const (
	rightPassword = "Authorization: Basic YWxpY2U6c2VjcmV0" // alice:secret
	wrongPassword = "Authorization: Basic YWxpY2U6Z3Vlc3M=" // alice:guess
	fromOffice    = "X-Forwarded-For: 192.0.2.10"
)

// guardedLocation admits the office, and others with a password. Each line is one directive.
const guardedLocation = `satisfy any;
allow 192.0.2.10;
deny all;
auth_basic staff;
auth_basic_user_file passwords;
error_page 401 /static/401.html;
add_header X-Site staff always;
limit_req zone=searches;
limit_req_status 420;
client_max_body_size 1k;
if ($arg_old) { return 410; }
proxy_set_header X-Own 1;
` + nginxPass

const guardedServer = `
set_real_ip_from 127.0.0.1;
real_ip_header X-Forwarded-For;
limit_req zone=nobody;
location /static/ { root .; }
`

// nginxGuardedSite has guardedLocation, and copies exactly the lines that the guide lists.
type nginxGuardedSite struct {
	nginx
	withoutSubak bool
}

func (n nginxGuardedSite) install(t *testing.T, m *machine) []string {
	m.Write(t, "passwords", passwords+"\n")
	m.Write(t, "static/401.html", "Ask for a password")
	const zones = "limit_req_zone $arg_search zone=searches:32k rate=1r/m;\nlimit_req_zone '' zone=nobody:32k rate=1r/m;\n"
	if n.withoutSubak {
		return n.command(t, m, "", zones+fmt.Sprintf(nginxSite, guardedServer+"location / {\n"+guardedLocation+"}"))
	}
	snippet := m.snippet(t, "nginx", "--module", m.writeModule(t, "nginx"))
	for _, pattern := range linesToCopy(t) {
		if comment, _, _ := strings.Cut(snippet, "\n\n"); !strings.Contains(comment, pattern) {
			t.Errorf("the snippet's instructions lack the guide's %s", pattern)
		}
	}
	locations := operator.NginxLimited(operator.LinesToAdd(snippet), copiedLines(t, guardedLocation), guardedLocation)
	return n.command(t, m, operator.NginxLua(""), snippet+zones+fmt.Sprintf(nginxSite, guardedServer+locations))
}

func TestRecipeForNginxCountsNoneOfALocationsOwnRefusals(t *testing.T) {
	shared, site := newComputer(t), nginxGuardedSite{nginx: nginx{workers: 1}}
	c := newCluster(t, shared, withProxy("nginx-1", site), 1, policy{limit: 20})
	c.launch(t)
	c.machines[0].fetch(t, visitorOf(floodedHost, fromOffice), "/")
	site.withoutSubak = true
	before := newCluster(t, shared, withProxy("nginx-1", site), 1, policy{limit: 20})
	before.launch(t)
	wantSameResponses(t, before.machines[0], c.machines[0], []pageVisit{
		{url: "/", status: 401},
		{url: "/", headers: []string{wrongPassword}, status: 401},
		{url: "/", headers: []string{rightPassword}, status: 200},
		{url: "/", headers: []string{fromOffice}, status: 200},
		{url: "/?old=1", status: 410},
		{url: "/?search=a", headers: []string{fromOffice}, status: 200},
		{url: "/?search=a", headers: []string{fromOffice}, status: 420},
		{url: "/", headers: []string{fromOffice}, form: strings.Repeat("x", 2000), status: 413},
	})

	r := &run{cluster: c}
	visitors := slices.Concat(r.steady(visitorOf(floodedHost, rightPassword), 4, siteRunLength), r.steady(visitorOf(floodedHost, fromOffice), 3, siteRunLength))
	playAtSite(t, r, ownTraffic{
		401: r.steady(visitorOf(floodedHost, wrongPassword), 60, siteRunLength),
		410: r.steady(visitorOf(floodedHost, fromOffice), 30, siteRunLength).at("/?old=1"),
		420: r.steady(visitorOf(floodedHost, fromOffice), 30, siteRunLength).at("/?search=a"),
	})
	wantAll(t, "visitors", visitors, http.StatusOK)
}

// haproxyWarnedSite has a plain redirect and retries, and changes them as the warnings of --into say.
type haproxyWarnedSite struct{ haproxy }

const (
	plainRedirect = "redirect scheme https if { path_beg /plain }"
	retryOnErrors = "retry-on all-retryable-errors"
)

func (h haproxyWarnedSite) install(t *testing.T, m *machine) []string {
	site := fmt.Sprintf(haproxySite, h.threads, "    "+retryOnErrors+"\nfrontend web", plainRedirect+"\n    # subak")
	file := m.Write(t, "haproxy.cfg", site)
	command := fmt.Sprintf("%s snippet haproxy -c subak.yaml --module %s --into %s", m.generator, m.writeModule(t, "haproxy"), file)
	warnings, err := m.shell(command)
	must(t, err)
	if fix := regexp.MustCompile(`write it as "(.*?)"`).FindStringSubmatch(warnings); fix != nil {
		m.edit(t, "haproxy.cfg", plainRedirect, fix[1])
	}
	if fix := regexp.MustCompile(`write "(.*?)" in (.*)`).FindStringSubmatch(warnings); fix != nil {
		m.edit(t, "haproxy.cfg", "\n"+fix[2]+"\n", "\n"+fix[2]+"\n    "+fix[1]+"\n")
	}
	if warnings, err = m.shell(command); err != nil || strings.Contains(warnings, "counted") || strings.Contains(warnings, "count against") {
		t.Errorf("after the fixes: %v\n%s", err, warnings)
	}
	return []string{operator.Program(t, "haproxy"), "-W", "-db", "-f", file}
}

func TestRecipeForHAProxyCountsNoRedirect(t *testing.T) {
	r := &run{cluster: startCluster(t, newComputer(t), withProxy("haproxy-1", haproxyWarnedSite{haproxy{threads: 1}}), 1, policy{limit: 20})}
	pages := r.steady(caller{}, 7, siteRunLength)
	playAtSite(t, r, ownTraffic{http.StatusFound: r.steady(caller{url: "/plain"}, 60, siteRunLength)})
	wantAll(t, "visitors", pages, http.StatusOK)
}

// nginxRetryingSite has two servers in its upstream, and the guide's line for retries.
type nginxRetryingSite struct{ nginx }

func (n nginxRetryingSite) install(t *testing.T, m *machine) []string {
	snippet := m.snippet(t, "nginx", "--module", m.writeModule(t, "nginx"))
	upstream := "upstream origins {" + strings.Repeat(" server "+originAddress+" max_fails=0;", 4) + " }\nproxy_next_upstream error http_503;\n"
	pass := codeAfter(t, yourProxyGuide, "| nginx | `proxy_next_upstream` |")[0] + " proxy_pass http://origins;"
	return n.command(t, m, operator.NginxLua(""), snippet+upstream+fmt.Sprintf(nginxSite, operator.NginxLimited(operator.LinesToAdd(snippet), "", pass)))
}

// traefikRetryingSite repeats a request after a 503, with a middleware that stands before Subak's.
type traefikRetryingSite struct{ traefik }

func (p traefikRetryingSite) install(t *testing.T, m *machine) []string {
	command := p.traefik.install(t, m)
	m.edit(t, "dynamic/site.yaml", "[subak@file]", "[again, subak@file]")
	m.edit(t, "dynamic/site.yaml", "  routers:", "  middlewares: {again: {retry: {attempts: 4, status: ['503']}}}\n  routers:")
	return command
}

func TestRecipesKeepTheBoundAtAFailingOrigin(t *testing.T) {
	shared := newComputer(t)
	const varnishRetries = "sub vcl_backend_response { if (beresp.status == 503 && bereq.retries < 3) { return (retry); } }"
	nginxRetries := nginxCacheSite{server: "location @again { " + nginxPass + " }", location: "proxy_intercept_errors on; error_page 503 = @again;"}
	for _, tc := range []struct {
		frontend
		repeats bool
	}{
		{withProxy("nginx-1", nginxRetryingSite{nginx{workers: 1}}), false},
		{withProxy("haproxy-1", haproxyWarnedSite{haproxy{threads: 1}}), false},
		{withProxy("traefik", traefikRetryingSite{}), true},
		{withProxy("nginx-cache", nginxRetries), true},
		{withProxy("varnish", varnishSite{subroutines: varnishRetries}), true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := &run{cluster: startCluster(t, shared, tc.frontend, 1, policy{limit: 20})}
			failing := r.steady(visitorOf(floodedHost, statusHeader+": 503"), 20, measured)
			r.sendSpread(t)
			r.checkBound(t)
			repeated := failing.where(func(req *request) bool { return len(req.arrivals) > 1 })
			if (len(repeated) > 0) != tc.repeats {
				t.Errorf("%d requests were repeated: %s", len(repeated), failing)
			}
		})
	}
}

// With a key limit, the proxy asks about every request, so the node's stop closes a connection that is in use.
func TestRecipeForOneNodeRefusesNothingDuringARestart(t *testing.T) {
	shared := newComputer(t)
	for _, name := range []string{"nginx-1", "haproxy-1"} {
		for limits, each := range map[string]int{"budget": 0, "keys": 1000} {
			t.Run(name+"/"+limits, func(t *testing.T) {
				t.Parallel()
				c := startCluster(t, shared, frontendNamed(name), 1, policy{limit: fullLimit, classes: "paid=70%,free=30%", each: each})
				r := &run{cluster: c, faults: []fault{{2 * time.Second, 0, (*machine).restartNodeSlowly}}}
				visitors := r.steady(caller{}, 7, siteRunLength)
				r.play(t)
				wantAll(t, "visitors", visitors, http.StatusOK)
			})
		}
	}
}

func TestRecipeForASecondServerPassesABurstOfMisses(t *testing.T) {
	const burst = 1000
	c := startCluster(t, newComputer(t), withProxy("nginx-1", nginxRealSite{nginx: nginx{workers: 1}, cache: true}), 1, policy{limit: 100 * burst})
	m := c.machines[0]
	m.killProxy()
	m.edit(t, "nginx.conf", "events { worker_connections 768; }", "worker_rlimit_nofile 16000; events { worker_connections 8000; }")
	m.startProxy(t)
	m.awaitReady(t)

	// nginx is paused while the requests arrive, so that they are simultaneous on a machine of any speed.
	connections := make([]net.Conn, burst)
	for i := range connections {
		conn, err := m.dialer.dial(t.Context(), "tcp", siteAddress)
		must(t, err)
		defer conn.Close()
		must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		connections[i] = conn
		fmt.Fprintf(conn, "HEAD /%s HTTP/1.1\r\nHost: a\r\n\r\n", staticFile)
		statusAt(t, conn)
	}
	must(t, syscall.Kill(-m.proxy.PID(), syscall.SIGSTOP))
	for i, conn := range connections {
		fmt.Fprintf(conn, "HEAD /item/%d HTTP/1.1\r\nHost: a\r\n\r\n", i)
	}
	must(t, syscall.Kill(-m.proxy.PID(), syscall.SIGCONT))
	statuses := map[int]int{}
	for _, conn := range connections {
		statuses[statusAt(t, conn)]++
	}
	if statuses[http.StatusOK] != burst {
		t.Errorf("got the statuses %v, want 200 for all", statuses)
	}
}

// statusAt reads the response to a HEAD request.
func statusAt(t *testing.T, conn net.Conn) int {
	res, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: http.MethodHead})
	must(t, err)
	defer res.Body.Close()
	return res.StatusCode
}
