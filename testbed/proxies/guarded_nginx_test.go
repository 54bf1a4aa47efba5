//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// nginxShared holds the directives in the http block that all test sites share.
const nginxShared = `
limit_req_zone $binary_remote_addr zone=wide:32k rate=10000r/s;
limit_req_zone $http_x_flood zone=narrow:32k rate=1r/m;
proxy_cache_path DIR/cache keys_zone=logins:64k;
`

// nginxSites returns the test sites for nginx. outer has the directives of the server block, and
// inner those of its location /.
func nginxSites() []guardedSite {
	const (
		pass  = "proxy_pass http://ORIGIN;\n"
		basic = "auth_basic site; auth_basic_user_file DIR/passwords;\n"
		pages = "error_page 401 /pages/401; error_page 403 /pages/403; error_page 500 /pages/500; error_page 502 /pages/502;\n" +
			"location /pages/ { internal; auth_basic off; auth_request off; allow all; proxy_cache off; proxy_pass http://HELPER; }\n"
		login   = "auth_request /login; auth_request_set $user $upstream_http_x_user; proxy_set_header X-User $user;\n"
		askedAt = "location = /login { internal; proxy_pass http://HELPER; proxy_pass_request_body off; proxy_set_header Content-Length ''; }\n"
		either  = "satisfy any; allow 192.0.2.0/24; deny all;\n" + basic
	)
	unknown := []refusal{{path: "/api/x", status: 401, page: "site page 401"}, {path: "/api/x", header: "X-Forwarded-For: 192.0.2.1", status: 401}}
	denied := []refusal{{path: "/api/x", status: 403, page: "site page 403"}}
	return []guardedSite{
		{host: "password", outer: basic + pages, inner: pass, credentials: password, refusals: unknown},
		{host: "password-in-location", outer: pages, inner: basic + pass, credentials: password, refusals: unknown},
		{host: "deny", outer: "deny 127.0.0.0/8;" + pages, inner: pass, closed: true, refusals: denied},
		{host: "satisfy-any", outer: either + pages, inner: pass, credentials: password, refusals: unknown},
		{host: "satisfy-any-in-location", outer: pages, inner: either + pass, credentials: password, refusals: unknown},
		{host: "login", outer: login + askedAt + pages, inner: pass, credentials: session, user: "alice", refusals: unknown},
		{host: "login-in-location", outer: askedAt + pages, inner: login + pass, credentials: session, user: "alice", refusals: unknown},
		{host: "login-down", outer: login + strings.Replace(askedAt, "HELPER", "NOBODY", 1) + pages, inner: pass, closed: true, refusals: []refusal{
			{path: "/api/x", header: session, status: 500, page: "site page 500"},
		}},
		// If the node's 200 response to a rate limit check entered this cache, the site would treat
		// it as a successful login.
		{
			host: "login-cached", outer: "proxy_cache logins; proxy_cache_key x$http_cookie; proxy_cache_valid 200 1h;" + login + askedAt + pages,
			inner: "proxy_cache off;" + pass, credentials: session, user: "alice", refusals: unknown,
		},
		{host: "lua", outer: "access_by_lua_block { if ngx.var.uri == '/api/admin' then ngx.exit(403) end }" + pages, inner: pass, refusals: []refusal{
			{path: "/api/admin", status: 403, page: "site page 403"},
		}},
		{
			host: "locations", outer: pages + "location /api/internal { internal;" + pass + "}\nlocation /api/broken { proxy_pass http://NOBODY; }",
			inner: "if ($uri = /api/admin) { return 403; }\n" + pass, refusals: []refusal{
				{path: "/api/internal", status: 404}, {path: "/api/admin", status: 403, page: "site page 403"}, {path: "/api/broken", status: 502, page: "site page 502"},
			},
		},
		{host: "methods", outer: pages, inner: "limit_except GET {" + basic + "}" + pass, credentials: password, refusals: unknown},
		{host: "origin-down", outer: pages, inner: "proxy_pass http://NOBODY;", closed: true, refusals: []refusal{{path: "/api/x", status: 502, page: "site page 502"}}},
		// A refusal by Subak must not reach the standby location, which assumes that the password
		// was already checked.
		{
			host: "standby", outer: "recursive_error_pages on; proxy_intercept_errors on; error_page 400 403 429 500 502 503 = @standby; location @standby {" + pass + "}",
			inner: basic + pass, credentials: password, refusals: []refusal{
				{path: "/api/x", status: 401}, {path: "/api/x", header: "Accept: text/html", status: 401},
			},
		},
		// nginx applies only the first limit_req that a request meets.
		{host: "limit-req", outer: "limit_req zone=wide burst=1000 nodelay;", inner: "limit_req zone=narrow; limit_req_status 420;" + pass, refusals: []refusal{
			{path: "/api/x", header: "X-Flood: 1", status: 420},
		}},
	}
}

func nginxIntegrations() (all []integration) {
	for _, current := range []bool{false, true} {
		// add registers one way to integrate Subak. form returns the directives for the http block,
		// and a server block with the placeholders OUTER and INNER. ACCESS stands for the access rules of INNER.
		add := func(name string, in integration, form func(g *guardedStage) (shared, server string)) {
			in.name = withRelease("nginx", current) + "/" + name
			in.start = func(g *guardedStage) (*rig.Process, []guardedSite) {
				g.current = current
				return g.startNginxSites(form(g)), nginxSites()
			}
			all = append(all, in)
		}
		const plain = "OUTER\nlocation / {\nINNER\n}"
		add("without Subak", integration{only: open}, func(*guardedStage) (string, string) { return "", plain })
		add("guide", integration{node: newStage}, func(g *guardedStage) (string, string) {
			text := nginxFile(g.t, g.stage, g.policy)
			shared, _, _ := strings.Cut(text, "\nserver {")
			server := between(g.t, text, "listen "+g.site+";", "\n}\n")
			forward := "proxy_pass       http://" + g.origin.addr
			return shared, "OUTER" + replaceOnce(g.t, server, forward+between(g.t, server, forward, "}"), "INNER")
		})
		add("snippet with clearance", integration{node: clearanceNode, only: open}, func(g *guardedStage) (string, string) {
			text, _ := g.snippet("nginx", "--door=nginx")
			server, _ := g.snippet("nginx", "--door=nginx", "--server", g.fallbackFlag())
			return text, "OUTER\n" + server + "location @site {\nINNER\n}"
		})
		withModule := func(g *guardedStage) (text, added string) {
			return g.snippet("nginx", g.fallbackFlag(), "--module", g.module("nginx"))
		}
		quotas := func(g *guardedStage) (string, string) {
			text, added := withModule(g)
			return text, "OUTER\n" + operator.NginxLimited(added, "ACCESS", "INNER")
		}
		add("quotas", integration{node: quotaNodeWith("")}, quotas)
		add("quotas and key limits", integration{node: quotaNodeWith(everyKey), only: open}, quotas)
		add("quotas and key limits at the entrance", integration{node: quotaNodeWith(everyKey)}, func(g *guardedStage) (string, string) {
			text, _ := withModule(g)
			return text, atEntrance + plain
		})
		add("quotas behind a cache", integration{node: quotaNodeWith(""), only: open}, func(g *guardedStage) (string, string) {
			text, _ := withModule(g)
			pass := "proxy_pass http://" + g.origin.addr + ";"
			server, location := g.behindCache(pass)
			// The site's standby takes the 429 of any upstream, and so the manual says to exempt refusals from it.
			g.edits = strings.NewReplacer(pass, location, "proxy_set_header", requestHeader+"proxy_set_header", "403 429 500", "403 500")
			return text + server, plain
		})
	}
	return all
}

func (g *guardedStage) startNginxSites(shared, server string) *rig.Process {
	g.write("passwords", passwordSHA+"\n")
	text := g.names.Replace(nginxShared) + shared
	notAccess := regexp.MustCompile(`proxy_[^;]*;|limit_except[^}]*}`)
	for _, s := range nginxSites() {
		inner := g.names.Replace(s.inner)
		body := strings.NewReplacer("OUTER", g.names.Replace(s.outer), "INNER", inner, "ACCESS", notAccess.ReplaceAllString(inner, "")).Replace(server)
		if g.edits != nil {
			body = g.edits.Replace(body)
		}
		text += fmt.Sprintf("\nserver {\nlisten %s;\nserver_name %s;\n%s\n}\n", g.site, s.host, body)
	}
	// This server lets the test use up the limit_req zone "narrow" for the next ten minutes.
	text += g.names.Replace("server { listen SITE; server_name spend; location / { limit_req zone=narrow burst=10 nodelay; proxy_pass http://ORIGIN; } }")
	modules, text := g.withNginxLua(text)
	proxy := runNginx(g.stage, modules, 1, text)
	for range 10 {
		send(g.t, "GET", g.url("/"), "", "Host: spend", "X-Flood: 1")
	}
	return proxy
}

// A directive of Lua's in a server or location overrides the same one in the http block. A site may check
// access there in any phase, so the lines of the snippet must override none.
func TestNginxStillRunsTheLuaOfItsHTTPBlock(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, everyKey)
		r.current = current
		phases, checks := []string{"server_rewrite", "rewrite", "access"}, ""
		for _, phase := range phases {
			checks += fmt.Sprintf("%s_by_lua_block { if ngx.var.uri == '/%[1]s' then ngx.exit(403) end }\n", phase)
		}
		_, added := r.snippet("nginx")
		d := r.startNginxWith(checks + r.nginxServer(r.site, added))
		d.await("/", http.StatusOK, paid)
		for _, phase := range phases {
			if got := d.get("/"+phase, paid).StatusCode; got != http.StatusForbidden {
				t.Errorf("the check in the phase %s: got %d, want 403", phase, got)
			}
		}
	})
}
