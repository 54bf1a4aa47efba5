//go:build edge

package edge

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// proxySetup is one way to connect a proxy to a node, with the files that subak snippet or the manual
// provides. Each site also rewrites /old-login to /login.
type proxySetup struct {
	name         string
	listener     string // the fields that the node's listener needs
	start        func(*proxiedSite)
	ignoresClear bool // the proxy cannot turn Subak-Clear into the cookie
}

const (
	proxyWithQuotas = "quota: {enabled: true}"
	proxyWith403    = "check: {enabled: true}, trusted_hops: 1"
	proxyWith429    = "check: {enabled: true, refusal_status: 429}, trusted_hops: 1"
)

// scripts/setup.sh installs the programs under bin.
func proxySetups() []proxySetup {
	const bin = "../../bin/"
	with := func(start func(*proxyFiles), program string) func(*proxiedSite) {
		return func(s *proxiedSite) { start(newProxyFiles(s, program)) }
	}
	return []proxySetup{
		{name: "nginx", listener: proxyWith403, start: with((*proxyFiles).nginxWithChecks, "/usr/sbin/nginx")},
		{name: "nginx current", listener: proxyWith403, start: with((*proxyFiles).nginxWithChecks, bin+"current/bin/nginx")},
		{name: "nginx with quotas", listener: proxyWithQuotas, start: with((*proxyFiles).nginxWithQuotas, "/usr/sbin/nginx")},
		{name: "haproxy", listener: proxyWith429, start: with((*proxyFiles).haproxyWithChecks, "/usr/sbin/haproxy")},
		{name: "haproxy current", listener: proxyWith429, start: with((*proxyFiles).haproxyWithChecks, bin+"current/bin/haproxy")},
		{name: "haproxy with quotas", listener: proxyWithQuotas, start: with((*proxyFiles).haproxyWithQuotas, "/usr/sbin/haproxy")},
		{name: "haproxy current with quotas", listener: proxyWithQuotas, start: with((*proxyFiles).haproxyWithQuotas, bin+"current/bin/haproxy")},
		{name: "caddy", listener: proxyWith429, start: with((*proxyFiles).caddy, "caddy")},
		{name: "caddy current", listener: proxyWith429, start: with((*proxyFiles).caddy, bin+"current-caddy/bin/caddy")},
		{name: "traefik", listener: proxyWith429, start: with((*proxyFiles).traefik, bin+"tools/bin/traefik"), ignoresClear: true},
	}
}

// proxyFiles writes the files of one proxy, and starts it.
type proxyFiles struct {
	*proxiedSite
	machine *fleet.Machine
	program string
	names   *strings.Replacer // fills in the placeholders of the files below
}

func newProxyFiles(s *proxiedSite, program string) *proxyFiles {
	path, err := exec.LookPath(program)
	must(s.t, err)
	p := &proxyFiles{proxiedSite: s, machine: fleet.NewMachine(s.t, "proxy", nil)}
	p.program, err = filepath.Abs(path)
	must(s.t, err)
	p.names = strings.NewReplacer("$DIR", p.machine.Dir, "$PLAIN", s.plain, "$SECURE", s.secure, "$ORIGIN", s.origin)
	cert, key := rig.NewCertificate()
	p.write("site.pem", string(cert)+string(key))
	return p
}

func (p *proxyFiles) write(name, text string) string {
	return p.machine.Write(p.t, name, p.names.Replace(text))
}

// snippet returns the output of subak snippet for the node's file.
func (p *proxyFiles) snippet(proxy string, flags ...string) string {
	base := p.write("name.yaml", "cluster: {name: fleet}\ngossip: {seeds: [\""+p.node.Gossip+"\"]}")
	return p.machine.MustRun(p.t, append([]string{"subak", "snippet", proxy, p.node.File, base}, flags...)...)
}

func (p *proxyFiles) run(args ...string) {
	p.machine.Start(p.t, append([]string{p.program}, args...)...)
}

// proxyNginxSite needs the flag of its header, the snippet, and the lines of the server. The site has headers of
// its own in the http block, and an error_page that would take a refusal to the origin.
const proxyNginxSite = `
proxy_set_header Host $host;
add_header Content-Security-Policy "default-src 'self'" %s;
%s
server {
    listen $PLAIN;
    listen $SECURE ssl;
    ssl_certificate $DIR/site.pem; ssl_certificate_key $DIR/site.pem;
    proxy_intercept_errors on;
    error_page 403 429 = @standby;
    location @standby { proxy_pass http://$ORIGIN; }
%s {
        rewrite ^/old-login$ /login last;
        proxy_pass http://$ORIGIN;
    }
}
`

func (p *proxyFiles) runNginx(modules, site string) {
	nginx := operator.Nginx{Program: p.program, Head: modules, Site: p.names.Replace(site)}
	p.machine.Start(p.t, nginx.Install(p.t, p.machine.Dir)...)
}

func (p *proxyFiles) nginxWithChecks() {
	p.write("snippets/subak.conf", p.snippet("nginx", "--server", "--fallback=refuse"))
	text := p.snippet("nginx")
	p.runNginx("", fmt.Sprintf(proxyNginxSite, "always", text, operator.LinesToAdd(text)+"location @site"))
}

func (p *proxyFiles) nginxWithQuotas() {
	text := p.snippet("nginx", "--fallback=refuse", "--module", p.write("nginx.lua", p.snippet("nginx", "--lua")))
	server := "location / {\n" + operator.LinesToAdd(text) + "}\nlocation @origin"
	p.runNginx(operator.NginxLua(""), fmt.Sprintf(proxyNginxSite, "", text, server))
}

const proxyHAProxyListens = `bind $PLAIN
    bind $SECURE ssl crt $DIR/site.pem
    http-request set-path /login if { path /old-login }`

func (p *proxyFiles) haproxyWithChecks() {
	guide, err := os.ReadFile("../proxies/haproxy.cfg")
	must(p.t, err)
	script, err := filepath.Abs("../proxies/subak.lua")
	must(p.t, err)
	p.run("-db", "-f", p.write("haproxy.cfg", strings.NewReplacer(
		"bind :80", proxyHAProxyListens, "/etc/haproxy/subak.lua", script, "127.0.0.1:8085", p.FreeAddress(), "127.0.0.1:8082", p.node.Listener,
		"127.0.0.1:9000", p.origin, "timeout server  300ms", "timeout server  1500ms", "# http-request return status 503", "http-request return status 503",
	).Replace(string(guide))))
}

func (p *proxyFiles) haproxyWithQuotas() {
	file := p.write("haproxy.cfg", `
defaults
    mode http
    timeout connect 30s
    timeout client 30s
    timeout server 30s
frontend web
    `+proxyHAProxyListens+`
    # subak
    default_backend site
backend site
    server origin $ORIGIN
`)
	p.snippet("haproxy", "--fallback=refuse", "--module", p.write("haproxy.lua", p.snippet("haproxy", "--lua")), "--into", file)
	p.run("-db", "-f", file)
}

func (p *proxyFiles) caddy() {
	port := func(address string) string { return address[strings.Index(address, ":"):] }
	text := p.snippet("caddy", "--fallback=refuse")
	site := "bind 127.0.0.1\n" + operator.LinesToAdd(text) + "rewrite /old-login /login\nreverse_proxy $ORIGIN\n"
	p.run("run", "--adapter", "caddyfile", "--config", p.write("Caddyfile", fmt.Sprintf(
		"{\nadmin off\nauto_https off\n}\n%s\nhttp://%s {\n%s}\nhttps://%s {\ntls $DIR/site.pem $DIR/site.pem\n%[3]s}\n",
		text, port(p.plain), site, port(p.secure))))
}

func (p *proxyFiles) traefik() {
	text := strings.ReplaceAll(p.snippet("traefik", "--fallback=refuse"), "127.0.0.1:8084", p.FreeAddress())
	p.write("dynamic/subak.yaml", text)
	p.write("dynamic/site.yaml", "http:\n  routers: {site: {rule: PathPrefix(`/`), middlewares: [subak@file], service: site}}\n"+
		"  services: {site: {loadBalancer: {servers: [{url: 'http://$ORIGIN'}]}}}\n")
	p.run("--configFile=" + p.write("traefik.yaml", operator.LinesToAdd(text)+`  web: {address: "$PLAIN"}
providers: {providersThrottleDuration: 1ms, file: {directory: $DIR/dynamic}}
global: {checkNewVersion: false, sendAnonymousUsage: false}
`))
}
