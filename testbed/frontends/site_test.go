//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// Each site here has files under /static/, wants a password under /private/ and denies deniedClient. Those
// whose proxy has a cache keep the responses under /pictures/.
const (
	deniedClient = "192.0.2.66"
	staticFile   = "static/style.css"
	pictures     = 3
	// passwords has alice:secret, in the format of htpasswd.
	passwords = "alice:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
)

// realSite is a proxy that answers many requests itself.
type realSite struct {
	frontend
	hasCache, hasFiles bool
}

func realSites() []realSite {
	uncached := withProxy("nginx-1", nginxRealSite{nginx: nginx{workers: 1}})
	uncached.name = "nginx-uncached"
	return []realSite{
		{withProxy("nginx-4", nginxRealSite{nginx: nginx{workers: 4}, cache: true}), true, true},
		{uncached, false, true},
		{withProxy("auth-request", nginxRealSite{nginx: nginx{workers: 1}, cache: true, withoutLua: true}), true, true},
		{withProxy("haproxy-4", haproxyRealSite{haproxy{threads: 4}}), true, true},
		{withProxy("caddy", caddyRealSite{}), false, true},
		{withProxy("traefik", traefikRealSite{}), false, false},
	}
}

// The names are TestRealSite/NODES/FRONTEND/CASE.
func TestRealSite(t *testing.T) {
	shared := newComputer(t)
	for nodes, size := range clusterSizes() {
		t.Run(nodes, func(t *testing.T) {
			t.Parallel()
			for _, s := range realSites() {
				t.Run(s.name, func(t *testing.T) {
					t.Parallel()
					c := startCluster(t, shared, s.frontend, size, policy{limit: 20})
					s.fillCaches(t, c)
					t.Run("visitors", func(t *testing.T) { s.visitorsGetAllPages(t, c) })
					t.Run("misses", func(t *testing.T) { s.floodOfMissesGetsTheLimit(t, c) })
				})
			}
		})
	}
}

const siteRunLength = 10 * time.Second

func picture(i int) string { return fmt.Sprint("/pictures/", i%pictures) }

func (s realSite) fillCaches(t *testing.T, c *cluster) {
	for _, m := range c.machines {
		for i := 0; i < pictures && s.hasCache; i++ {
			stored := func() bool { return m.send(c.origin.expect(caller{url: picture(i)})) == http.StatusOK }
			must(t, m.proxy.Await(t.Context(), "a picture", paced(stored)))
		}
	}
}

// ownTraffic is the requests that a site answers without its origin, by the status that they must get.
type ownTraffic map[int]traffic

func (s realSite) scheduleOwnTraffic(r *run) ownTraffic {
	own := ownTraffic{
		http.StatusForbidden:    r.steady(caller{address: deniedClient}, 60, siteRunLength),
		http.StatusUnauthorized: r.steady(caller{url: "/private/report"}, 20, siteRunLength),
	}
	if s.hasCache {
		own[http.StatusOK] = r.steady(caller{}, 60, siteRunLength)
		for i, req := range own[http.StatusOK] {
			req.url = picture(i)
		}
	}
	if s.hasFiles {
		own[http.StatusOK] = append(own[http.StatusOK], r.steady(caller{url: "/" + staticFile}, 20, siteRunLength)...)
	}
	return own
}

// playAtSite spreads the requests over the machines, sends them, and checks the site's own traffic and the bound.
func playAtSite(t *testing.T, r *run, own ownTraffic) {
	t.Helper()
	r.sendSpread(t)
	r.checkBound(t)
	for status, requests := range own {
		right := requests.where(func(req *request) bool { return req.status == status && len(req.arrivals) == 0 })
		t.Logf("%d of %d got the site's own %d", len(right), len(requests), status)
		if len(right) < len(requests) {
			t.Errorf("want the site's own %d for all: %s", status, requests)
		}
	}
}

func (s realSite) visitorsGetAllPages(t *testing.T, c *cluster) {
	r := &run{cluster: c}
	pages := r.steady(caller{}, 7, siteRunLength)
	playAtSite(t, r, s.scheduleOwnTraffic(r))
	t.Logf("%d of %d pages", pages.served(), len(pages))
	if slices.ContainsFunc(pages, func(req *request) bool { return req.status != http.StatusOK }) {
		t.Errorf("want every page: %s", pages)
	}
}

func (s realSite) floodOfMissesGetsTheLimit(t *testing.T, c *cluster) {
	r := &run{cluster: c}
	flood := r.steady(caller{}, 4*c.policy.limit, siteRunLength)
	playAtSite(t, r, s.scheduleOwnTraffic(r))
	t.Log("the flood got", wantRate(t, "the flood", flood.since(warmUp), c.policy.limit, floodPercent), "of the limit")
}

type nginxRealSite struct {
	nginx
	cache, withoutLua bool
}

const (
	nginxCacheZone = "proxy_cache_path cache keys_zone=site:1m;\n"
	nginxCache     = "proxy_cache site;\n"
	nginxOwnRules  = `
    set_real_ip_from 127.0.0.1;
    real_ip_header X-Forwarded-For;
    deny ` + deniedClient + `;
    auth_basic $realm;
    auth_basic_user_file passwords;
    location /static/ { root .; }
`
	nginxRealm = "map $uri $realm { ~^/private/ site; default off; }\n"
)

func (n nginxRealSite) install(t *testing.T, m *machine) []string {
	m.Write(t, staticFile, "body {}")
	m.Write(t, "passwords", passwords+"\n")
	var modules, cache string
	var flags []string
	if !n.withoutLua {
		modules = operator.NginxLua("")
		flags = []string{"--module", m.writeModule(t, "nginx")}
	}
	if n.cache {
		cache = nginxCache
	}
	text := m.snippet(t, "nginx", flags...)
	locations := operator.NginxLimited(operator.LinesToAdd(text), "", cache+nginxPass)
	if n.cache && strings.Contains(text, "--behind-cache") {
		second := m.snippet(t, "nginx", append(flags, "--behind-cache")...)
		server, lines := operator.NginxBehindCache(second, m.Write(t, "behind.conf", second), m.Dir, nginxPass)
		text += server
		locations = "location / {\n" + cache + lines + "}\n"
	}
	return n.command(t, m, modules, text+nginxCacheZone+nginxRealm+fmt.Sprintf(nginxSite, nginxOwnRules+locations))
}

type haproxyRealSite struct{ haproxy }

const (
	haproxyOwnSections = `cache site
    total-max-size 4
    max-age 3600
userlist people
    user alice insecure-password secret
frontend web
    http-request set-src req.hdr_ip(x-forwarded-for) if { req.hdr(x-forwarded-for) -m found }
    %s
    http-request deny if { src ` + deniedClient + ` }
    http-request return content-type text/css file ` + staticFile + ` if { path_beg /static/ }`
	haproxyOwnBackend = `http-request auth if { path_beg /private/ } !{ http_auth(people) }
    http-request cache-use site
    http-response cache-store site
    `
)

func (h haproxyRealSite) install(t *testing.T, m *machine) []string {
	m.Write(t, staticFile, "body {}")
	module := m.writeModule(t, "haproxy")
	inFrontend, inBackend := haproxyMarkers(m.snippet(t, "haproxy", "--module", module))
	site := m.Write(t, "haproxy.cfg", fmt.Sprintf(haproxySite, h.threads, fmt.Sprintf(haproxyOwnSections, inFrontend), haproxyOwnBackend+inBackend))
	m.snippet(t, "haproxy", "--module", module, "--into", site)
	return []string{operator.Program(t, "haproxy"), "-W", "-db", "-f", site}
}

type caddyRealSite struct{ caddy }

const caddyOwnRules = `@denied header X-Forwarded-For ` + deniedClient + `
respond @denied 403
basicauth /private/* {
    alice $2b$04$fiN80uvPArru36JSqjduY.c36Lkjc8MWmuojeJZ2ALcX0YXO0AfFi
}
@dynamic not path /static/*
file_server
`

func (caddyRealSite) install(t *testing.T, m *machine) []string {
	m.Write(t, staticFile, "body {}")
	snippet := m.snippet(t, "caddy")
	site := caddyOwnRules + strings.Replace(operator.LinesToAdd(snippet), "*", "@dynamic", 1) + "reverse_proxy @dynamic " + originAddress
	m.Write(t, "Caddyfile", fmt.Sprintf("import %s\nhttp://%s {\n%s\n}\n", m.Write(t, "subak.caddy", snippet), siteAddress, site))
	return []string{operator.Program(t, "caddy"), "run"}
}

type traefikRealSite struct{ traefik }

// No address is on the list "nobody".
const traefikOwnRules = `http:
  middlewares:
    password: {basicAuth: {users: ["` + passwords + `"]}}
    nobody: {ipAllowList: {sourceRange: [192.0.2.1/32]}}
  routers:
    denied: {rule: 'Header("X-Forwarded-For", "` + deniedClient + `")', middlewares: [nobody, subak@file], service: site}
    private: {rule: 'PathPrefix("/private/")', middlewares: [password, subak@file], service: site}
`

func (p traefikRealSite) install(t *testing.T, m *machine) []string {
	command := p.traefik.install(t, m)
	m.Write(t, "dynamic/rules.yaml", traefikOwnRules)
	m.edit(t, "traefik.yaml", "asDefault: true", "asDefault: true, forwardedHeaders: {trustedIPs: [127.0.0.1/32]}")
	return command
}
