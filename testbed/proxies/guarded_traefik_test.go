//go:build slow

package proxies

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// traefikGuarded is the sites' dynamic configuration, up to their routers.
const traefikGuarded = `
http:
  middlewares:
    password: {basicAuth: {users: ["` + passwordSHA + `"]}}
    office: {ipAllowList: {sourceRange: [192.0.2.0/24]}}
    login: {forwardAuth: {address: "http://HELPER/login", authResponseHeaders: [X-User]}}
    login-down: {forwardAuth: {address: "http://NOBODY/login"}}
    pages: {errors: {status: ["401-403", "500-599"], service: pages, query: "/pages/{status}"}}
    known-hosts: {ipAllowList: {sourceRange: [127.0.0.0/8]}}
  services:
    origin: {loadBalancer: {servers: [{url: "http://ORIGIN"}]}}
    nobody: {loadBalancer: {servers: [{url: "http://NOBODY"}]}}
    pages: {loadBalancer: {servers: [{url: "http://HELPER"}]}}
  routers:
    # These two name no entry point, so Traefik also attaches them to the one that Subak adds.
    anywhere: {rule: "Host(` + "`anywhere`" + `)", priority: 1000, service: origin}
    anywhere-tls: {rule: "PathPrefix(` + "`/`" + `)", priority: 1000, service: origin, tls: {}}
`

// traefikSites returns the test sites for Traefik. outer lists the middlewares of the site's
// router, and inner names its service.
func traefikSites() []guardedSite {
	unknown := []refusal{{path: "/api/x", status: 401, page: "site page 401"}}
	return []guardedSite{
		{host: "password-first", outer: "pages, password, SUBAK", inner: "origin", credentials: password, refusals: unknown},
		{host: "password-last", outer: "SUBAK pages, password", inner: "origin", credentials: password, refusals: unknown},
		{host: "deny", outer: "pages, SUBAK office", inner: "origin", closed: true, refusals: []refusal{
			{path: "/api/x", header: "X-Forwarded-For: 192.0.2.1", status: 403, page: "site page 403"},
		}},
		{host: "login-first", outer: "pages, login, SUBAK", inner: "origin", credentials: session, user: "alice", refusals: unknown},
		{host: "login-last", outer: "pages, SUBAK login", inner: "origin", credentials: session, user: "alice", refusals: unknown},
		{host: "login-down", outer: "pages, SUBAK login-down", inner: "origin", closed: true, refusals: []refusal{
			{path: "/api/x", header: session, status: 500, page: "site page 500"},
		}},
		{host: "origin-down", outer: "pages, SUBAK", inner: "nobody", closed: true, refusals: []refusal{{path: "/api/x", status: 502, page: "site page 502"}}},
	}
}

func traefikIntegrations() (all []integration) {
	// add registers one way to integrate Subak. form returns additions to the static configuration,
	// Subak's dynamic configuration, and the names of Subak's middlewares.
	add := func(name, release string, in integration, form func(g *guardedStage) (static, dynamic, middlewares string)) {
		in.name = name
		in.start = func(g *guardedStage) (*rig.Process, []guardedSite) {
			g.listeners[traefikAddr] = fleet.FreeAddress(g.t)
			static, dynamic, middlewares := form(g)
			return g.startTraefikSites(release, static, dynamic, middlewares), traefikSites()
		}
		all = append(all, in)
	}
	without := func(*guardedStage) (string, string, string) { return "entryPoints:\n", "", "" }
	add("traefik/without Subak", "traefik", integration{only: open}, without)
	add("traefik/guide", "traefik", integration{node: newStage}, func(g *guardedStage) (string, string, string) {
		static := "ping:" + between(g.t, g.addressed("traefik.yaml"), "\nping:", "providers:") +
			"entryPoints:\n  subak:" + between(g.t, g.addressed("traefik.yaml"), "  subak:", "ping:")
		return static, traefikFile(g.t, g.stage, g.policy), "unforged, subak,"
	})
	add("traefik/snippet", "traefik", integration{node: newStage}, func(g *guardedStage) (string, string, string) {
		text, added := g.snippet("traefik", g.fallbackFlag())
		free := strings.NewReplacer(traefikAddr, g.listeners[traefikAddr])
		return free.Replace(added), free.Replace(text), "subak@file,"
	})
	add("traefik old/without Subak", oldTraefik, integration{only: open}, without)
	// The old Traefik's forwardAuth waits 30 s for a hanging node, and that is not configurable. A
	// relay ends the wait sooner.
	add("traefik old/guide", oldTraefik, integration{node: newStage, only: closed}, func(g *guardedStage) (string, string, string) {
		g.listeners[proxyListener] = impatientRelay(g.t, g.listeners[proxyListener])
		return "entryPoints:\n", g.addressed("traefik-old.yaml"), "unforged, subak,"
	})
	return all
}

func (g *guardedStage) startTraefikSites(release, static, dynamic, middlewares string) *rig.Process {
	if err := os.Mkdir(g.dir+"/dynamic", 0o755); err != nil {
		g.t.Fatal(err)
	}
	if dynamic != "" {
		g.write("dynamic/subak.yaml", dynamic)
	}
	sites := g.names.Replace(traefikGuarded)
	for _, s := range traefikSites() {
		sites += fmt.Sprintf("    %s: {rule: Host(`%[1]s`), entryPoints: [web], middlewares: [%s], service: %s}\n", s.host, strings.Replace(s.outer, "SUBAK", middlewares, 1), s.inner)
	}
	g.write("dynamic/sites.yaml", sites)
	static += fmt.Sprintf("  web: {address: %q, http: {middlewares: [known-hosts@file]}}\nproviders:\n  file: {directory: %s/dynamic}\n", g.site, g.dir)
	proxy := launchTraefik(g.t, g.stage, release, static)
	g.until(proxy, "its routes", func() bool { return send(g.t, "GET", g.url("/"), "", "Host: anywhere").StatusCode == http.StatusOK })
	if strings.Contains(static, "subak:") {
		g.wantNoSiteAt(proxy, g.listeners[traefikAddr])
	}
	return proxy
}

// wantNoSiteAt checks that no site is reachable through the Traefik entry point that Subak adds.
// Such access would bypass the middlewares and TLS options of the site's own entry point.
func (g *guardedStage) wantNoSiteAt(proxy *rig.Process, address string) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} // Traefik's default certificate is self-signed
	for _, scheme := range []string{"http://", "https://"} {
		g.until(proxy, "the routes of Subak's entry point", func() bool {
			a, err := request(client, "GET", scheme+address+"/", "", "Host: anywhere", "X-Must-Be-Refused: "+scheme+address)
			return err == nil && a.StatusCode != http.StatusNotFound
		})
	}
}

// impatientRelay forwards checks to a node, and drops the connection of one that fails or takes too long.
func impatientRelay(t *testing.T, node string) (address string) {
	s := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL, r.Out.Header = &url.URL{Scheme: "http", Host: node, Path: r.In.URL.Path}, r.In.Header.Clone()
		},
		Transport:    &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: 300 * time.Millisecond},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	})
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}
