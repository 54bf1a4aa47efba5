//go:build slow

package proxies

import (
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
)

// haproxyGuarded serves all test sites from one HAProxy frontend. It has access rules before and
// after Subak's rules, and in its backend.
const haproxyGuarded = `
global
    nbthread 2
    lua-load DIR/login.lua
GLOBAL
userlist people
    user alice insecure-password secret
defaults
    mode http
    timeout connect 30s
    timeout client 30s
    timeout server 30s
    retries 0
    http-error status 401 content-type text/plain string "site page 401"
    http-error status 403 content-type text/plain string "site page 403"
    http-error status 503 content-type text/plain string "site page 503"
SECTIONS
frontend web
    bind SITE
    http-request deny if { hdr(host) rules } { path /api/before }
RULES
    http-request deny if { hdr(host) rules } { path /api/after }
    http-request auth if { hdr(host) password } !{ http_auth(people) }
    http-request lua.login if { hdr(host) login }
    http-request deny deny_status 401 if { hdr(host) login } !{ var(txn.user) -m found }
    http-request set-header X-User %[var(txn.user)] if { hdr(host) login }
    use_backend broken if { path /api/broken }
    use_backend private if { path /api/private }
    default_backend site
backend site
    stick-table type ip size 10 store http_req_cnt
    http-request track-COUNTER src if { path /api/counted }
    http-request deny if { path /api/counted } { COUNTER_http_req_cnt gt 0 }
    server origin ORIGIN
backend private
    http-request deny
    server origin ORIGIN
backend broken
    server nobody NOBODY
`

// haproxyLogin is the site's external authentication.
const haproxyLogin = `
core.register_action("login", { "http-req" }, function(txn)
	local cookie = txn.http:req_get_headers().cookie
	local answer = core.httpclient():get { url = "http://HELPER/login", headers = { cookie = { cookie and cookie[0] or "none" } } }
	if answer and answer.status == 200 then txn:set_var("txn.user", answer.headers["x-user"][0]) end
end)
`

func haproxySites() []guardedSite {
	unknown := []refusal{{path: "/api/x", status: 401, page: "site page 401"}}
	rules := []refusal{{path: "/api/broken", status: 503, page: "site page 503"}}
	for _, name := range []string{"before", "after", "private", "counted"} {
		rules = append(rules, refusal{path: "/api/" + name, status: 403, page: "site page 403"})
	}
	return []guardedSite{
		{host: "password", credentials: password, refusals: unknown},
		{host: "login", credentials: session, user: "alice", refusals: unknown},
		{host: "rules", refusals: rules},
	}
}

func haproxyIntegrations() (all []integration) {
	for _, current := range []bool{false, true} {
		// Each form writes the HAProxy configuration file and returns its path.
		add := func(name string, in integration, form func(g *guardedStage) string) {
			in.name = withRelease("haproxy", current) + "/" + name
			in.start = func(g *guardedStage) (*rig.Process, []guardedSite) {
				g.current = current
				return g.startProxy(g.program("haproxy"), "-db", "-f", form(g)), haproxySites()
			}
			all = append(all, in)
		}
		add("without Subak", integration{only: open}, func(g *guardedStage) string { return g.writeHAProxySites("", "", "", "sc2") })
		add("guide", integration{node: newStage}, func(g *guardedStage) string {
			text := haproxyFile(g.t, g.stage, g.policy)
			_, listen, _ := strings.Cut(text, "\nlisten subak")
			return g.writeHAProxySites(between(g.t, text, "global\n", "\ndefaults"), "listen subak"+listen,
				between(g.t, text, "bind "+g.site+"\n", "    default_backend"), "sc2")
		})
		into := func(g *guardedStage) string {
			file := g.writeHAProxySites("", "", "    # subak", "sc2") // the stick counter that the snippet would choose first
			g.snippet("haproxy", g.fallbackFlag(), "--module", g.module("haproxy"), "--into", file)
			return file
		}
		add("quotas by --into", integration{node: quotaNodeWith("")}, into)
		add("quotas and key limits by --into", integration{node: quotaNodeWith(everyKey)}, into)
		add("quotas by hand", integration{node: quotaNodeWith(""), only: open}, func(g *guardedStage) string {
			text, _ := g.snippet("haproxy", g.fallbackFlag(), "--module", g.module("haproxy"))
			if !strings.Contains(g.warnings, "track-sc2") {
				g.t.Errorf("subak snippet does not warn that the site must leave its counter alone: %q", g.warnings)
			}
			sections, _, _ := strings.Cut(text, "\ndefaults subak")
			return g.writeHAProxySites("", sections, between(g.t, text, "timeout client 50s\n", "\ndefaults"), "sc0")
		})
	}
	return all
}

// writeHAProxySites writes the sites' HAProxy configuration with Subak's parts inserted. counter is
// the stick counter that the site itself uses.
func (g *guardedStage) writeHAProxySites(global, sections, rules, counter string) string {
	g.write("login.lua", g.names.Replace(haproxyLogin))
	parts := strings.NewReplacer("GLOBAL", global, "SECTIONS", sections, "RULES", rules, "COUNTER", counter)
	return g.write("haproxy.cfg", parts.Replace(g.names.Replace(haproxyGuarded)))
}
