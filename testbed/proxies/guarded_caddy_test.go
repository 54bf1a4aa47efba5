//go:build slow

package proxies

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
)

// caddySites returns the test sites for Caddy, with their directives in outer. PROXY is a
// placeholder for the site's reverse_proxy, with or without Subak.
func caddySites() []guardedSite {
	const (
		pages = "handle_errors {\n respond \"site page {http.error.status_code}\" {http.error.status_code}\n}\n"
		login = "forward_auth HELPER {\n uri /login\n copy_headers X-User\n transport http {\n keepalive off\n }\n}\n"
		basic = "basicauth {\n alice BCRYPT\n}\n"
	)
	admin := []refusal{{path: "/api/admin", status: 403, page: "no entry"}}
	return []guardedSite{
		{host: "password", outer: basic + "PROXY", credentials: password, refusals: []refusal{
			{path: "/api/x", status: 401}, {path: "/api/x", header: "Authorization: Basic YWxpY2U6Z3Vlc3M=", status: 401},
		}},
		{host: "pages", outer: basic + "error /api/admin 403\n" + pages + "PROXY", credentials: password, refusals: []refusal{
			{path: "/api/x", status: 401, page: "site page 401"}, {path: "/api/admin", header: password, status: 403, page: "site page 403"},
		}},
		{host: "deny", outer: "PROXY\nrespond /api/admin* \"no entry\" 403\nerror /api/gone 410\n" +
			"@outside {\n path /api/office\n not remote_ip 192.0.2.0/24\n}\nrespond @outside 403", refusals: append([]refusal{
			{path: "/api/gone", status: 410}, {path: "/api/office", header: "X-Forwarded-For: 192.0.2.1", status: 403},
		}, admin...)},
		{host: "handle", outer: "handle /api/admin {\n respond \"no entry\" 403\n}\nhandle {\nPROXY\n}", refusals: admin},
		{host: "route", outer: "route {\n respond /api/admin \"no entry\" 403\nPROXY\n}", refusals: admin},
		{host: "login-first", outer: login + "PROXY", credentials: session, user: "alice", refusals: []refusal{{path: "/api/x", status: 401}}},
		{host: "login-last", outer: "PROXY\n" + login, credentials: session, user: "alice", refusals: []refusal{{path: "/api/x", status: 401}}},
		{host: "login-down", outer: "PROXY\n" + strings.Replace(login, "HELPER", "NOBODY", 1), closed: true, refusals: []refusal{
			{path: "/api/x", header: session, status: 502},
		}},
		// A failed Subak check must not reach the site's error handler, which assumes that the
		// access rule has already run.
		{host: "standby", outer: "respond /api/admin \"no entry\" 403\nPROXY\nhandle_errors {\n reverse_proxy ORIGIN\n}", refusals: admin},
	}
}

func caddyIntegrations() (all []integration) {
	for _, release := range []string{"caddy", currentCaddy} {
		// add registers one way to integrate Subak. form returns the Caddyfile text that precedes
		// the sites, and the replacement for PROXY.
		add := func(name string, in integration, form func(g *guardedStage) (before, proxy string)) {
			in.name = withRelease("caddy", release == currentCaddy) + "/" + name
			in.start = func(g *guardedStage) (*rig.Process, []guardedSite) {
				before, proxy := form(g)
				return g.startCaddySites(release, before, proxy), caddySites()
			}
			all = append(all, in)
		}
		add("without Subak", integration{only: open}, func(*guardedStage) (string, string) { return "", "reverse_proxy ORIGIN" })
		add("guide", integration{node: newStage}, func(g *guardedStage) (string, string) {
			text := caddyFile(g.t, g.stage, g.policy)
			site := between(g.t, text, "example.com {\n", "\n}\n")
			return replaceOnce(g.t, text, "example.com {\n"+site+"\n}\n", ""), site
		})
		add("snippet", integration{node: newStage}, func(g *guardedStage) (string, string) {
			text, added := g.snippet("caddy", g.fallbackFlag())
			return "import " + g.writeCaddySnippet(text), added + "reverse_proxy ORIGIN"
		})
		add("snippet with clearance", integration{node: clearanceNode, only: open}, func(g *guardedStage) (string, string) {
			text, added := g.snippet("caddy", g.fallbackFlag())
			return "import " + g.writeCaddySnippet(text), added + "reverse_proxy ORIGIN"
		})
		add("snippet at the entrance", integration{node: newStage, only: open}, func(g *guardedStage) (string, string) {
			text, _ := g.snippet("caddy", g.fallbackFlag())
			return "import " + g.writeCaddySnippet(text), "import subak_limit\nreverse_proxy ORIGIN"
		})
	}
	return all
}

func (g *guardedStage) startCaddySites(release, before, proxy string) *rig.Process {
	// The password hash uses bcrypt's minimum cost.
	const hash = "$2b$04$fiN80uvPArru36JSqjduY.c36Lkjc8MWmuojeJZ2ALcX0YXO0AfFi"
	_, port, _ := strings.Cut(g.site, ":")
	conf := "{\n\tadmin off\n\tauto_https off\n}\n" + before + "\n"
	for _, s := range caddySites() {
		directives := strings.NewReplacer("PROXY", proxy, "BCRYPT", hash).Replace(s.outer)
		conf += fmt.Sprintf("http://%s:%s {\nbind 127.0.0.1\n%s\n}\n", s.host, port, g.names.Replace(directives))
	}
	return g.runCaddy(release, conf)
}
